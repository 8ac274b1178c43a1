using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Replication.Libp2p;

namespace Orleans.Replication.Raft;

/// <summary>A member of one Raft group, with a libp2p host of its own. It connects to the other members by itself.</summary>
/// <remarks>
/// Only the members and their relays can connect, with two exceptions: the listed voters while this peer knows no
/// leader, and a removed member for 10 more seconds.
/// </remarks>
public sealed class Libp2pRaftPeer : IAsyncDisposable
{
    // Data folders and peers of other releases contain these three names.
    private const string ClusterId = "raft-peer";
    private static readonly ProtocolId RaftProtocol = new("/raft-peer/raft/1.0.0");
    private static readonly ProtocolId GroupProtocol = new("/raft-peer/group/1.0.0");

    private readonly Lazy<Task> _stop;

    private Libp2pRaftPeer(Libp2pHost host, RaftGroup group, Stack<IAsyncDisposable> parts)
    {
        Host = host;
        Group = group;
        _stop = new(() => StopAsync(parts));
    }

    /// <summary>The host. The application can serve its own protocols to the members on it.</summary>
    public Libp2pHost Host { get; }

    /// <summary>The group. Attach a consensus to it, and use it to change the members.</summary>
    public RaftGroup Group { get; }

    /// <summary>Returns the id of the peer in a folder. Creates the folder and the peer's key if they are missing.</summary>
    /// <exception cref="Libp2pException">The key cannot be read or written.</exception>
    public static PeerId IdOf(string folder)
    {
        using var identity = PeerIdentity.LoadOrCreate(KeyFileIn(folder));
        return identity.PeerId;
    }

    /// <summary>
    /// Creates the argument of <see cref="RaftGroup.AddVoterAsync"/>, <see cref="RaftGroup.AddLearnerAsync"/> and
    /// <see cref="RaftGroup.ReplaceAddressAsync"/>. The group stores the address, and all members dial it.
    /// </summary>
    /// <param name="address">A multiaddr with the peer's id, such as <c>/dns4/host/tcp/4001/p2p/12D3KooW…</c>.</param>
    /// <exception cref="FormatException">The address is malformed, or lacks the TCP port or the id.</exception>
    public static RaftPeer Member(string address) => MemberAddress.Parse(address).ToPeer();

    /// <summary>Opens the folder, and starts to take part in the group. Does not wait for a leader.</summary>
    /// <remarks>After an exception, nothing keeps running.</remarks>
    /// <param name="folder">Holds the peer's key and data. Only one peer can use it at a time.</param>
    /// <param name="listen">Where to listen: <c>/ip4/0.0.0.0/tcp/4001</c>, or a relay with <c>/p2p-circuit</c>.</param>
    /// <param name="voters">
    /// The 1, 3 or 5 founders, as for <see cref="Member"/>. A later peer lists current members, but not itself, and
    /// waits until one of them adds it.
    /// </param>
    /// <param name="tables">The replicated tables, the same on all members.</param>
    /// <param name="loggers">Receives the log, with the warnings about lost values. Default: no log.</param>
    /// <param name="configure">Changes the options of the group.</param>
    /// <param name="cancellationToken">Cancels the start. It does not stop a peer that has started.</param>
    /// <exception cref="FormatException">An address is malformed.</exception>
    /// <exception cref="ArgumentException">An option, the list of voters or that of tables is invalid.</exception>
    /// <exception cref="Libp2pException">The port is taken, or the key cannot be used.</exception>
    /// <exception cref="RaftStorageException">The folder is in use, damaged, or belongs to another group.</exception>
    public static async Task<Libp2pRaftPeer> StartAsync(
        string folder, string listen, IEnumerable<string> voters, IEnumerable<IReplicatedTable> tables,
        ILoggerFactory? loggers = null, Action<RaftOptions>? configure = null, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(listen);
        ArgumentNullException.ThrowIfNull(voters);
        ArgumentNullException.ThrowIfNull(tables);
        cancellationToken.ThrowIfCancellationRequested();
        loggers ??= NullLoggerFactory.Instance;
        var listed = voters.Select(MemberAddress.Parse).ToList();
        var options = new RaftGroupOptions { Voters = [.. listed.Select(voter => voter.ToPeer())], Tables = [.. tables] };
        configure?.Invoke(options);
        var own = MemberAddress.OfListener(Multiaddr.Parse(listen), IdOf(folder));

        Stack<IAsyncDisposable> parts = [];
        try
        {
            var allowed = new PeerAllowList(MemberConnections.IdsWithRelays([own, .. listed]));
            var host = new Libp2pHost(
                new() { KeyFile = KeyFileIn(folder), Gater = allowed, ListenAddresses = { own.Address.WithoutPeerId()! } },
                loggers);
            parts.Push(host);
            var local = listed.Find(voter => voter.Id == own.Id) ?? own;
            var node = new RaftNode(await WireAsync(host, local, folder).ConfigureAwait(false), [options], loggers);
            parts.Push(node);

            // The port comes first: a group must not be founded with an address on which this peer cannot listen.
            await host.StartAsync(cancellationToken).ConfigureAwait(false);
            await node.StartAsync(cancellationToken).ConfigureAwait(false);
            var group = node.Groups[options.Name];
            parts.Push(new MemberConnections(group, host, allowed, own, listed, TimeProvider.System));
            return new(host, group, parts);
        }
        catch
        {
            await StopAsync(parts).ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>Stops the peer, and releases its port and its folder. It stays a member of the group.</summary>
    public ValueTask DisposeAsync() => new(_stop.Value);

    private static async Task<RaftNodeOptions> WireAsync(Libp2pHost host, MemberAddress local, string folder)
    {
        var listeners = new Libp2pConnectionListenerFactory(host);
        return new()
        {
            ClusterId = ClusterId,
            Local = local.ToPeer(),
            DataDirectory = folder,
            RaftConnections = new MemberDialer(new(host, RaftProtocol)),
            RaftListener = await listeners.BindAsync(new ProtocolEndPoint(RaftProtocol)).ConfigureAwait(false),
            GroupConnections = new MemberDialer(new(host, GroupProtocol)),
            GroupListener = await listeners.BindAsync(new ProtocolEndPoint(GroupProtocol)).ConfigureAwait(false),
            IdentifyPeer = connection => (connection.RemoteEndPoint as PeerEndPoint)?.Peer.ToString(),
            FormatEndPoint = endPoint => MemberAddress.Of(endPoint).ToString(),
            ParseEndPoint = MemberAddress.Parse,
        };
    }

    /// <summary>Stops all parts, the newest first, also if one of them fails.</summary>
    private static async Task StopAsync(Stack<IAsyncDisposable> parts)
    {
        if (!parts.TryPop(out var newest))
            return;
        try
        {
            await newest.DisposeAsync().ConfigureAwait(false);
        }
        finally
        {
            await StopAsync(parts).ConfigureAwait(false);
        }
    }

    private static string KeyFileIn(string folder)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(folder);
        return Path.Combine(folder, "identity.key");
    }
}
