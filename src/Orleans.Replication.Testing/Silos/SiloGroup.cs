using System.Runtime.CompilerServices;
using System.Security.Cryptography;
using Orleans.Configuration;
using Orleans.Replication.Raft.Storage;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Silos;

/// <summary>
/// What the silos of one test cluster share: the members with their folders, and which of them are separated. Thread-safe.
/// </summary>
/// <param name="initialSilos">Returns the number of silos that the cluster starts first.</param>
internal sealed class SiloGroup(Func<int> initialSilos)
{
    /// <summary>The port allocator is the only object that both kinds of builders pass on to their clusters.</summary>
    private static readonly ConditionalWeakTable<ITestClusterPortAllocator, SiloGroup> Groups = [];

    private readonly Lock _gate = new();

    /// <summary>The members without a silo. The one whose silo has stopped last comes last.</summary>
    private readonly List<TestMember> _free = [];
    private volatile TestMember[] _members = [];
    private DirectoryInfo? _folder;
    private object? _cluster;
    private int _founders;
    private int _lastSide;

    public IReadOnlyList<TestMember> Members => _members;

    /// <summary>The number of voters. They are the first members.</summary>
    public int Voters { get; set; }

    /// <summary>The token that the silos accept from clients.</summary>
    public string AccessToken { get; private set; } = RandomNumberGenerator.GetHexString(32);

    /// <summary>The client of the cluster; null while none runs.</summary>
    public TestClient? Client { get; set; }

    /// <summary>Why a founder could not start. The others would wait for it without end.</summary>
    public Exception? FoundingError { get; set; }

    /// <summary>The members on the side that has a majority of the voters; empty if no side has one.</summary>
    public IReadOnlyList<TestMember> Majority => FindMajority([.. Members.Take(Voters).Select(member => member.PeerId)]);

    public static SiloGroup? Find(ITestClusterPortAllocator ports) => Groups.TryGetValue(ports, out var group) ? group : null;

    /// <summary>The number of voters among a number of members: 1, 3 or 5.</summary>
    public static int VotersAmong(int members) => members >= 5 ? 5 : members >= 3 ? 3 : 1;

    public void BelongTo(ITestClusterPortAllocator ports) => Groups.Add(ports, this);

    /// <summary>Gives a starting silo a member: its own one after a restart, else a free one, else a new one.</summary>
    /// <param name="siloName">The name of the silo. Orleans may give an added silo the name of a running one.</param>
    /// <param name="services">The services of the silo.</param>
    /// <param name="cluster">An object that is the same for all silos of a cluster; null if there is none.</param>
    /// <exception cref="InvalidOperationException">Another cluster uses this group.</exception>
    public TestMember Take(string siloName, IServiceProvider services, object? cluster)
    {
        lock (_gate)
        {
            if (_folder is null)
                Found(cluster);
            if (!ReferenceEquals(cluster, _cluster))
                throw BuilderInUse();
            var member = _free.FindLast(free => free.SiloName == siloName)
                ?? _free.Find(free => free.SiloName is null && siloName.EndsWith($"_{free.Index}", StringComparison.Ordinal))
                ?? _free.MinBy(free => free.Index)
                ?? Add();
            if (_free.Count == _members.Length)
                FoundingError = null;
            _free.Remove(member);
            (member.SiloName, member.Side, member.Services) = (siloName, 0, services);
            return member;
        }
    }

    public static InvalidOperationException BuilderInUse() => new(
        "This builder has already built a test cluster. Create a new builder for each cluster.");

    /// <summary>Frees a member whose silo has closed its files and its port.</summary>
    public void Release(TestMember member)
    {
        lock (_gate)
        {
            (member.Running, member.Replication, member.Transport, member.Services) = (null, null, null, null);
            _free.Add(member);
        }
    }

