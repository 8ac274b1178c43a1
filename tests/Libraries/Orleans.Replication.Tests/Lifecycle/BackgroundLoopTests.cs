using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Microsoft.Extensions.Time.Testing;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Discovery;
using Orleans.Replication.Cluster.Joining;
using Orleans.Replication.Hosting;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Lifecycle;

/// <summary>A loop that throws starts again, and fails the health check <c>tasks</c>.</summary>
public sealed class BackgroundLoopTests : IAsyncDisposable
{
    private static readonly NullLoggerFactory Loggers = NullLoggerFactory.Instance;

    private readonly TestFolder _folder = new();
    private readonly FakeTimeProvider _time = new();
    private readonly IOptions<ClusterOptions> _cluster = Options.Create(new ClusterOptions());
    private readonly IOptions<RaftReplicationOptions> _options;
    private readonly Libp2pTransport _transport;
    private readonly LifecycleLoops _loops;
    private int _failures;

    public BackgroundLoopTests()
    {
        _options = Options.Create(new RaftReplicationOptions { DataDirectory = _folder.Sub("silo"), JoinToken = new('t', 32) });
        _transport = new(_options, Loggers);
        _loops = new(Loggers, _time);
    }

    public async ValueTask DisposeAsync()
    {
        await _transport.DisposeAsync();
        _folder.Dispose();
    }

    [Fact]
    public async Task The_search_for_members_is_supervised()
    {
        var environment = new SiloEnvironment(new ServiceCollection().BuildServiceProvider(), Loggers);
        await using var discovery = new SiloDiscovery(_transport, environment, _options, _cluster, _time, _loops, Loggers);

        discovery.Follow(() => throw Fail());

        await AssertSupervisedAsync("discovery");
    }

    [Fact]
    public async Task The_requests_to_join_are_supervised()
    {
        await using var joining = new JoinClient(_transport, new BrokenHost(Fail), _options, new(_options), _cluster, _time, _loops, Loggers);

        joining.Begin(ClusterPeers.Of(_options.Value));

        await AssertSupervisedAsync("requests to join");
    }

    [Fact]
    public async Task The_introductions_to_voters_are_supervised()
    {
        await using var joining = new JoinClient(_transport, new BrokenHost(Fail), _options, new(_options), _cluster, _time, _loops, Loggers);

        joining.BeginIntroductions();

        await AssertSupervisedAsync("introductions to voters");
    }

    private InvalidOperationException Fail()
    {
        Interlocked.Increment(ref _failures);
        return new("A fault in the code.");
    }

    private async Task AssertSupervisedAsync(string loop)
    {
        await Wait.UntilAsync("the loop has started again", () =>
        {
            _time.Advance(TimeSpan.FromSeconds(5));
            return Task.FromResult(Volatile.Read(ref _failures) >= 2);
        });

        await using var services = new ServiceCollection().AddSingleton(_loops).BuildServiceProvider();
        var check = Alarms.Checked.Single(alarm => alarm.Name == "tasks").Check!(services);
        var result = await check.CheckHealthAsync(new() { Registration = new("tasks", check, HealthStatus.Unhealthy, null) });
        Assert.Equal(HealthStatus.Unhealthy, result.Status);
        Assert.Contains($"'{loop}'", result.Description, StringComparison.Ordinal);
    }

    private sealed class BrokenHost(Func<Exception> fail) : IReplicationHost
    {
        public string PeerId => throw fail();

        public IReadOnlyList<RaftGroup> Groups => throw fail();

        public RaftGroup GetGroup(string name) => throw fail();

        public IReadOnlyList<string> GetAddresses(string peerId) => throw fail();

        public RaftPeer? ReadPeer(string? address) => throw fail();
    }
}
