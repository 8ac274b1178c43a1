using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.StateRules.Expiry;
using Orleans.Replication.Providers.StateRules.Feeds;
using Orleans.Replication.Providers.StateRules.Indexes;
using Orleans.Replication.Providers.StateRules.Triggers;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Providers.StateRules;

/// <summary>
/// Describes the indexes, feeds and rules of expiry of the cluster, for the tool and the dashboard. It asks only the groups
/// with their states, so it sends no request if there are none.
/// </summary>
internal sealed class RuleSurvey(
    IReplicationHost host, DeclaredRules own, SiloRules silos, StatePlaces places, DataRoutes routes, VersionTimes versions,
    TriggerHolds holds, [SiloClock] TimeProvider time)
{
    /// <summary><c>status</c> and the dashboard must answer without a majority too.</summary>
    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(3);

    /// <summary>Returns the stored indexes, and those that this silo declares.</summary>
    public List<IndexHeader> IndexesOf(RaftGroup main) =>
    [
        .. IndexHeader.AllIn(main.GetReader(IndexTable.TableName))
            .Concat(own.Indexes.Select(
                one => new IndexHeader(one.Index.Name, one.State.Source, one.Index.Codec.Name, IndexPhase.Building)))
            .DistinctBy(index => index.Name),
    ];

    /// <summary>Returns the stored feeds, and those that this silo declares.</summary>
    public List<IndexHeader> FeedsOf(RaftGroup main) =>
        [.. IndexHeader.AllIn(main.GetReader(FeedTable.TableName)).Concat(own.Feeds.Select(feed => feed.Header)).DistinctBy(feed => feed.Name)];

    /// <summary>Returns the states of the stored rules, and of those that this silo declares.</summary>
    public List<StateSource> ExpiriesOf(RaftGroup main) =>
    [
        .. main.GetReader(ExpiryTable.TableName).Scan(default).Select(row => ExpiryTable.SourceOf(row.Key.Span))
            .Concat(own.Expiries.Select(rule => rule.State.Source)).DistinctBy(DeclaredExpiry.IdOf),
    ];

    public async Task<RulesReply> DescribeAsync(CancellationToken cancellationToken)
    {
        var main = host.GetGroup(ReplicationGroups.Default);
        var indexes = Task.WhenAll(IndexesOf(main).Select(index => DescribeAsync(main, index, cancellationToken)));
        var expiries = Task.WhenAll(ExpiriesOf(main).Select(source => DescribeAsync(main, source, cancellationToken)));
        var feeds = Task.WhenAll(FeedsOf(main).Select(feed => DescribeFeedAsync(main, feed, cancellationToken)));
        await Task.WhenAll(indexes, expiries, feeds).ConfigureAwait(false);
        return new()
        {
            Indexes = { await indexes.ConfigureAwait(false) },
            Expiries = { await expiries.ConfigureAwait(false) },
            Feeds = { await feeds.ConfigureAwait(false) },
        };
    }

    private async Task<FeedStatus> DescribeFeedAsync(RaftGroup main, IndexHeader feed, CancellationToken cancellationToken)
    {
        var (parts, failure) = await AskAsync(feed.Source, (group, stop) => FeedPart.ProbeAsync(group, feed, stop), cancellationToken)
            .ConfigureAwait(false);
        var gap = parts.Select(part => part.Gap).FirstOrDefault(one => one is not null);
        var obstacle = places.FindObstacle(feed.Source);
        return new()
        {
            Name = feed.Name,
            Provider = feed.Source.Provider,
            GrainType = feed.Source.GrainType.ToString(),
            StateName = feed.Source.StateName,
            KeepTicks = silos.KeepOf(feed.Id)?.Ticks ?? 0,
            Phase = obstacle is not null ? "waiting"
                : failure is not null ? "unknown"
                : parts.Count == 0 || parts.Exists(part => part.Phase is null) ? "waiting"
                : parts.Exists(part => part.Phase == IndexPhase.Dropped) ? "dropped"
                : gap is null ? "ready" : "building",
            Problem = obstacle ?? failure ?? gap ?? "",
        };
    }

    private async Task<IndexStatus> DescribeAsync(RaftGroup main, IndexHeader index, CancellationToken cancellationToken)
    {
        var status = new IndexStatus
        {
            Name = index.Name,
            Provider = index.Source.Provider,
            GrainType = index.Source.GrainType.ToString(),
            StateName = index.Source.StateName,
            KeyKind = index.Codec,
            Groups = places.GroupsOf(index.Source).Count,
            IsUnique = Array.Exists(own.Unique, one => one.Id == index.Id),
        };
        var count = StateTrigger.NameIn(index.Name) is null ? null : new DueCount(index, status.Groups, versions, time.GetUtcNow());
        var (parts, failure) = await AskAsync(
            index.Source, (group, stop) => count?.ReadAsync(group, stop) ?? IndexPart.ReadAsync(group, index, null, stop), cancellationToken)
            .ConfigureAwait(false);
        (status.ReadyGroups, status.Done) =
            (parts.Count(part => part.Header?.Phase == IndexPhase.Ready), parts.Sum(part => part.Header?.Done ?? 0));
        var gap = places.FindObstacle(index.Source) ?? parts.Select(part => part.Gap).FirstOrDefault(one => one is not null);
        var declared = Array.Find(own.Indexes, one => one.Id == index.Id);
        var awaited = declared is null ? null : silos.FindObstacle(declared);
        var pause = declared is null || count is null ? null : silos.FindPause(declared);
        (status.Phase, status.Problem) =
            failure is not null ? ("unknown", failure)
            : parts.Count == 0 || parts.Exists(part => part.Header is null) ? ("waiting", awaited ?? gap ?? "")
            : parts.Exists(part => part.Header!.Phase == IndexPhase.Dropped) ? ("dropped", awaited ?? gap ?? "")
            : (status.ReadyGroups < parts.Count ? "building" : gap is null ? "ready" : "partial", gap ?? pause ?? "");

        // A zero must prove that no state is due.
        status.Due = status.Phase == "ready" ? count?.Result : null;
        return status;
    }

    private async Task<ExpiryStatus> DescribeAsync(RaftGroup main, StateSource source, CancellationToken cancellationToken)
    {
        var decided = main.GetReader(ExpiryTable.TableName).TryGet(source.Key, out var record) ? ExpiryClock.Decode(record)
            : null;
        var rule = Array.Find(own.Expiries, one => one.Id == DeclaredExpiry.IdOf(source));
        var (clocks, failure) =
            await AskAsync(source, (group, stop) => ExpiryTable.FindAsync(group, source, stop), cancellationToken)
            .ConfigureAwait(false);
        var period = Math.Max(decided?.Period.Ticks ?? 0, rule is null ? 0 : silos.LongestOf(rule).Ticks);
        return new()
        {
            Provider = source.Provider,
            GrainType = source.GrainType.ToString(),
            StateName = source.StateName,
            PeriodTicks = period,
            ShorterTicks = decided?.Shorter.Ticks ?? 0,
            ShorterInTicks = decided is { Shorter.Ticks: > 0 } ? Math.Max(0, decided.ShorterIn.Ticks) : 0,
            Deleted = clocks.Sum(clock => clock?.Deleted ?? 0),
            Kept = clocks.Sum(clock => clock?.Kept ?? 0),
            Problem = (rule is null ? "This silo does not declare it." : silos.FindObstacle(rule))
                ?? places.FindObstacle(source) ?? failure ?? holds.Find(main, source).Gap ?? "",
        };
    }

    /// <returns>The answers of the groups with the states, and why some are missing.</returns>
    private async Task<(List<T> Answers, string? Failure)> AskAsync<T>(
        StateSource source, Func<IGroupClient, CancellationToken, Task<T>> ask, CancellationToken cancellationToken)
    {
        List<T> answers = [];
        using var limit = new CancellationTokenSource(MaxWait, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, cancellationToken);
        try
        {
            IReadOnlyList<IGroupClient> groups = [.. places.GroupsOf(source).Select(routes.ClientOf)];
            await groups.ForEachAsync(AddAsync, either.Token).ConfigureAwait(false);
            return (answers, null);
        }
        catch (ReplicationException error)
        {
            return (answers, error.Message);
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            return (answers, $"A group with the states has not answered within {MaxWait.TotalSeconds} s.");
        }

        async Task AddAsync(IGroupClient group, CancellationToken stop)
        {
            var answer = await ask(group, stop).ConfigureAwait(false);
            lock (answers)
                answers.Add(answer);
        }
    }
}
