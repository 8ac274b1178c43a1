using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Transport;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Clustering.Membership;

/// <summary>
/// Votes against silos whose process has certainly exited, without waiting for missed probes. Orleans' own probes continue, and detect all other failures.
/// <para>
/// A process has certainly exited if a member of the group is disconnected, <em>and</em> the silo's endpoint refuses connections twice in a row. The number of refusing silos must not exceed the
/// number of disconnected members. Otherwise a refusal proves nothing: the silos may not listen at all, as in some tests, or a firewall may refuse the connections.
/// </para>
/// </summary>
/// <remarks>
/// Checks when a connection with a member is lost, and once before Orleans validates that all active silos are reachable. The second check is needed because a silo cannot join while a dead silo is
/// active in the table, and after a power failure no other silo may be there to vote. A silo without a replica has no connections with members, and does nothing.
/// </remarks>
internal sealed partial class LostProcesses : ILifecycleParticipant<ISiloLifecycle>, IDisposable
{
    /// <summary>The stage directly before Orleans validates the connections to all active silos.</summary>
    private const int BeforeConnectionsAreValidated = ServiceLifecycleStage.Active - 101;

    private const int MaxLooks = 12;

    /// <summary>Minimum number of checks after a lost connection, because the silo's endpoint may close a moment later.</summary>
    private const int LooksBehindLoss = 4;

    private static readonly TimeSpan BetweenLooks = TimeSpan.FromMilliseconds(250);

    private readonly IMembershipTable _table;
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

    public LostProcesses(
        IMembershipTable table,
        IClusterMembershipService membership,
        ILocalSiloDetails self,
        IOptions<ClusterMembershipOptions> options,
        IOptions<RaftClusteringOptions> clustering,
        TimeProvider time,
        LifecycleLoops loops,
        ILoggerFactory loggers,
        KnownSilos? silos = null,
        EndPointProbe? refuses = null)
    {
        _refuses = refuses ?? ClosedEndPoint.RefusesAsync;
        _loops = loops;
        (_table, _membership, _silos, _self, _time) = (table, membership, silos, self, time);
        _logger = loggers.CreateLogger(LogCategories.LostProcesses);
        _options = options.Value;
        _isOn = silos is not null && clustering.Value.VoteAgainstLostProcesses && _options.LivenessEnabled;
        _silos?.Lost += OnLost;
    }

    /// <inheritdoc/>
    public void Participate(ISiloLifecycle observer)
    {
        ArgumentNullException.ThrowIfNull(observer);
        if (!_isOn)
            return;
        observer.Subscribe(nameof(LostProcesses), BeforeConnectionsAreValidated, token => LookAsync(atLeast: 1, token));
        _loops.Subscribe(observer, nameof(LostProcesses), ServiceLifecycleStage.Active, RunAsync);
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _silos?.Lost -= OnLost;
        _lost.Dispose();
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
            await LookAsync(LooksBehindLoss, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Checks repeatedly while a process seems to have exited.</summary>
    /// <param name="atLeast">Minimum number of checks.</param>
    /// <param name="cancellationToken">Cancels the checks.</param>
    [SuppressMessage("Design", "CA1031", Justification = "Not needed for correctness: the probes of the runtime detect the same failure later.")]
    private async Task LookAsync(int atLeast, CancellationToken cancellationToken)
    {
        var refused = new HashSet<SiloAddress>();
        var voted = new HashSet<SiloAddress>();
        try
        {
            for (var look = 1; look <= MaxLooks && _silos!.Missing > 0; look++)
            {
                var silent = await FindRefusingAsync(cancellationToken).ConfigureAwait(false);
                if (silent.Count == 0 && look >= atLeast)
                    return;
                var isCertain = silent.Count <= _silos.Missing;
                foreach (var silo in silent.Where(silo => isCertain && refused.Contains(silo) && !voted.Contains(silo)))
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

    /// <summary>Finds the active silos whose endpoints refuse connections.</summary>
    private async Task<IReadOnlyList<SiloAddress>> FindRefusingAsync(CancellationToken cancellationToken)
    {
        var others = _membership.CurrentSnapshot.Members.Values
            .Where(member => member.Status == SiloStatus.Active && !member.SiloAddress.Endpoint.Equals(_self.SiloAddress.Endpoint))
            .Select(member => member.SiloAddress)
            .ToList();
        var refuses = await Task.WhenAll(others.Select(silo => RefusesAsync(silo, cancellationToken))).ConfigureAwait(false);
        return [.. others.Where((_, i) => refuses[i])];
    }

    /// <summary>True if the machine refuses connections at each known endpoint of the silo's process.</summary>
    private async Task<bool> RefusesAsync(SiloAddress silo, CancellationToken cancellationToken)
    {
        var probes = _silos!.EndPointsOf(silo.Endpoint).Select(endPoint => _refuses(endPoint, _time, cancellationToken));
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

    [LoggerMessage(Level = LogLevel.Warning, Message = "The process of silo {Silo} has exited: a member of the group is disconnected, and the silo's endpoint refuses connections. Vote against the silo: {Outcome}")]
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
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(1);

    /// <summary>True if the machine refuses the connection. False if it accepts, or does not answer.</summary>
    public static async Task<bool> RefusesAsync(EndPoint endPoint, TimeProvider time, CancellationToken cancellationToken)
    {
        using var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
        using var deadline = new CancellationTokenSource(Limit, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, cancellationToken);
        try
        {
            await socket.ConnectAsync(endPoint, either.Token).ConfigureAwait(false);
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