    /// <summary>Sets the folder and the addresses of a silo.</summary>
    public void Configure(RaftReplicationOptions options, TestMember member)
    {
        // A single founder that has lost its data would found a second group. So it joins, as soon as others vote too.
        var founds = member.Index < _founders && (_founders > 1 || Voters == 1);
        var others = Members.Take(Voters).Where(voter => voter != member);
        options.DataDirectory = member.Folder;
        options.ListenAddresses = [member.ListenAddress];
        options.Discovery = [];
        options.DisposableDataDirectory = false;
        options.RequireExistingCluster = false;
        options.IsInTestCluster = true;
        options.Peers = founds ? [.. Members.Take(_founders).Select(founder => founder.Address)] : [];
        options.JoinAddresses = founds ? [] : [.. others.Select(voter => voter.Address)];
        AccessToken = options.AccessToken ??= AccessToken;
    }

    /// <summary>Returns the members with a silo on the side that has a majority of these voters; empty if no side has one.</summary>
    /// <param name="voters">The peer ids of the voters.</param>
    /// <param name="without">A member that does not count.</param>
    public IReadOnlyList<TestMember> FindMajority(IReadOnlyCollection<string> voters, TestMember? without = null) =>
    [
        .. Members.Where(member => member.Services is not null && member != without).GroupBy(member => member.Side)
            .Where(side => side.Count(member => voters.Contains(member.PeerId)) > voters.Count / 2).SelectMany(side => side),
    ];

    /// <summary>True if a peer is a member on another side. Clients are on every side.</summary>
    public bool AreSeparated(TestMember member, string peerId) =>
        Array.Find(_members, other => other.PeerId == peerId) is { } peer && peer.Side != member.Side;

    /// <summary>Moves members to a new side, and ends their streams with the other sides.</summary>
    public void Separate(IEnumerable<TestMember> members)
    {
        var side = Interlocked.Increment(ref _lastSide);
        foreach (var member in members)
            member.Side = side;
        foreach (var member in Members)
            member.Transport?.AbortSeparatedStreams();
    }

    public void Heal()
    {
        foreach (var member in Members)
            member.Side = 0;
    }

    /// <summary>Deletes the folders and frees the ports, unless a silo still runs.</summary>
    public void CleanUp()
    {
        lock (_gate)
        {
            if (_folder is null || _members.Any(member => member.Running is not null))
                return;
            AppDomain.CurrentDomain.ProcessExit -= DeleteFolder;
            DeleteFolder(null, EventArgs.Empty);
            FreePorts.Return(_free.SelectMany(member => member.Ports));
            _free.Clear();
            (_members, _folder) = ([], null);
        }
    }

    /// <summary>Describes the silos for an error message.</summary>
    public override string ToString() => string.Join(' ', Members);

    private void Found(object? cluster)
    {
        (_folder, _cluster) = (Directory.CreateTempSubdirectory("orleans-replication-"), cluster);

        // Many tests only stop their silos, and never dispose of the cluster.
        AppDomain.CurrentDomain.ProcessExit += DeleteFolder;
        var silos = initialSilos();
        Voters = _founders = VotersAmong(silos);
        while (_members.Length < Math.Max(silos, 1))
            Add();
    }

    private TestMember Add()
    {
        var member = new TestMember(_members.Length, Path.Combine(_folder!.FullName, $"silo-{_members.Length}"));
        _members = [.. _members, member];
        _free.Add(member);
        return member;
    }

    private void DeleteFolder(object? sender, EventArgs arguments)
    {
        try
        {
            if (_folder is not null)
                HeldFiles.DeleteFolder(_folder.FullName);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // A silo still has open files, or the test has deleted the folder. That must not fail the test.
        }
    }
}

/// <summary>Reports the disposal of a test cluster. Orleans has no event for it, but disposes of the port allocator last.</summary>
internal sealed class ClusterLifetime(ITestClusterPortAllocator ports, Action disposed) : ITestClusterPortAllocator
{
    public (int, int) AllocateConsecutivePortPairs(int numPorts) => ports.AllocateConsecutivePortPairs(numPorts);

    public void Dispose()
    {
        ports.Dispose();
        disposed();
    }
}
