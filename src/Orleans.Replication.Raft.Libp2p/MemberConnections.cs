using System.Threading.Channels;
using Orleans.Replication.Libp2p;

namespace Orleans.Replication.Raft;

/// <summary>Keeps a host connected to the members of a group, and closed to other peers. One loop owns the state.</summary>
internal sealed class MemberConnections : IAsyncDisposable
{
    /// <summary>A removed member learns of its removal only by asking. Raft refuses everything else from it.</summary>
    private static readonly TimeSpan LeavingTime = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan LeavingCheckInterval = TimeSpan.FromSeconds(1);

    private readonly Channel<bool> _changes = Channel.CreateBounded<bool>(1);
    private readonly List<(MemberAddress Member, long Since)> _leaving = [];
    private readonly RaftGroup _group;
    private readonly Libp2pHost _host;
    private readonly PeerAllowList _allowed;
    private readonly MemberAddress _own;
    private readonly IReadOnlyList<MemberAddress> _listed;
    private readonly TimeProvider _time;
    private readonly ITimer _timer;
    private readonly Task _loop;
    private List<MemberAddress> _kept = [];

    public MemberConnections(
        RaftGroup group, Libp2pHost host, PeerAllowList allowed, MemberAddress own, IReadOnlyList<MemberAddress> listed,
        TimeProvider time)
    {
        _group = group;
        _host = host;
        _allowed = allowed;
        _own = own;
        _listed = listed;
        _time = time;
        _timer = time.CreateTimer(Wake, null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        group.PeersChanged += Wake;
        group.LeaderChanged += Wake;
        Update();
        _loop = RunAsync();
    }

    public static IEnumerable<PeerId> IdsWithRelays(IEnumerable<MemberAddress> members) =>
        members.SelectMany(member => (PeerId?[])[member.Id, member.RelayId]).OfType<PeerId>();

    public async ValueTask DisposeAsync()
    {
        _group.PeersChanged -= Wake;
        _group.LeaderChanged -= Wake;
        _changes.Writer.TryComplete();
        await using (_timer.ConfigureAwait(false))
            await _loop.ConfigureAwait(false);
    }

    /// <summary>The group raises its events under its own locks, so they only wake the loop.</summary>
    private void Wake(object? sender) => _changes.Writer.TryWrite(true);

    private async Task RunAsync()
    {
        try
        {
            await foreach (var _ in _changes.Reader.ReadAllAsync().ConfigureAwait(false))
                Update();
        }
        catch (ObjectDisposedException)
        {
            // The application has stopped the host before the peer.
        }
    }

    private void Update()
    {
        var wanted = FindWanted();
        var addresses = wanted.ToLookup(member => member.Id, member => member.Address);
        _leaving.RemoveAll(left => addresses.Contains(left.Member.Id) || _time.GetElapsedTime(left.Since) >= LeavingTime);
        foreach (var member in _kept.Where(member => !addresses.Contains(member.Id)))
        {
            _leaving.Add((member, _time.GetTimestamp()));
            if (member.Id != _own.RelayId)
                _host.StopKeepingConnected(member.Id);
        }

        _allowed.Replace(IdsWithRelays([_own, .. wanted, .. _leaving.Select(left => left.Member)]));
        var before = _kept.ToLookup(member => member.Id, member => member.Address);
        foreach (var peer in addresses.Where(peer => !peer.SequenceEqual(before[peer.Key])))
            _host.KeepConnected(peer.Key, peer);
        _kept = wanted;
        if (_leaving.Count > 0)
            _timer.Change(LeavingCheckInterval, Timeout.InfiniteTimeSpan);
    }

    /// <summary>A member can have two addresses: the list has the newer one after all members have moved.</summary>
    private List<MemberAddress> FindWanted()
    {
        var members = _group.Peers.Select(peer => MemberAddress.Of(peer.EndPoint)).ToList();

        // Without a leader, a listed peer may be a voter that this member's log lacks (SAFETY 13).
        var hasLeader = _group.GetStatus().Leader is not null;
        var listed = _listed.Where(voter => !hasLeader || members.Exists(member => member.Id == voter.Id));
        return [.. listed.Union(members).Where(member => member.Id != _own.Id)];
    }
}
