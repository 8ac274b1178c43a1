using System.Net;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Lifecycle;

/// <summary>
/// What a silo's replication needs from its machine and from Orleans, beside the <see cref="ISiloTransport"/> and the
/// <see cref="TimeProvider"/>. The simulator replaces these three, and runs the rest as it is.
/// </summary>
internal interface ISiloEnvironment
{
    /// <summary>Asks the name server for the addresses of a host. The look-up has a time limit of its own.</summary>
    /// <exception cref="System.Net.Sockets.SocketException">The look-up has failed.</exception>
    Task<IPAddress[]> LookUpAsync(string host);

    /// <summary>Creates the node that runs the groups of this silo.</summary>
    /// <exception cref="ArgumentException">An option is invalid.</exception>
    RaftNode CreateNode(RaftNodeOptions options, IEnumerable<RaftGroupOptions> groups);

    /// <summary>Returns the newest cluster version that each active silo speaks.</summary>
    IEnumerable<VersionReport> ReadSiloVersions();
}
