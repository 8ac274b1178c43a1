using System.Net;
using System.Net.Sockets;

namespace Orleans.Replication.Simulator.Silos;

/// <summary>Knows a name for each silo, and one name for all silos that are listed.</summary>
internal sealed class NameServer(SiloCluster cluster)
{
    public const string NameOfAll = "silos.test";

    /// <summary>The time of each look-up, also of one that fails.</summary>
    public TimeSpan Delay { get; set; } = Ms(1);

    /// <summary>The share of the look-ups that fail; 1 for a name server that is down.</summary>
    public double Failures { get; set; }

    /// <summary>True if the name of all silos leads only to those with a process, as a headless service of Kubernetes does.</summary>
    public bool ListsOnlyRunning { get; set; }

    public static string NameOf(Silo silo) => $"{silo.Machine.Id}.test";

    public async Task<IPAddress[]> LookUpAsync(string host)
    {
        await cluster.Sim.Delay(Delay);
        if (cluster.Sim.Chance(Failures))
            throw new SocketException((int)SocketError.TryAgain);
        IPAddress[] found = [.. cluster.Silos.Where(silo => silo.IsListed && LeadsTo(host, silo)).Select(silo => silo.Address)];
        return found.Length > 0 ? found : throw new SocketException((int)SocketError.HostNotFound);
    }

    private bool LeadsTo(string host, Silo silo) =>
        host == NameOfAll ? !ListsOnlyRunning || silo.Machine.Process is not null : host == NameOf(silo);
}
