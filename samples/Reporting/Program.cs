using Npgsql;
using Reporting;

var builder = WebApplication.CreateBuilder(args);
if (builder.Configuration["Database"] is not { Length: > 0 } database)
{
    Console.Error.WriteLine("Name a PostgreSQL database, for example: --Database \"Host=localhost;Username=postgres\"");
    return 2;
}

builder.UseOrleans(silo => silo.UseRaft().AddStateFeed(TicketGrain.Feed));
builder.Services.AddSingleton(_ => NpgsqlDataSource.Create(database)).AddHostedService<TicketCopier>();

var app = builder.Build();
app.MapReplicationHealthChecks();
var api = app.MapGroup("/tickets").WithReplicationStatusCodes();
api.MapPut("/{id}", (IGrainFactory grains, string id, Ticket ticket) => grains.GetGrain<ITicketGrain>(id).Save(ticket));
api.MapDelete("/{id}", (IGrainFactory grains, string id) => grains.GetGrain<ITicketGrain>(id).Delete());
await app.RunSiloAsync();
return 0;
