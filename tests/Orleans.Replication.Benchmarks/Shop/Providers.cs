using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Orleans.Configuration;
using StackExchange.Redis;

namespace Orleans.Replication.Benchmarks.Shop;

/// <summary>What differs between the sides. Everything else has Orleans' defaults.</summary>
internal static class Providers
{
    public static void AddTo(ISiloBuilder silo, ShopPlan plan, int number)
    {
        silo.Configure<ClusterOptions>(options => Name(options, plan));
        if (plan.IsRaft)
            AddRaft(silo, plan, number);
        else if (plan.Side == Side.Postgres)
            AddPostgres(silo, plan);
        else
            AddRedis(silo, plan);
    }

    public static void AddTo(IClientBuilder client, ShopPlan plan)
    {
        client.Configure<ClusterOptions>(options => Name(options, plan));
        if (plan.IsRaft)
        {
            client.UseRaftClustering(options =>
            {
                options.Seeds = Seeds(plan);
                options.AccessToken = $"{plan.Token}-access";
            });
        }
        else if (plan.Side == Side.Postgres)
        {
            client.UseAdoNetClustering(options =>
            {
                options.Invariant = "Npgsql";
                options.ConnectionString = plan.Database!;
            });
        }
        else
        {
            client.UseRedisClustering(options => options.ConfigurationOptions = ConfigurationOptions.Parse(plan.Database!));
        }
    }

    /// <summary>One line for each message, which the command 'day' counts.</summary>
    public static void AddTo(ILoggingBuilder logging) => logging.ClearProviders()
        .SetMinimumLevel(LogLevel.Warning)
        .AddFilter("Orleans.Replication", LogLevel.Information)
        .AddSimpleConsole(console =>
        {
            console.SingleLine = true;
            console.TimestampFormat = "HH:mm:ss.fff ";
        });

    private static void Name(ClusterOptions options, ShopPlan plan)
    {
        options.ClusterId = Path.GetFileName(plan.Folder);
        options.ServiceId = options.ClusterId;
    }

    private static List<string> Seeds(ShopPlan plan) => [.. plan.Ports.Select(ports => $"127.0.0.1:{ports.Raft}")];

    private static void AddRaft(ISiloBuilder silo, ShopPlan plan, int number)
    {
        silo.AddRaftReplication(options =>
        {
            options.DataDirectory = plan.FolderOf(number);
            options.RequireExistingCluster = false;
            options.ListenAddresses = [$"/ip4/127.0.0.1/tcp/{plan.Ports[number].Raft}"];
            options.Discovery = Seeds(plan);
            options.ClusterSecret = $"{plan.Token}-cluster";
            options.AccessToken = $"{plan.Token}-access";
            options.AdminToken = plan.Token;
            options.StrictGrains = true;
            options.RefuseBreakingChanges = true;
        });
        silo.UseRaftClustering().AddRaftGrainStorageAsDefault().UseRaftReminderService();

        // The option is set by its name, because this program is also built against the last release.
        if (plan.Side == Side.Raft)
            silo.UseRaftGrainDirectoryAsDefault();
        else
            silo.UseRaftClustering(options => typeof(RaftClusteringOptions).GetProperty("UseRaftDirectory")?.SetValue(options, false));
    }

    private static void AddRedis(ISiloBuilder silo, ShopPlan plan)
    {
        var redis = ConfigurationOptions.Parse(plan.Database!);
        silo.UseRedisClustering(options => options.ConfigurationOptions = redis);
        silo.AddRedisGrainStorageAsDefault(options => options.ConfigurationOptions = redis);
        silo.UseRedisReminderService(options => options.ConfigurationOptions = redis);
        if (plan.Side == Side.RedisDirectory)
            silo.UseRedisGrainDirectoryAsDefault(options => options.ConfigurationOptions = redis);
    }

    private static void AddPostgres(ISiloBuilder silo, ShopPlan plan)
    {
        silo.UseAdoNetClustering(options =>
        {
            options.Invariant = "Npgsql";
            options.ConnectionString = plan.Database!;
        });
        silo.AddAdoNetGrainStorageAsDefault(options =>
        {
            options.Invariant = "Npgsql";
            options.ConnectionString = plan.Database!;
        });
        silo.UseInMemoryReminderService();
    }
}
