using System.Net;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.Replication.Testing.Silos;

namespace Orleans.Replication.Samples.Tests;

/// <summary>A silo with the providers and the grains of a sample runs without an alarm.</summary>
[Trait("Takes", "medium")]
public sealed class AlarmTests
{
    private static readonly Dictionary<string, Action<ISiloBuilder>> Samples = new()
    {
        ["Bank"] = Bank.Silo.SiloProgram.AddProviders,
        ["KeyValue"] = KeyValue.Hosting.SiloHost.AddProviders,
        ["Permissions"] = silo => silo.AddRaftReplication(),
        ["Reporting"] = silo => silo.UseRaft().AddStateFeed(Reporting.TicketGrain.Feed),
        ["Shop"] = global::Silo.Configure,
        ["ShoppingCart"] = ShoppingCart.ShopHost.AddProviders,
        ["Signups"] = Signups.AccountGrain.Configure,
    };

    public static TheoryData<string> Names => [.. Samples.Keys];

    [Theory]
    [MemberData(nameof(Names))]
    public async Task A_sample_runs_without_an_alarm(string sample)
    {
        var folder = Directory.CreateTempSubdirectory("sample-");
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(TestContext.Current.CancellationToken);
        limit.CancelAfter(TimeSpan.FromMinutes(3));
        try
        {
            using var host = Build(sample, folder.FullName);
            await host.StartAsync(limit.Token);
            var alarms = await WaitUntilQuietAsync(host.Services.GetRequiredService<HealthCheckService>(), limit.Token);
            await host.StopAsync(TestContext.Current.CancellationToken);
            Assert.Empty(alarms);
        }
        finally
        {
            folder.Delete(recursive: true);
        }
    }

    /// <returns>The alarms that have stayed.</returns>
    private static async Task<List<string>> WaitUntilQuietAsync(HealthCheckService health, CancellationToken limit)
    {
        using var timer = new PeriodicTimer(TimeSpan.FromMilliseconds(200));
        while (true)
        {
            var report = await health.CheckHealthAsync(TestContext.Current.CancellationToken);
            List<string> alarms =
            [
                .. from entry in report.Entries
                   where entry.Value.Status != HealthStatus.Healthy
                   select $"{entry.Key}: {entry.Value.Description}",
            ];
            if (alarms.Count == 0 || limit.IsCancellationRequested)
                return alarms;
            await timer.WaitForNextTickAsync(TestContext.Current.CancellationToken);
        }
    }

    private static IHost Build(string sample, string folder)
    {
        var ports = FreePorts.Take(3);
        var builder = Host.CreateEmptyApplicationBuilder(new() { EnvironmentName = Environments.Development });
        if (sample == "ShoppingCart")
            builder.Configuration.AddJsonFile(Path.Combine(AppContext.BaseDirectory, "appsettings.Raft.json"));
        builder.UseOrleans(silo =>
        {
            // These get their clustering from a test cluster.
            if (sample is "Permissions" or "Signups")
                silo.UseLocalhostClustering(ports[0], ports[1]);
            Samples[sample](silo);
            silo.ConfigureEndpoints(IPAddress.Loopback, ports[0], ports[1]);
            silo.Services.AddHealthChecks().AddRaftReplicationHealthChecks();
            silo.Services.PostConfigure<GrainTypeOptions>(types => types.Classes.RemoveWhere(
                type => type.Assembly.GetName().Name is { } name && name != sample && Samples.ContainsKey(name)));
            silo.Configure<RaftReplicationOptions>(options =>
            {
                options.DataDirectory = folder;
                options.ListenAddresses = [$"/ip4/127.0.0.1/tcp/{ports[2]}"];
            });
        });
        return builder.Build();
    }
}
