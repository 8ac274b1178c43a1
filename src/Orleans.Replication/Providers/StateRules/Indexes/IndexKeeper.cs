using System.Text;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Jobs;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using static Orleans.Replication.Providers.StateRules.Indexes.DerivedTable;
using static Orleans.Replication.Providers.StateRules.Indexes.IndexTable;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>
/// Creates, builds and erases the indexes of a group, and tries skipped states again. Every group has every index,
/// so the target of a move indexes the states as they arrive.
/// </summary>
internal sealed partial class IndexKeeper(
    DeclaredRules own, SiloRules silos, StatePlaces places, HiddenStates hidden, DerivedSteps steps, IndexBuilds builds,
    [SiloClock] TimeProvider time, ILoggerFactory loggers) : IJobSource
{
    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(2);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.StateRules);

    public string Name => "indexes";

    public TimeSpan Interval => own.JobInterval;

    public TimeSpan FirstDelay => TimeSpan.Zero;

    public IEnumerable<LeaderJob> FindDue(LedGroup led) =>
        own.Indexes.Select(index => index.Index.Name).Concat(
            IndexHeader.AllIn(led.Group.GetReader(TableName)).Select(header => header.Name))
            .Select(name => new LeaderJob(SubjectOf(name), run => RunAsync(run, name)));

    private static string SubjectOf(string index) =>
        StateTrigger.NameIn(index) is { } trigger ? $"The index of trigger '{trigger}'" : $"Index '{index}'";

    /// <summary>
    /// Returns a step that makes the queries of all processes fail: it skips a state without a grain. A leader that finds
    /// no reason for that removes the record again, as it does for each skipped state that does not exist.
    /// </summary>
    private static Command Block(IndexHeader header, string reason) =>
        ToCommand(header, StepKind.Retry, Encoding.UTF8.GetBytes(reason), [header.Source.Sample.Key.ToArray()]);

    private static bool IsBlocked(RaftGroup group, IndexHeader header) =>
        group.GetReader(TableName).TryGet(header.Keys.Skipped(header.Source.Sample.Key.Span), out _);

    /// <summary>Returns the reason why the first skipped record fails the queries; null if none is skipped.</summary>
    private static string? DescribeSkipped(RaftGroup group, IndexHeader header) => group.GetReader(TableName)
        .ScanRange(header.Keys.Skipped([]), RecordRange.Prefix(header.Keys.Records).End)
        .Select(row => $"Queries fail, because it has skipped a state. {FieldReader.Record(row.Value.Value).Text()}")
        .FirstOrDefault();

    /// <remarks>Each step expects the version of the header. So the step of a former leader has no effect.</remarks>
    private async Task RunAsync(JobRun run, string name)
    {
        var (group, declared) = (run.Group, Array.Find(own.Indexes, index => index.Index.Name == name));
        var diversion = declared is null ? null : await hidden.FindAsync(declared.State, "index", run.Ended).ConfigureAwait(false);
        while (true)
        {
            switch (IndexHeader.Find(group, name))
            {
                case null when declared is not null:
                    var obstacle = silos.FindObstacle(declared) ?? places.FindObstacle(declared.State.Source);
                    run.Report(obstacle);
                    var created = new IndexHeader(name, declared.State.Source, declared.Index.Codec.Name, IndexPhase.Building);
                    if (obstacle is not null)
                        return;
                    byte[][] selector = group.ClusterVersion >= SelectorCode.Since ? [declared.Selector.Encode()] : [];
                    await steps.RunAsync(run, () => ToCommand(created, StepKind.Create, created.Encode(), selector)).ConfigureAwait(false);
                    break;
                case { Phase: IndexPhase.Dropped } header:
                    LogDropped(name, group.Name);
                    await steps.EraseAsync(run, TableName, header).ConfigureAwait(false);
                    break;
                case { } header when header.Id != declared?.Id:
                    run.Report(declared is null ? null : "Other silos declare another index with this name. Finish the rollout.");
                    if (!silos.IsUndeclared(header.Id))
                        return;
                    await steps.RunAsync(run, () => ToCommand(header, StepKind.Drop)).ConfigureAwait(false);
                    break;
                case { } header when group.ClusterVersion >= SelectorCode.Since
                    && SelectorCode.Find(group.GetReader(TableName), header) != declared!.Selector:
                    await steps.RunAsync(run, () => ToCommand(header, StepKind.Adopt)).ConfigureAwait(false);
                    break;
                case { } header when diversion is { IsCertain: true } && !IsBlocked(group, header):
                    await steps.RunAsync(run, () => Block(header, diversion.Reason)).ConfigureAwait(false);
                    break;
                case { Phase: IndexPhase.Ready } when diversion is { IsCertain: true }:
                    run.Report($"Queries fail. {diversion.Reason}");
                    return;
                case { Phase: IndexPhase.Building }:
                    run.Report(null);
                    await builds.RunAsync(run, declared!).ConfigureAwait(false);
                    if (IndexHeader.Find(group, name) is { Phase: IndexPhase.Ready, Done: > 0 and var done })
                        LogBuilt(name, group.Name, done);
                    break;
                case { } header:
                    await RetryAsync(run, header, declared!, diversion?.Reason).ConfigureAwait(false);
                    return;
                default:
                    return;
            }
        }
    }

    /// <summary>Goes through the skipped records once. Only those that can be indexed now cause a write.</summary>
    /// <param name="doubt">For the alarm, if no record is skipped.</param>
    private async Task RetryAsync(JobRun run, IndexHeader header, DeclaredIndex declared, string? doubt)
    {
        // Behind a closed gate, a large state arrives in parts.
        var (group, sample) = (run.Group, header.Source.Sample);
        if (FenceTable.Of(group)?.FindReason(sample.Table, sample.Key.Span) is not null)
        {
            run.Report(null);
            return;
        }

        var pages = run.PagesAsync(
            TableName, header.Keys.Skipped([]), RecordRange.Prefix(header.Keys.Records).End,
            Math.Clamp(group.Settings.MaxCommandBytes >> 12, 1, 64), (_, record) => FieldReader.Record(record.Value).Text());
        await foreach (var skipped in pages.ConfigureAwait(false))
        {
            if (IndexHeader.Find(group, header.Name)?.Version != header.Version)
                return;
            var page = skipped.ConvertAll(row => (Key: row.Key[header.Keys.PrefixBytes..], Problem: row.Value));
            var states = group.GetReader(sample.Table);
            var rows = page.Where(one => header.Source.IsRow(one.Key) && places.FindObstacle(header.Source) is null);
            await Task.WhenAll(rows.Select(row => declared.State.Access.PlaceAsync(row.Key, run.Ended))).ConfigureAwait(false);
            var repaired = page.Where(one => !RepairMark.Is(one.Key, header.Source)).Where(one => one.Problem == Selection.Deferred.Problem
                || SelectedRecord.In(states, one.Key).Select(declared).Problem is null).Select(one => one.Key).ToList();
            for (var done = 0; done < repaired.Count;)
            {
                var step = ToCommand(header, StepKind.Retry, default, repaired.Skip(done));
                if (await steps.RunAsync(run, () => step).ConfigureAwait(false) is not { Status: CommandStatus.Ok } result)
                    return;
                done += (int)FieldReader.Record(result.Payload).Int64();
            }

            if (repaired.Count == page.Count)
                continue;
            run.Report(DescribeSkipped(group, header));
            await Task.Delay(repaired.Count > 0 ? TimeSpan.Zero : RetryPause, time, run.Ended).ConfigureAwait(false);
        }

        run.Report(DescribeSkipped(group, header) ?? doubt);
    }

    [LoggerMessage(Level = LogLevel.Information,
        Message = "Index '{Index}' is ready in group {Group}, after reading {Records} records.")]
    private partial void LogBuilt(string index, string group, long records);

    [LoggerMessage(Level = LogLevel.Information, Message =
        "Index '{Index}' was dropped in group {Group}. It is erased, and built again if all silos with replicas declare it.")]
    private partial void LogDropped(string index, string group);
}
