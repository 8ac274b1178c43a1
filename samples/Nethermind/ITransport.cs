using Orleans.Replication.Raft;

namespace Consensus;

/// <summary>Connects a peer to the others. The Raft groups take any transport: samples/Nethermind has another one.</summary>
internal interface ITransport : IAsyncDisposable
{
    /// <summary>The id by which the other peers know this one.</summary>
    string Id { get; }

    /// <summary>The libp2p address of this peer, with its id. Valid after <see cref="ListenAsync"/>.</summary>
    string Address { get; }

    /// <summary>Listens on a free port of this machine. Only the peers of the list may take part.</summary>
    /// <returns>The settings of a Raft node that uses this transport.</returns>
    Task<RaftNodeOptions> ListenAsync(IReadOnlyList<string> peers, string dataDirectory, CancellationToken cancellationToken);

    /// <summary>Keeps a connection to another peer until the transport is disposed.</summary>
    void KeepConnected(string address);
}

/// <summary>The libp2p protocols of the sample. All transports use the same ones, so that their peers can be members of one group.</summary>
internal static class Protocols
{
    public const string Raft = "/consensus-sample/raft/1.0.0";
    public const string Group = "/consensus-sample/group/1.0.0";
}
