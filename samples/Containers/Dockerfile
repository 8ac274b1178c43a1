# Build it from the root of the repository: docker build -t shop -f samples/Containers/Dockerfile .
FROM mcr.microsoft.com/dotnet/sdk:11.0 AS build
COPY . /source
# ReadyToRun compiles the code in advance, so that a silo starts sooner.
RUN dotnet publish /source/samples/Containers/Shop -o /app --use-current-runtime -p:PublishReadyToRun=true
RUN dotnet publish /source/src/Orleans.Replication.Cli -o /tool --use-current-runtime

FROM mcr.microsoft.com/dotnet/aspnet:11.0
COPY --from=build /app /app

# The command line tool. It asks the silo of its own container: docker compose exec silo1 orleans-replication status
COPY --from=build /tool /tool
RUN ln -s /tool/orleans-replication /usr/local/bin/orleans-replication
ENV ORLEANS_REPLICATION_AT=localhost:4001

# The only folders that the silo writes to. They are not below /app, because the host watches /app for changed settings.
RUN install -d -o $APP_UID /data /backups
VOLUME /data
ENV Orleans__Replication__DataDirectory=/data

# HTTP, Raft, Orleans' silos and Orleans' clients.
EXPOSE 8080 4001 11111 30000
USER $APP_UID
WORKDIR /app
ENTRYPOINT ["dotnet", "Shop.dll"]
