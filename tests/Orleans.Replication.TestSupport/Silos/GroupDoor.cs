using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;

namespace Orleans.Replication.Tests.Groups;

/// <summary>The access service of a member of a test's group, on a libp2p host of its own, without a silo.</summary>
internal sealed class GroupDoor : IAsyncDisposable
{
    private const string Token = "what clients and silos share";

    private readonly Libp2pHost _host;
    private readonly RpcHost _server;

    private GroupDoor(IReplicationHost member, int maxCommandBytes, RaftReplicationOptions silo)
    {
        _host = new(new Libp2pOptions
        {
            ListenAddresses = { Multiaddr.Parse("/ip4/127.0.0.1/tcp/0") },
            IdentifyOnConnect = false,
            Limits = HostSettings.Create(silo).Limits,
        });
        var options = Options.Create(silo with { AccessToken = Token, MaxCommandBytes = maxCommandBytes });
        var service = new AccessService(
            member, options, new(options), Options.Create(new ClusterOptions { ClusterId = "test" }), TimeProvider.System);
        _server = new RpcHost([service], member, _ => false, new Libp2pTransport(_host), TimeProvider.System, NullLogger.Instance);
    }

    /// <summary>Where it is.</summary>
    public string Address => _host.ListenAddresses[0].WithPeerId(_host.PeerId).ToString();

    /// <summary>Opens one.</summary>
    /// <param name="member">The member.</param>
    /// <param name="maxCommandBytes">How large a command may be.</param>
    /// <param name="options">The options that the limits follow from.</param>
    public static async Task<GroupDoor> OpenAsync(IReplicationHost member, int maxCommandBytes = 8 << 20, RaftReplicationOptions? options = null)
    {
        var door = new GroupDoor(member, maxCommandBytes, options ?? new());
        await door._host.StartAsync(TestContext.Current.CancellationToken);
        return door;
    }

    /// <summary>Who comes from outside, and knows some doors.</summary>
    public static AccessClient Connect(TimeSpan? timeout, params IEnumerable<string> doors) => Connect(new(), timeout, doors);

    /// <summary>The same, with the shard sets of the silos.</summary>
    public static AccessClient Connect(RaftReplicationOptions options, TimeSpan? timeout, params IEnumerable<string> doors) => new(
        Options.Create(new RaftAccessOptions { Seeds = [.. doors], AccessToken = Token, RequestTimeout = timeout ?? TimeSpan.FromSeconds(20) }),
        Options.Create(new ClusterOptions { ClusterId = "test" }),
        TimeProvider.System,
        NullLoggerFactory.Instance,
        Options.Create(options));

    /// <summary>The group as a process without a replica uses it.</summary>
    public static RemoteGroupClient Group(AccessClient client, string group = ReplicationGroups.Default, LifecycleLoops? loops = null) => new(
        client, group, TimeProvider.System, loops ?? new(NullLoggerFactory.Instance, TimeProvider.System), NullLoggerFactory.Instance);

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await _host.DisposeAsync();
        _server.Dispose();
    }
}
