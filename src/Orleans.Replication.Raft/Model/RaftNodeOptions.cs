using System.Net;
using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft;

/// <summary>The settings of a <see cref="RaftNode"/> and its transport.</summary>
public sealed class RaftNodeOptions
{
    /// <summary>The cluster's name: 1 to 128 characters. Messages of other clusters are refused (SAFETY 13).</summary>
    public required string ClusterId { get; init; }

    /// <summary>This member. The transport must authenticate it to other members with the same id.</summary>
    public required RaftPeer Local { get; init; }

    /// <summary>The folder that contains the folders of all groups. Created if it does not exist.</summary>
    public required string DataDirectory { get; init; }

    /// <summary>Opens connections for Raft messages. It should fail at once for a peer that is known to be unreachable.</summary>
    public required IConnectionFactory RaftConnections { get; init; }

    /// <summary>Accepts connections for Raft messages. The node disposes it.</summary>
    public required IConnectionListener RaftListener { get; init; }

    /// <summary>Opens connections for proposals, read indexes and status requests.</summary>
    public required IConnectionFactory GroupConnections { get; init; }

    /// <summary>Accepts connections for proposals, read indexes and status requests. The node disposes it.</summary>
    public required IConnectionListener GroupListener { get; init; }

    /// <summary>Returns the id of the peer at the other end of an accepted connection, as authenticated by the transport. If it returns null, the connection is refused.</summary>
    public required Func<ConnectionContext, string?> IdentifyPeer { get; init; }

    /// <summary>
    /// Returns true if a peer has proven that it belongs to the cluster. Like the <see cref="RaftGroupOptions.Voters"/>, it may
    /// then ask for votes and lead, even if this member's log does not have it yet.
    /// </summary>
    internal Func<string, bool>? IsTrusted { get; init; }

    /// <summary>How an operator adds a member, for messages. The member's address follows.</summary>
    internal string HowToAdd { get; init; } = "call AddVoterAsync for";

    /// <summary>
    /// Converts a member's address to the text that the group's log stores. The default supports <see cref="IPEndPoint"/> and <see cref="DnsEndPoint"/>. Must be the same on all
    /// members.
    /// </summary>
    public Func<EndPoint, string> FormatEndPoint { get; init; } = EndPointText.Format;

    /// <summary>Parses the text that <see cref="FormatEndPoint"/> returns. Throws <see cref="FormatException"/> for any other text.</summary>
    public Func<string, EndPoint> ParseEndPoint { get; init; } = EndPointText.Parse;

    /// <exception cref="ArgumentException">An option is invalid. The message contains the valid values.</exception>
    internal void Validate()
    {
        RaftOptions.Require(ClusterId, ClusterId.Length is >= 1 and <= 128, "1 to 128 characters");
        RaftOptions.Require(Local.Id, Local.Id.Length is >= 1 and <= 256, "an id of 1 to 256 characters", nameof(Local));
        RaftOptions.Require(DataDirectory, DataDirectory.Length > 0, "a folder");
    }
}

/// <summary>A member of a Raft group: its id and its address.</summary>
/// <param name="Id">
/// The member's id, for example a libp2p peer id. It does not change when the address changes. The transport must authenticate the other end of a connection with this id. Ids are
/// compared ordinally.
/// </param>
/// <param name="EndPoint">The member's address, in a form that the connection factory accepts. The group does not interpret it.</param>
public sealed record RaftPeer(string Id, EndPoint EndPoint)
{
    /// <inheritdoc/>
    public override string ToString() => Id;
}
