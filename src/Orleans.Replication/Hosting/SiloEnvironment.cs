using System.Net;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Hosting;

/// <summary>The real machine and the running Orleans silo.</summary>
internal sealed class SiloEnvironment(IServiceProvider services, ILoggerFactory loggers) : ISiloEnvironment
{
    public Task<IPAddress[]> LookUpAsync(string host) => Dns.GetHostAddressesAsync(host);

    public RaftNode CreateNode(RaftNodeOptions options, IEnumerable<RaftGroupOptions> groups) => new(options, groups, loggers);

    public IEnumerable<VersionReport> ReadSiloVersions() => SiloVersions.Read(services);
}
