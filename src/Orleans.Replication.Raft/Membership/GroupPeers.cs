using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Threading.Channels;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Membership;

/// <summary>
/// The peers that this member communicates with, each with a channel for requests. These are the members in this member's log. The peers in the options are used only until the
/// log contains this member, because some of them may have been removed since. If a peer reports a newer configuration, its members are added.
/// </summary>
internal sealed class GroupPeers(string localId, IReadOnlyList<RaftPeer> named, GroupChannels channels, TimeProvider time)
    : IAsyncDisposable
{
    /// <summary>The time limit for a status can grow this far, also with a short vote timeout.</summary>
    private static readonly TimeSpan LimitForFarPeers = TimeSpan.FromSeconds(3);

    private readonly ConcurrentDictionary<string, (RaftPeer Peer, GroupChannel Channel)> _channels = new();
    private readonly Lock _gate = new();
    private readonly ConcurrentBag<Task> _closing = [];

    /// <summary>For each peer: the time limit for its next status.</summary>
    private readonly ConcurrentDictionary<string, TimeSpan> _limits = new();
    private readonly ConcurrentDictionary<string, bool> _former = new();
    private GroupConfiguration? _logged;
    private LoggedConfiguration? _told;
    private IReadOnlyList<RaftPeer> _found = [];
    private bool _isToldFromOptions;
    private bool _disposed;

    /// <summary>Raised when a peer was added or removed, or has another address.</summary>
    public event Action? Changed;

    /// <summary>The newest configuration that a peer has reported, if it is newer than the one in the log.</summary>
    public LoggedConfiguration? Told => Volatile.Read(ref _told);

    /// <summary>The peers with their addresses.</summary>
    public IEnumerable<RaftPeer> Peers => _channels.Values.Select(known => known.Peer);

    /// <summary>The channels to all peers.</summary>
    public IEnumerable<KeyValuePair<string, GroupChannel>> Channels => _channels.Select(known => KeyValuePair.Create(known.Key, known.Value.Channel));

    /// <summary>True if a peer may communicate with this member.</summary>
    public bool Contains(string id) => _channels.ContainsKey(id);

    /// <summary>True if a peer has left the group since this replica has started. That gives it no rights.</summary>
    public bool IsFormer(string id) => _former.ContainsKey(id);

    /// <inheritdoc cref="Trusts"/>
    public Func<string, bool>? IsTrusted { get; init; }

    /// <summary>True if a peer that this member does not know as a member may ask for votes, and lead (SAFETY 13).</summary>
    public bool Trusts(string id) => id != localId && (named.Any(peer => peer.Id == id) || IsTrusted?.Invoke(id) == true);

    /// <summary>
    /// Asks a peer for its status. The time limit doubles after a failure. An answer halves it, but not below twice the
    /// time that the answer took: founding and joining need the answers of several peers in the same round.
    /// </summary>
    /// <exception cref="PeerUnavailableException">There was no answer.</exception>
    public async Task<GroupResponse> AskAsync(GroupChannel peer, Status status, RaftOptions options, CancellationToken cancellationToken)
    {
        var longest = Math.Max(16 * options.VoteTimeout.Ticks, LimitForFarPeers.Ticks);
        var limit = new TimeSpan(Math.Clamp(_limits.GetValueOrDefault(peer.PeerId).Ticks, options.VoteTimeout.Ticks, longest));
        _limits[peer.PeerId] = 2 * limit;
        var began = time.GetTimestamp();
        var response = await peer.CallAsync(new() { Status = status }, limit, cancellationToken).ConfigureAwait(false);
        _limits[peer.PeerId] = new TimeSpan(Math.Max(limit.Ticks / 2, 2 * time.GetElapsedTime(began).Ticks));
        return response;
    }

    /// <summary>Opens a channel to a peer, and gives that peer no rights. The caller disposes the channel.</summary>
    public GroupChannel OpenTo(RaftPeer peer) => channels.ForGroup(peer);

    public bool TryGetValue(string id, [MaybeNullWhen(false)] out GroupChannel channel)
    {
        var found = _channels.TryGetValue(id, out var known);
        channel = known.Channel;
        return found;
    }

    /// <summary>Updates the peers after the log's configuration has changed.</summary>
    public void Follow(LoggedConfiguration logged)
    {
        lock (_gate)
        {
            _logged = logged.Configuration;
            if (_told?.Index <= logged.Index && logged.Configuration.Find(localId) is not null)
                _told = null;
            Update();
        }
    }

    /// <summary>Updates the peers after a peer has reported a committed configuration.</summary>
    /// <param name="told">The configuration.</param>
    /// <param name="isAdmitted">False for a peer that waits to join. At index 0, it reports only what its options name.</param>
    public void Learn(LoggedConfiguration told, bool isAdmitted = true)
    {
        lock (_gate)
        {
            if (told.Index <= (_told?.Index ?? -1) && !(_isToldFromOptions && isAdmitted))
                return;
            (_told, _isToldFromOptions) = (told, told.Index == 0 && !isAdmitted);
            Update();
        }
    }

    /// <summary>Sets the result of <see cref="RaftGroupOptions.FindMembers"/>.</summary>
    public void SetFound(IReadOnlyList<RaftPeer> found)
    {
        lock (_gate)
        {
            _found = found;
            Update();
        }
    }

    public async ValueTask DisposeAsync()
    {
        lock (_gate)
        {
            _disposed = true;
            foreach (var id in _channels.Keys)
                Remove(id);
        }

        await Task.WhenAll(_closing).ConfigureAwait(false);
    }

    private void Update()
    {
        if (_disposed)
            return;
        var wanted = _found.ToDictionary(peer => peer.Id);
        if (_logged?.Find(localId) is null)
        {
            foreach (var peer in named)
                wanted[peer.Id] = peer;
        }

        foreach (var member in (_logged?.Members ?? []).Concat(_told?.Configuration.Members ?? []))
            wanted[member.Id] = new RaftPeer(member.Id, member.EndPoint);
        wanted.Remove(localId);
        var changed = false;
        foreach (var (id, known) in _channels.Where(known => !wanted.TryGetValue(known.Key, out var peer) || peer != known.Value.Peer).ToList())
        {
            Remove(id);
            changed = true;
        }

        foreach (var peer in wanted.Values.Where(peer => !_channels.ContainsKey(peer.Id)))
        {
            _channels[peer.Id] = (peer, channels.ForGroup(peer));
            changed = true;
        }

        if (changed)
            Changed?.Invoke();
    }

    private void Remove(string id)
    {
        _former[id] = true;
        if (_channels.TryRemove(id, out var known))
            _closing.Add(known.Channel.DisposeAsync().AsTask());
    }
}

