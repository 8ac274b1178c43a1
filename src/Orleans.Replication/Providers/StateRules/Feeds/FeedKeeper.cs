using Microsoft.Extensions.Logging;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Jobs;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.StateRules.Indexes;
using Orleans.Replication.Raft;
using static Orleans.Replication.Providers.StateRules.Feeds.FeedTable;
using static Orleans.Replication.Providers.StateRules.Indexes.DerivedTable;

namespace Orleans.Replication.Providers.StateRules.Feeds;

/// <summary>
/// Creates, builds and erases the feeds of a group, and removes their old deletions. Every group has every feed, so the target of
/// a move has its entries when the states arrive.
/// </summary>
/// <param name="time">The clock of the <see cref="FeedTable"/>.</param>
internal sealed partial class FeedKeeper(
    DeclaredRules own, SiloRules silos, StatePlaces places, HiddenStates hidden, DerivedSteps steps, TimeProvider time,
    [SiloClock] TimeProvider siloTime, ILoggerFactory loggers) : IJobSource, IDeletedKeys
{
    private const int RowsInPage = 64;

    /// <summary>The time between two searches of the rows of a former store, while one of them waits for its grain.</summary>
    private static readonly TimeSpan RowPause = TimeSpan.FromSeconds(10);

    /// <summary>A purge waits this long, so that readers who follow the feed get the deletions, and need not start over.</summary>
    private static readonly TimeSpan PurgeDelay = TimeSpan.FromSeconds(2);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.StateRules);

    public string Name => "feeds";

    public TimeSpan Interval => own.JobInterval;

    public TimeSpan FirstDelay => TimeSpan.Zero;

    public IEnumerable<LeaderJob> FindDue(LedGroup led) => own.Feeds.Select(feed => feed.Feed.Name)
        .Concat(IndexHeader.AllIn(led.Group.GetReader(TableName)).Select(header => header.Name))
        .Select(name => new LeaderJob($"Feed '{name}'", run => RunAsync(run, name)));

    public async Task PurgeAsync(RaftGroup group, CancellationToken cancellationToken)
    {
        var table = group.GetReader(TableName);
        var through = LocalGroupClient.AppliedVersionOf(group).Number;
        var headers = IndexHeader.AllIn(table).FindAll(header => DeletionsIn(table, new(header), through).Any());
        if (headers.Count > 0)
            await Task.Delay(PurgeDelay, siloTime, cancellationToken).ConfigureAwait(false);
        foreach (var header in headers)
        {
            CommandResult result;
            do
                result = await group.ProposeAsync(Sweep(header, through), cancellationToken).ConfigureAwait(false);
            while (result is { Status: CommandStatus.Ok, Payload.IsEmpty: false });
        }

        if (IndexHeader.AllIn(table).Find(header => header.Phase == IndexPhase.Dropped) is { } dropped)
            throw new IOException($"Feed '{dropped.Name}' is being erased in group '{group.Name}', and may still have keys of grains.");
    }

    /// <remarks>Each step expects the version of the header. So the step of a former leader has no effect.</remarks>
    private async Task RunAsync(JobRun run, string name)
    {
        var declared = Array.Find(own.Feeds, feed => feed.Feed.Name == name);
        var diversion = declared is null ? null : await hidden.FindAsync(declared.State, "feed", run.Ended).ConfigureAwait(false);
        while (true)
        {
            switch (IndexHeader.Find(run.Group.GetReader(TableName), name))
            {
                case null when declared is not null:
                    var obstacle = diversion is { IsCertain: true } ? diversion.Reason : places.FindObstacle(declared.State.Source);
                    run.Report(obstacle);
                    if (obstacle is not null)
                        return;
                    var created = declared.Header;
                    await steps.RunAsync(run, () => ToCommand(TableName, created, StepKind.Create, created.Encode())).ConfigureAwait(false);
                    break;
                case { Phase: IndexPhase.Dropped } header:
                    LogDropped(name, run.Group.Name);
                    await steps.EraseAsync(run, TableName, header).ConfigureAwait(false);
                    break;
                case { } header when header.Id == declared?.Id ? diversion is { IsCertain: true } : silos.IsUndeclared(header.Id):
                    await steps.RunAsync(run, () => ToCommand(TableName, header, StepKind.Drop)).ConfigureAwait(false);
                    break;
                case { Phase: IndexPhase.Building } header when header.Id == declared?.Id:
                    await BuildAsync(run, header, declared).ConfigureAwait(false);
                    break;
                case { } header:
                    var isOther = declared is not null && header.Id != declared.Id;
                    run.Report(isOther ? "Other silos declare another feed with this name. Finish the rollout." : diversion?.Reason);
                    await SweepAsync(run, header).ConfigureAwait(false);
                    return;
                default:
                    return;
            }
        }
    }

    private async Task BuildAsync(JobRun run, IndexHeader header, DeclaredFeed declared)
    {
        // A row that arrives after this search drops the feed.
        var waiting = header.Next.IsEmpty ? await PlaceRowsAsync(run, declared.State).ConfigureAwait(false) : null;
        run.Report(waiting is null ? null : $"Reads fail. {UserText.Printable(waiting)}");
        if (waiting is not null)
        {
            await Task.Delay(RowPause, siloTime, run.Ended).ConfigureAwait(false);
            return;
        }

        // The header was read first, so each state that the page misses was written after the header was created, and has its entry.
        var page = steps.ReadPage(run.Group, header.Source, indexes: [], header.Next);
        var keys = page.Records.Select(record => record.Key);
        await steps.RunAsync(run, () => ToCommand(TableName, header, StepKind.Fill, page.Next, keys)).ConfigureAwait(false);
        if (IndexHeader.Find(run.Group.GetReader(TableName), header.Name) is { Phase: IndexPhase.Ready, Done: > 0 and var done })
            LogBuilt(header.Name, run.Group.Name, done);
    }

    /// <summary>Gives the rows of a former store to their states, as far as their owners are certain.</summary>
    /// <returns>A sentence about a row that still waits for its grain; null if none does.</returns>
    private static async Task<string?> PlaceRowsAsync(JobRun run, DeclaredState state)
    {
        if (state.Source.RowsPrefix is not { } prefix)
            return null;
        var table = state.Source.Layout.Table;
        string? waiting = null;
        var pages = run.PagesAsync(table, prefix, RecordRange.Prefix(prefix).End, RowsInPage, Describe);
        await foreach (var page in pages.ConfigureAwait(false))
        {
            var rows = page.Where(row => row.Value is not null).Select(row => row.Key).ToList();
            await Task.WhenAll(rows.Select(key => state.Access.PlaceAsync(key, run.Ended))).ConfigureAwait(false);
            foreach (var key in rows)
                waiting ??= run.Group.GetReader(table).TryGet(key, out var row) ? Describe(key, row) : null;
        }

        return waiting;

        string? Describe(byte[] key, StateRecord row) => state.Access.DescribeWaiting(key, row);
    }

    private async Task SweepAsync(JobRun run, IndexHeader header)
    {
        var keys = new FeedKeys(header);
        while (FindExpired() is > 0 and var through)
        {
            var result = await steps.RunAsync(run, () => Sweep(header, through)).ConfigureAwait(false);
            if (result.Status != CommandStatus.Ok)
                return;
        }

        // A wrong clock can date a deletion far in the future. That deletion must not hold back the later ones.
        long FindExpired()
        {
            if (silos.KeepOf(header.Id) is not { } keep)
                return 0;
            var now = time.GetUtcNow().UtcDateTime;
            return DeletionsIn(run.Group.GetReader(TableName), keys, LocalGroupClient.AppliedVersionOf(run.Group).Number).Take(MaxSwept)
                .TakeWhile(deletion => (now - FieldReader.Record(deletion.Value.Value).Time()).Duration() > keep)
                .Select(deletion => keys.IndexOf(deletion.Key.Span)).LastOrDefault();
        }
    }

    [LoggerMessage(Level = LogLevel.Information, Message = "Feed '{Feed}' is ready in group {Group}, after reading {Records} records.")]
    private partial void LogBuilt(string feed, string group, long records);

    [LoggerMessage(Level = LogLevel.Information, Message =
        "Feed '{Feed}' was dropped in group {Group}. It is erased, and built again if a silo declares it. Its readers then start over.")]
    private partial void LogDropped(string feed, string group);
}
