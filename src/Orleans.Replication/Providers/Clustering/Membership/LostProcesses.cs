using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Providers.Clustering.Connections;
using Orleans.Replication.ProviderSupport;
using Orleans.Replication.Raft.Time;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Clustering.Membership;

/// <summary>
/// Votes against silos whose process has certainly exited, without waiting for missed probes. Orleans' own probes continue, and detect all other failures.
/// <para>
/// A process has certainly exited if its endpoint refuses connections twice in a row. But silos may not listen at all, as in
/// some tests, or a firewall may refuse the connections. So the refusing silos with replicas must not outnumber the disconnected
/// members. For a silo without a replica, this silo's own endpoint must not refuse.
/// </para>
/// </summary>
/// <remarks>
/// Checks when a connection with a member, or one of Orleans' connections, is lost. <see cref="JoinWait"/> also calls it: a silo
/// cannot join while a dead silo is active in the table, and after a power failure no other silo may be there to vote.
/// A silo without a replica has no connections with members, so it votes only against silos like itself.
/// </remarks>
internal sealed partial class LostProcesses : ILifecycleParticipant<ISiloLifecycle>, IDisposable
{
    private const int MaxLooks = 12;

    /// <summary>Minimum number of checks after a lost connection, because the silo's endpoint may close a moment later.</summary>
    private const int LooksBehindLoss = 4;

    private static readonly TimeSpan BetweenLooks = TimeSpan.FromMilliseconds(250);

    /// <summary>
    /// After one silo has refused, the others have this long. So a silent machine delays a vote only a little.
    /// </summary>
    private static readonly TimeSpan AfterRefusal = TimeSpan.FromSeconds(1);

    private readonly RaftMembershipTable _table;
    private readonly ISiloPeers _peers;
    private readonly ClusterHandshake _connections;
    private readonly IClusterMembershipService _membership;
    private readonly KnownSilos? _silos;
    private readonly ILocalSiloDetails _self;
    private readonly ClusterMembershipOptions _options;
    private readonly bool _isOn;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly LifecycleLoops _loops;
    private readonly EndPointProbe _refuses;
    private readonly SemaphoreSlim _lost = new(0, 1);

    /// <summary>The machines whose connections have ended since the last check began. A cluster may have too many to probe all.</summary>
    private readonly ConcurrentDictionary<IPAddress, bool> _closed = [];

    public LostProcesses(
        RaftMembershipTable table,
        ISiloPeers peers,
        ClusterHandshake connections,
        IClusterMembershipService membership,
        ILocalSiloDetails self,
        IOptions<ClusterMembershipOptions> options,
        IOptions<RaftClusteringOptions> clustering,
        [SiloClock] TimeProvider time,
        LifecycleLoops loops,
        ILoggerFactory loggers,
        KnownSilos? silos = null,
        EndPointProbe? refuses = null)
    {
        _refuses = refuses ?? ClosedEndPoint.RefusesAsync;
        (_loops, _peers, _connections) = (loops, peers, connections);
        (_table, _membership, _silos, _self, _time) = (table, membership, silos, self, time);
        _logger = loggers.CreateLogger(LogCategories.LostProcesses);
        _options = options.Value;
        _isOn = clustering.Value.VoteAgainstLostProcesses && _options.LivenessEnabled;
        _silos?.Lost += OnLost;
        _connections.Closed += OnClosed;
    }

    /// <inheritdoc/>
    public void Participate(ISiloLifecycle observer)
    {
        ArgumentNullException.ThrowIfNull(observer);
        if (_isOn)
            _loops.Subscribe(observer, nameof(LostProcesses), ServiceLifecycleStage.Active, RunAsync);
    }

    /// <summary>Checks for a silo that has not joined yet.</summary>
    public Task LookBeforeJoinAsync(CancellationToken cancellationToken) =>
        _isOn ? LookAsync(isJoining: true, cancellationToken) : Task.CompletedTask;

    /// <inheritdoc/>
    public void Dispose()
    {
        _silos?.Lost -= OnLost;
        _connections.Closed -= OnClosed;
        _lost.Dispose();
    }

    private void OnClosed(EndPoint? remote)
    {
        if (_isOn && _closed.TryAdd((remote as IPEndPoint)?.Address.MapToIPv6() ?? IPAddress.None, true))
            OnLost();
    }

    private void OnLost()
    {
        try
        {
            _lost.Release();
        }
        catch (Exception error) when (error is SemaphoreFullException or ObjectDisposedException)
        {
            // A check is already pending, or the silo has stopped.
        }
    }