/// <summary>
/// Asks the known peers for the current members while this member has no leader. So after a long absence, a member finds members that are new to it, and a removed member learns of
/// its removal. Before this member is admitted, <see cref="Admission"/> asks them.
/// </summary>
internal sealed class Roster(RaftGroupOptions options, string localId, IConsensusEngine engine, GroupPeers peers, ConfigurationFormat format, TimeProvider time)
{
    /// <summary>
    /// A removed member asks once in this many rounds. It may have been added again, by a leader that its log lacks.
    /// </summary>
    private const int RoundsOfRemoved = 16;

    /// <summary>A member without a leader asks beyond its known peers once in this many rounds. An election needs fewer.</summary>
    private const int RoundsUntilSearch = 16;

    private readonly Channel<bool> _news = Channel.CreateBounded<bool>(new BoundedChannelOptions(1) { FullMode = BoundedChannelFullMode.DropWrite });

    /// <summary>The newest committed configuration without this member that a peer has reported.</summary>
    private long _absentAt;

    /// <summary>
    /// True if the removal of this member is committed. Its role changes earlier, when the removal is in its log. If the log
    /// still has this member, other members have reported the committed removal.
    /// </summary>
    public bool IsRemovalCommitted => engine.Role == RaftRole.Removed
        && (engine.Configuration.Configuration.Find(localId) is not null || IsRemovalConfirmed
            || (engine.CommittedConfiguration is { Index: > 0 } committed && committed.Configuration.Find(localId) is null));

    /// <summary>True if the log has the removal of this member, and a peer has reported that it is committed.</summary>
    private bool IsRemovalConfirmed => Interlocked.Read(ref _absentAt) is > 0 and var index && index >= engine.Configuration.Index;

    /// <summary>The leader may have stepped down after it sent the removal. The next leader sends nothing to this member.</summary>
    private bool AwaitsCommitOfRemoval => engine is { Role: RaftRole.Removed, Configuration: var logged }
        && logged.Index > engine.CommitIndex && logged.Configuration.Find(localId) is null && !IsRemovalConfirmed;

