using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Replication.Raft;

namespace Consensus;

/// <summary>One peer: a member of the Raft group over its transport, and its consensus on a ledger.</summary>
internal sealed class Peer(ITransport transport) : IAsyncDisposable
{
    private RaftNode? _node;

    public string Id => transport.Id;

    public bool IsLeader => _node!.Groups["default"].GetStatus().Leader == Id;

    /// <summary>What the peers agree on. Every peer makes it alike.</summary>
    public OpLogConsensus<Ledger, Enter> Ledger { get; } = new("ledger", initial: new Ledger(0, 0, 14_695_981_039_346_656_037));

    public override string ToString() => transport.ToString()!;

    /// <summary>Listens on a free port of this machine.</summary>
    public async Task ListenAsync(IReadOnlyList<string> peers, string dataDirectory, CancellationToken cancellationToken)
    {
        var options = await transport.ListenAsync(peers, dataDirectory, cancellationToken);
        var voters = peers.Select(id => new RaftPeer(id, options.ParseEndPoint(id)));
        _node = new RaftNode(options, [new RaftGroupOptions { Voters = [.. voters], Tables = [Ledger.Table] }], NullLoggerFactory.Instance);
    }

    /// <summary>Keeps a connection to every other peer, and takes part in the group.</summary>
    public async Task JoinAsync(IEnumerable<Peer> peers, CancellationToken cancellationToken)
    {
        foreach (var other in peers.Where(peer => peer != this))
            transport.KeepConnected(other.Address);
        await _node!.StartAsync(cancellationToken);
        Ledger.Attach(_node.Groups["default"]);
        await _node.Groups["default"].WaitForLeaderAsync(cancellationToken);
    }

    /// <summary>Ends the peer as a crash does. Its connections end first, so it cannot hand over its leadership.</summary>
    public async Task KillAsync()
    {
        await transport.DisposeAsync();
        await DisposeAsync();
    }

    public async ValueTask DisposeAsync()
    {
        if (_node is not null)
            await _node.DisposeAsync();
        await transport.DisposeAsync();
    }

    private string Address => transport.Address;
}
