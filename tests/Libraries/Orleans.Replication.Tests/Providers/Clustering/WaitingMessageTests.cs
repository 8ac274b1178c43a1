using System.Collections.Concurrent;
using System.Net;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Orleans.Hosting;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.Clustering;

/// <summary>What a process logs that waits for silos which do not let it in.</summary>
[Trait("Takes", "medium")]
public sealed class WaitingMessageTests(WaitingMessageTests.ClosedSilo silo) : IClassFixture<WaitingMessageTests.ClosedSilo>
{
    [Fact]
    public async Task A_client_logs_on_its_first_attempt_that_the_silos_do_not_serve_gateways()
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.UseOrleansClient(client => client.UseRaftClustering(silo.Cluster.Peer(0)));
        await LogsAsync(builder, "Set RaftClusteringOptions.ServeGateways on the silos");
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_silo_without_a_replica_logs_that_the_silos_have_no_access_token()
    {
        var ports = FreePorts.Take(2);
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.UseOrleans(remote => remote
            .ConfigureEndpoints(IPAddress.Loopback, ports[0], ports[1])
            .UseRemoteRaftReplication(options => (options.Seeds, options.AccessToken) = ([silo.Cluster.Peer(0)], "what clients and silos share"))
            .UseRaftClustering());
        await LogsAsync(builder, "Set RaftReplicationOptions.AccessToken on the silos");
    }

    private static async Task LogsAsync(HostApplicationBuilder builder, string expected)
    {
        using var log = new Recorder();
        builder.Logging.SetMinimumLevel(LogLevel.Information).AddProvider(log);
        var host = builder.Build();
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(TestContext.Current.CancellationToken);
        var starting = host.StartInTimeAsync(stop.Token);
        await Wait.UntilAsync($"the log has '{expected}'", () => Task.FromResult(log.Messages.Any(message => message.Contains(expected, StringComparison.Ordinal))));

        await stop.CancelAsync();
        Assert.IsNotType<TimeoutException>(await Assert.ThrowsAnyAsync<Exception>(() => starting));
        await host.DisposeInTimeAsync();
    }

    /// <summary>A silo that only members may connect to.</summary>
    public sealed class ClosedSilo : IAsyncLifetime
    {
        private SiloCluster? _cluster;

        internal SiloCluster Cluster => _cluster!;

        /// <inheritdoc/>
        public async ValueTask InitializeAsync() => _cluster = await SiloCluster.CreateAsync(1);

        /// <inheritdoc/>
        public ValueTask DisposeAsync() => _cluster!.DisposeAsync();
    }

    private sealed class Recorder : ILoggerProvider, ILogger
    {
        public ConcurrentQueue<string> Messages { get; } = [];

        public ILogger CreateLogger(string categoryName) => this;

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Information;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) => Messages.Enqueue(formatter(state, exception));

        public void Dispose()
        {
        }
    }
}