    /// <summary>Runs until the token is cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        engine.LeadershipChanged += Wake;
        engine.ConfigurationChanged += Wake;
        try
        {
            for (long removedRounds = 0, leaderlessRounds = 0; ;)
            {
                await Task.Delay(options.MaxElectionTimeout, time, cancellationToken).ConfigureAwait(false);
                var awaitsCommit = AwaitsCommitOfRemoval;
                var isDue = engine.Role == RaftRole.Removed
                    ? ++removedRounds % RoundsOfRemoved == 0
                    : engine.Role != RaftRole.Stopped;
                if (engine.Leader is not null && !awaitsCommit)
                {
                    leaderlessRounds = 0;
                    await _news.Reader.ReadAsync(cancellationToken).ConfigureAwait(false);
                }
                else if (awaitsCommit || (engine.IsAdmitted && isDue))
                {
                    var searching = ++leaderlessRounds % RoundsUntilSearch == 0 ? SearchAsync(cancellationToken) : Task.CompletedTask;
                    await Task.WhenAll(peers.Channels.Select(peer => AskAsync(peer.Value, cancellationToken)).Append(searching))
                        .ConfigureAwait(false);
                }
            }
        }
        finally
        {
            engine.LeadershipChanged -= Wake;
            engine.ConfigurationChanged -= Wake;
        }
    }

    /// <summary>Asks the peers whether the removal of this member is committed. Returns with the first confirmation.</summary>
    public async Task<bool> ConfirmRemovalAsync(CancellationToken cancellationToken)
    {
        using var enough = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        List<Task> asking = IsRemovalCommitted ? [] : [.. peers.Channels.Select(peer => AskAsync(peer.Value, enough.Token))];
        while (asking.Count > 0 && !IsRemovalCommitted)
            asking.Remove(await Task.WhenAny(asking).ConfigureAwait(false));
        await enough.CancelAsync().ConfigureAwait(false);
        await Task.WhenAll(asking).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return IsRemovalCommitted;
    }

    /// <summary>Reads the committed configuration from a peer's status; null if it contains none.</summary>
    public LoggedConfiguration? Of(GroupResponse status)
    {
        try
        {
            return status.Configuration.IsEmpty ? null : new LoggedConfiguration(status.ConfigurationIndex, format.Decode(status.Configuration.Memory));
        }
        catch (LogFormatException)
        {
            // The configuration has a newer format version. Ignore it.
            return null;
        }
    }

    private void Wake() => _news.Writer.TryWrite(true);

    /// <summary>Asks the members that the host finds. While this member was away, all its known peers may have left the group.</summary>
    private Task SearchAsync(CancellationToken cancellationToken) =>
        Task.WhenAll((options.FindMembers?.Invoke() ?? []).Where(peer => peer.Id != localId && !peers.Contains(peer.Id)).Select(async peer =>
        {
            var channel = peers.OpenTo(peer);
            await using var closing = channel.ConfigureAwait(false);
            await AskAsync(channel, cancellationToken).ConfigureAwait(false);
        }));

    private async Task AskAsync(GroupChannel peer, CancellationToken cancellationToken)
    {
        GroupResponse response;
        try
        {
            response = await peers.AskAsync(peer, new Status(), options, cancellationToken).ConfigureAwait(false);
        }
        catch (PeerUnavailableException)
        {
            return;
        }

        // A member that was never admitted cannot have been removed. Admission reports what it waits for.
        var isMember = engine.IsAdmitted && engine.Configuration.Configuration.Find(localId) is not null;
        if (response.Answer == Answer.NotMember && isMember)
        {
            await engine.LearnRemovalAsync(response.ConfigurationIndex, cancellationToken).ConfigureAwait(false);
        }
        else if (response.Answer == Answer.NotMember && response.ConfigurationIndex >= engine.Configuration.Index)
        {
            Interlocked.Exchange(ref _absentAt, response.ConfigurationIndex);
        }
        else if (response.Answer == Answer.Ok && Of(response) is { } told)
        {
            peers.Learn(told);
            if (isMember && told.Configuration.Find(localId) is null)
                await engine.LearnRemovalAsync(told.Index, cancellationToken).ConfigureAwait(false);
        }
    }
}