    private async Task RunAsync(CancellationToken cancellationToken)
    {
        while (true)
        {
            await _lost.WaitAsync(cancellationToken).ConfigureAwait(false);
            await LookAsync(isJoining: false, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Checks repeatedly while a process seems to have exited.</summary>
    [SuppressMessage("Design", "CA1031", Justification = "Not needed for correctness: the probes of the runtime detect the same failure later.")]
    private async Task LookAsync(bool isJoining, CancellationToken cancellationToken)
    {
        var closed = isJoining ? null : _closed.Keys.Where(machine => _closed.TryRemove(machine, out _)).ToList();
        var refused = new HashSet<SiloAddress>();
        var voted = new HashSet<SiloAddress>();
        try
        {
            // A silo without a replica has no copy of the table.
            var rows = _silos is null ? await _table.ReadActiveAsync(cancellationToken).ConfigureAwait(false) : null;
            var remote = rows?.Where(row => !row.HasReplicas).Select(row => row.Entry.SiloAddress);
            for (var look = 1; look <= MaxLooks; look++)
            {
                var (members, workers) = ListSuspects(remote, closed?.Union(_closed.Keys).ToList());
                if (members.Count + workers.Count == 0)
                    return;
                var silent = await FindRefusingAsync([.. members, .. workers], cancellationToken).ConfigureAwait(false);
                if (silent.Count == 0 && (isJoining || look >= LooksBehindLoss))
                    return;
                var lost = silent.Intersect(refused).Except(voted).ToList();
                if (silent.Count(members.Contains) > _silos?.Missing)
                    lost.RemoveAll(members.Contains);
                if (lost.Exists(workers.Contains) && await RefusesAsync(_self.SiloAddress, cancellationToken).ConfigureAwait(false))
                    lost.RemoveAll(workers.Contains);
                foreach (var silo in lost)
                {
                    if (await VoteAsync(silo, cancellationToken).ConfigureAwait(false) == DeathVoteOutcome.Cast)
                        voted.Add(silo);
                }

                refused = [.. silent];
                await Task.Delay(BetweenLooks, _time, cancellationToken).ConfigureAwait(false);
            }
        }
        catch (OperationCanceledException) when (cancellationToken.IsCancellationRequested)
        {
            throw;
        }
        catch (Exception error)
        {
            LogFailed(error);
        }
    }

    /// <summary>Lists the active silos to probe: those with replicas, and those without.</summary>
    /// <param name="remote">The silos without a replica; null to find them in the local table.</param>
    /// <param name="closed">The machines whose connections have ended; null while this silo joins.</param>
    private (List<SiloAddress> Members, List<SiloAddress> Workers) ListSuspects(IEnumerable<SiloAddress>? remote, List<IPAddress>? closed)
    {
        var all = _membership.CurrentSnapshot.Members;
        var others = all.Values
            .Where(member => member.Status == SiloStatus.Active && !member.SiloAddress.Endpoint.Equals(_self.SiloAddress.Endpoint))
            .Select(member => member.SiloAddress)
            .ToList();
        var workers = others.Intersect(remote ?? _peers.Identify(others)?[null] ?? []).ToList();
        var members = others.Except(workers).ToList();

        // A joining silo has never reached the others, and may be behind a firewall. An active member is the better judge.
        if (closed is null && members.Count > 0)
            workers.Clear();

        // Behind a proxy or a NAT, the address of a connection does not show its silo.
        if (closed?.Except(all.Keys.Select(MachineOf)).Any() == false)
            workers.RemoveAll(silo => !closed.Contains(MachineOf(silo)));
        return (_silos?.Missing > 0 ? members : [], workers);

        static IPAddress MachineOf(SiloAddress silo) => silo.Endpoint.Address.MapToIPv6();
    }

    /// <summary>Finds the silos whose endpoints refuse connections.</summary>
    private async Task<IReadOnlyList<SiloAddress>> FindRefusingAsync(List<SiloAddress> others, CancellationToken cancellationToken)
    {
        var probes = others.ConvertAll(silo => RefusesAsync(silo, cancellationToken));
        await foreach (var probe in Task.WhenEach(probes).ConfigureAwait(false))
        {
            if (await probe.ConfigureAwait(false))
                break;
        }

        await Task.WhenAll((IEnumerable<Task>)probes).WaitAsync(AfterRefusal, _time, cancellationToken)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancellationToken.ThrowIfCancellationRequested();
        return [.. others.Where((_, i) => probes[i] is { IsCompletedSuccessfully: true, Result: true })];
    }

    /// <summary>True if the machine refuses connections at each known endpoint of the silo's process.</summary>
    private async Task<bool> RefusesAsync(SiloAddress silo, CancellationToken cancellationToken)
    {
        var probes = (_silos?.EndPointsOf(silo.Endpoint) ?? [silo.Endpoint]).Select(endPoint => _refuses(endPoint, _time, cancellationToken));
        var refuses = await Task.WhenAll(probes).ConfigureAwait(false);
        return refuses.Length > 0 && refuses.All(refused => refused);
    }

    private async Task<DeathVoteOutcome> VoteAsync(SiloAddress silo, CancellationToken cancellationToken)
    {
        var outcome = await DeathVote.CastAsync(_table, silo, _self.SiloAddress, _options, _time, cancellationToken).ConfigureAwait(false);
        if (outcome != DeathVoteOutcome.NotNeeded)
            LogVoted(silo, outcome);
        if (outcome == DeathVoteOutcome.Decisive)
            await _membership.TryKill(silo).WaitAsync(cancellationToken).ConfigureAwait(false);
        return outcome;
    }

    [LoggerMessage(Level = LogLevel.Warning, Message = "The process of silo {Silo} has exited: its endpoint refuses connections. Vote against the silo: {Outcome}")]
    private partial void LogVoted(SiloAddress silo, DeathVoteOutcome outcome);

    [LoggerMessage(Level = LogLevel.Debug, Message = "Could not check whether the silo process has exited, or could not vote on it. Orleans' probes will detect it.")]
    private partial void LogFailed(Exception exception);
}

/// <summary>
/// Votes that a silo is dead, by Orleans' own rules. Does not cast the deciding vote: Orleans casts it, declares the silo dead and notifies the other silos.
/// </summary>
internal static class DeathVote
{
    /// <summary>Writes the vote into the table, unless the vote is not needed or would be the deciding one.</summary>
    /// <param name="table">The membership table.</param>
    /// <param name="silo">The silo.</param>
    /// <param name="voter">The silo that votes.</param>
    /// <param name="options">The number of votes needed, and the time after which a vote expires.</param>
    /// <param name="time">The clock.</param>
    /// <param name="cancellationToken">Cancels the attempts. The vote may have been written.</param>
    public static async Task<DeathVoteOutcome> CastAsync(
        IMembershipTable table, SiloAddress silo, SiloAddress voter, ClusterMembershipOptions options, TimeProvider time, CancellationToken cancellationToken)
    {
        // A conflict means that the change of another silo succeeded, so the number of conflicts is limited.
        while (true)
        {
            var data = await table.ReadAllAsync(cancellationToken).ConfigureAwait(false);
            if (data.TryGet(silo) is not { Item1: { Status: SiloStatus.Active } entry, Item2: var etag })
                return DeathVoteOutcome.NotNeeded;

            var now = time.GetUtcNow().UtcDateTime;
            entry.SuspectTimes =
            [
                .. (entry.SuspectTimes ?? []).Where(vote => !vote.Item1.Equals(voter) && vote.Item2 + options.DeathVoteExpirationTimeout > now),
                Tuple.Create(voter, now),
            ];
            if (entry.SuspectTimes.Count >= VotesNeeded(data, options, now))
                return DeathVoteOutcome.Decisive;
            if (await table.UpdateRowAsync(entry, etag, data.Version.Next(), cancellationToken).ConfigureAwait(false))
                return DeathVoteOutcome.Cast;
        }
    }

    /// <summary>The number of votes needed: the number in the options, or half of the silos that can vote if that is less.</summary>
    private static int VotesNeeded(MembershipTableData data, ClusterMembershipOptions options, DateTime now)
    {
        var allowedSilence = options.IAmAliveTablePublishTimeout * options.NumMissedTableIAmAliveLimit;
        var active = data.Members.Count(row => row.Item1.Status == SiloStatus.Active && Latest(row.Item1.IAmAliveTime, row.Item1.StartTime) + allowedSilence >= now);
        return Math.Min(options.NumVotesForDeathDeclaration, (active + 1) / 2);
    }

    private static DateTime Latest(DateTime one, DateTime other) => one > other ? one : other;
}

/// <summary>The outcome of a vote.</summary>
internal enum DeathVoteOutcome
{
    /// <summary>The silo is not active, or not in the table.</summary>
    NotNeeded,

    /// <summary>The vote is in the table. More votes are needed.</summary>
    Cast,

    /// <summary>This vote would be the deciding one. It was not written, because a silo with enough votes must be declared dead in the same change.</summary>
    Decisive,
}

/// <summary>A service that replaces <see cref="ClosedEndPoint.RefusesAsync"/>. The simulator registers one.</summary>
internal delegate Task<bool> EndPointProbe(EndPoint endPoint, TimeProvider time, CancellationToken cancellationToken);

/// <summary>Checks whether a process listens at an address.</summary>
internal static class ClosedEndPoint
{
    /// <summary>Windows repeats a refused connection, and reports the refusal only after 2 s.</summary>
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(4);

    /// <summary>True if the machine refuses the connection. False if it accepts, or does not answer.</summary>
    public static async Task<bool> RefusesAsync(EndPoint endPoint, TimeProvider time, CancellationToken cancellationToken)
    {
        using var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
        using var deadline = new Deadline(Limit, time, cancellationToken, CancellationToken.None);
        try
        {
            await socket.ConnectAsync(endPoint, deadline.Token).ConfigureAwait(false);
            return false;
        }
        catch (SocketException error)
        {
            return error.SocketErrorCode == SocketError.ConnectionRefused;
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            return false;
        }
    }
}
