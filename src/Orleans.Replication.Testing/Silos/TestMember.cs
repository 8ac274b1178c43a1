using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Testing.Silos;

/// <summary>A member of a <see cref="SiloGroup"/>: a data folder, its identity and ports. One silo at a time uses it.</summary>
internal sealed class TestMember
{
    private const string KeyFile = "identity.key";

    private volatile IServiceProvider? _services;
    private volatile int _side;

    public TestMember(int index, string folder)
    {
        (Index, Folder) = (index, folder);
        PeerId = CreateIdentity(folder);
    }

    /// <summary>The position in the group. The first members are the voters.</summary>
    public int Index { get; }

    public string Folder { get; }

    /// <summary>The ports of the replicas, of Orleans' silo and of its gateway.</summary>
    public int[] Ports { get; } = FreePorts.Take(3);

    public int SiloPort => Ports[1];

    public int GatewayPort => Ports[2];

    public string PeerId { get; }

    public string ListenAddress => $"/ip4/127.0.0.1/tcp/{Ports[0]}";

    public string Address => $"{ListenAddress}/p2p/{PeerId}";

    /// <summary>The name of the last silo that has used this member; null before the first.</summary>
    public string? SiloName { get; set; }

    /// <summary>The services of the silo that is starting or running; null while no silo uses this member.</summary>
    public IServiceProvider? Services { get => _services; set => _services = value; }

    /// <summary>The transport of that silo; null if the test has replaced it.</summary>
    public SeparableTransport? Transport { get; set; }

    /// <summary>The replicas of that silo; null before its host starts.</summary>
    public IReplicationHost? Replication { get; set; }

    /// <summary>That silo, from the end of its start until it begins to stop; otherwise null.</summary>
    public RunningSilo? Running { get; set; }

    /// <summary>True when a silo has started with this member at some time. So the groups have it as a member.</summary>
    public bool HasJoined { get; set; }

    /// <summary>Members reach each other only if they are on the same side.</summary>
    public int Side { get => _side; set => _side = value; }

    /// <summary>The open replicas; empty before replication has started.</summary>
    public IReadOnlyList<RaftGroup> Groups
    {
        get
        {
            try
            {
                return Replication?.Groups ?? [];
            }
            catch (ReplicationUnavailableException)
            {
                return [];
            }
        }
    }

    /// <summary>The replicas without those of shards, whose members the shard map decides.</summary>
    public IEnumerable<RaftGroup> CommonGroups => Groups.Where(group => IsCommon(group.Name));

    private RaftReplicationOptions Options => Services!.GetRequiredService<IOptions<RaftReplicationOptions>>().Value;

    /// <summary>Creates the identity in a data folder, as <c>orleans-replication keygen</c> does.</summary>
    /// <returns>The peer id.</returns>
    public static string CreateIdentity(string folder)
    {
        Directory.CreateDirectory(folder);
        using var identity = PeerIdentity.LoadOrCreate(Path.Combine(folder, KeyFile));
        return identity.PeerId.ToString();
    }

    public RaftGroup? Find(string group) => Groups.FirstOrDefault(replica => replica.Name == group);

    /// <summary>True if the options name this group or shard. Another silo may have the replica.</summary>
    public bool Knows(string group) => IsCommon(group)
        || Services!.GetRequiredService<KnownSets>().All
            .Any(set => Enumerable.Range(0, set.Value.Count).Any(shard => group == $"{set.Key}.{shard}"));

    /// <summary>Deletes everything except the identity. No silo may use the member.</summary>
    public void DeleteData()
    {
        foreach (var folder in Directory.GetDirectories(Folder))
            HeldFiles.DeleteFolder(folder);
        foreach (var file in Directory.GetFiles(Folder).Where(file => Path.GetFileName(file) != KeyFile))
            HeldFiles.Delete(file);
    }

    /// <summary>Describes the member for an error message.</summary>
    public override string ToString()
    {
        var replicas = Groups.Select(group => group.GetStatus())
            .Select(status => $"{status.Role} of '{status.Name}' {status.Fault ?? status.WaitsFor}".TrimEnd());
        var state = Services is null ? "stopped" : string.Join(", ", replicas.DefaultIfEmpty("starting"));
        return $"{SiloName ?? "A silo that never started"}: {state}{(Services is not null && Side != 0 ? ", separated" : "")}.";
    }

    private bool IsCommon(string group) => group == ReplicationGroups.Default || Options.Groups.Contains(group);
}
