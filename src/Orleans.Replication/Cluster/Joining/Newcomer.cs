using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cluster.Joining;

/// <summary>
/// Keeps a silo that began with an empty disk unready until the votes and replicas of its predecessor are replaced. Otherwise
/// an orchestrator would destroy the next machine too early. Any silo that has been absent since the join may be that predecessor.
/// </summary>
/// <remarks>
/// The file <c>newcomer</c> continues the wait after a restart. It lists the silos that were seen since the join. It is deleted
/// when the wait is over, so a later failure never makes this silo unready.
/// </remarks>
internal sealed partial class Newcomer(
    ILocalReplicas host, ISiloTransport transport, ShardBalancer balancer, GroupIdentities identities, KnownSets sets,
    IOptions<RaftReplicationOptions> options, [SiloClock] TimeProvider time, ILoggerFactory loggers)
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    /// <summary>The time in which this silo connects to all that run.</summary>
    private static readonly TimeSpan TimeToConnect = TimeSpan.FromSeconds(15);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.JoinClient);
    private readonly TaskCompletionSource _begun = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly SortedSet<string> _seen = new(StringComparer.Ordinal);
    private readonly Dictionary<string, long> _leaderlessSince = [];
    private int _savedSilos;
    private volatile string[]? _waitsFor;

    /// <summary>Why this silo is not ready. Empty before the first check; null when the wait is over.</summary>
    public IReadOnlyList<string>? WaitsFor => _waitsFor;

    private string FilePath => Path.Combine(options.Value.DataDirectory, DataFolder.Newcomer);

    /// <summary>Describes a voter that a silo has to replace.</summary>
    public static string DescribeLostVoter(string group, string lost, RaftOptions options) =>
        $"Group '{group}' has lost voter {lost}, which has not connected since this silo started. If the leader cannot reach it "
        + $"either, it is replaced after {nameof(RaftOptions.DeadVoterGracePeriod)} ({options.DeadVoterGracePeriod}). If it is "
        + "running, check the network between it and this silo. Do not stop another voter meanwhile.";

    /// <summary>Reads or creates the file. Call this before the groups start.</summary>
    /// <param name="isAlone">True if this silo founds its cluster alone.</param>
    public void Open(bool isAlone)
    {
        if (options.Value.Standby || isAlone)
            return;
        if (!GroupFolder.HasData(options.Value.DataDirectory, ReplicationGroups.Default))
        {
            PrivateFile.CreateDataFolder(options.Value.DataDirectory);
            DurableFile.WriteText(FilePath, string.Empty);
        }

        if (!File.Exists(FilePath))
            return;
        _seen.UnionWith(File.ReadLines(FilePath));
        _savedSilos = _seen.Count;
        _waitsFor = [];
    }

    /// <summary>Makes the first check, so that a silo with nothing to wait for is ready when it has started.</summary>
    public async Task BeginAsync(CancellationToken cancellationToken)
    {
        await TryCheckAsync(cancellationToken).ConfigureAwait(false);
        _begun.TrySetResult();
    }

    /// <summary>Runs until the wait is over, or the token is cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        await _begun.Task.WaitAsync(cancellationToken).ConfigureAwait(false);
        while (_waitsFor is not null)
        {
            await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false);
            await TryCheckAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task TryCheckAsync(CancellationToken cancellationToken)
    {
        if (_waitsFor is null || host.Find(ReplicationGroups.Default) is not { IsServing: true, Started.Engine.Leader: not null } cluster)
            return;
        try
        {
            await cluster.ReadBarrierAsync(cancellationToken).ConfigureAwait(false);
            sets.Learn(CatalogTable.ReadLocal(cluster));
            var reply = await balancer.DescribeAsync(isPatient: true, cancellationToken).ConfigureAwait(false);
            var silos = cluster.GetStatus().Members.Select(member => member.Id).ToList();
            _seen.UnionWith(silos.Where(transport.IsConnected).Append(host.PeerId));
            var fit = silos.Except(reply.Leaving).Except(reply.Standbys).Count(_seen.Contains);
            string?[] reasons = [FindLostVoter(), Describe([.. reply.Shards.Where(shard => AwaitsRepair(shard, fit))])];
            if (reasons.Any(reason => reason is not null))
                _waitsFor = [.. reasons.OfType<string>()];
            await SaveAsync(isOver: reasons.All(reason => reason is null)).ConfigureAwait(false);
        }
        catch (Exception error) when (error is RaftException or IOException or UnauthorizedAccessException)
        {
            LogRetry(error);
        }
    }

    private async Task SaveAsync(bool isOver)
    {
        if (!isOver && _savedSilos == _seen.Count)
            return;
        _savedSilos = await Platform.Current.RunBlockingAsync(() =>
        {
            if (isOver)
            {
                HeldFiles.Delete(FilePath);
                DurableFile.SyncFolder(options.Value.DataDirectory);
                _waitsFor = null;
            }
            else
            {
                DurableFile.WriteText(FilePath, string.Join('\n', _seen));
            }

            return _seen.Count;
        }).ConfigureAwait(false);
    }

    /// <summary>This silo may vote already. But until the lost voter is gone, the even number survives one failure less.</summary>
    private string? FindLostVoter() => (
        from replica in options.Value.ReplaceDeadVoters ? host.Groups : []
        where !sets.IsShard(replica.Name)
        let voters = replica.GetStatus().Members.Where(member => member.Role == RaftMemberRole.Voter).ToList()
        where replica.Role == RaftRole.Learner || voters.Count % 2 == 0
        from voter in voters
        where !_seen.Contains(voter.Id)
        select DescribeLostVoter(replica.Name, voter.Id, options.Value)).FirstOrDefault();

    /// <summary>True if a shard counts on an absent silo, and the cluster will replace that replica by itself.</summary>
    /// <param name="shard">The shard.</param>
    /// <param name="fit">The number of silos that can have a replica.</param>
    private bool AwaitsRepair(ShardStatus shard, int fit)
    {
        if (shard.State == ShardStates.New)
            return false;
        var voters = VotersOf(shard);
        var absent = voters.FindAll(voter => !HasReplica(voter, shard));
        var present = voters.Count - absent.Count;
        if (shard.Leader.Length > 0)
            _leaderlessSince.Remove(shard.Name);
        else if (!MayElect(shard, hasMajority: present > voters.Count / 2))
            return false;

        // Without a silo for the replica, the shard needs a further new one. An orchestrator may start that only after this one.
        return absent.Count > 0 && (present < fit || absent.Except(shard.Silos).Any());
    }

    /// <summary>False once a shard without a leader counts as beyond repair.</summary>
    private bool MayElect(ShardStatus shard, bool hasMajority) => _leaderlessSince.TryAdd(shard.Name, time.GetTimestamp())
        || time.GetElapsedTime(_leaderlessSince[shard.Name]) < TimeToConnect + (hasMajority ? options.Value.DeadVoterGracePeriod : default);

    /// <summary>A silo that has kept its key is its own predecessor.</summary>
    private bool HasReplica(string silo, ShardStatus shard) =>
        silo == host.PeerId ? host.Find(shard.Name) is { IsServing: true } : _seen.Contains(silo);

    private List<string> VotersOf(ShardStatus shard) => shard.Leader.Length > 0
        ? [.. shard.Members.Where(member => member.Role == nameof(RaftMemberRole.Voter)).Select(member => member.PeerId)]
        : identities.Find(shard.Name) is { Voters: [_, ..] recorded } ? [.. recorded] : [.. shard.Silos];

    private string? Describe(List<ShardStatus> shards)
    {
        var lost = string.Join(", ", shards.SelectMany(VotersOf).Except(_seen));
        var names = NameList.Of(shards.Select(shard => shard.Name));
        return shards.Count == 0 ? null
            : lost.Length == 0 ? $"This silo is still receiving its replicas of the shards {names}. Do not stop another silo meanwhile."
            : $"The shards {names} lack their replica on {lost}, which has been absent since this silo joined. It is replaced after "
                + $"{nameof(RaftOptions.DeadVoterGracePeriod)} ({options.Value.DeadVoterGracePeriod}), or at once after "
                + "'orleans-replication members remove'. Do not stop another silo meanwhile.";
    }

    [LoggerMessage(Level = LogLevel.Debug, Message = "Could not check whether the replicas of lost silos are replaced. Trying again.")]
    private partial void LogRetry(Exception exception);
}
