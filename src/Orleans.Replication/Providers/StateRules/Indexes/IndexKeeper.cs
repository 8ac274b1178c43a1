using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;
using static Orleans.Replication.Providers.StateRules.Indexes.IndexTable;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>
/// Creates, builds and erases the indexes of the groups that this silo leads, and tries skipped states again. Every group
/// has every index, so the target of a move indexes the states as they arrive.
/// </summary>
internal sealed partial class IndexKeeper(
    DeclaredRules own, SiloRules silos, StatePlaces places, [SiloClock] TimeProvider time,
    ILoggerFactory loggers) : IRuleKeeper
{
    /// <summary>
    /// The size of the states in one step. All writes of the group wait while the leader deserializes them.
    /// </summary>
    private const int StepBytes = 512 << 10;

    private const int StepRecords = 1024;

    /// <summary>A step passes at most this many records of other states.</summary>
    private const int MaxPassed = 4096;

    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(2);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.StateRules);

    /// <summary>
    /// The steps that run on this silo. Each pauses as long as all of them take, so many shards share the time.
    /// </summary>
    private int _steps;

    public IEnumerable<RuleJob> JobsOf(RaftGroup group) =>
        own.Indexes.Select(index => index.Index.Name).Concat(
            IndexHeader.AllIn(group.GetReader(TableName)).Select(header => header.Name))
            .Select(name => new RuleJob($"Index '{name}'", (report, stop) => RunAsync(group, name, report, stop)));

    private static IndexHeader? FindHeader(RaftGroup group, string name) =>
        new IndexKeys(name).Header is var key && group.GetReader(TableName).TryGet(key, out var record)
            ? IndexHeader.Decode(key, record.Value, record.Version)
            : null;

    /// <summary>
    /// Returns the next step of a build. The header was read first, so each state that the scan misses was written
    /// after the index was created, and has its entries.
    /// </summary>
    private static Command NextFill(RaftGroup group, IndexHeader header)
    {
        var (source, table) = (header.Source, group.GetReader(header.Source.Layout.Table));
        var rows = new[] { source.Prefix, source.RowsPrefix }.OfType<byte[]>().Order(ByteKeyComparer.Instance)
            .Select(prefix => RecordRange.Prefix(prefix))
            .SelectMany(range => table.ScanRange(
                header.Next.Span.SequenceCompareTo(range.First.Span) > 0 ? header.Next : range.First, range.End));
        var (keys, bytes, keyBytes, passed) = (new List<byte[]>(), 0L, 0, 0);
        foreach (var (key, record) in rows)
        {
            if (bytes >= StepBytes || keys.Count == StepRecords || passed == MaxPassed
                || keyBytes >= group.Settings.MaxCommandBytes / 4)
                return ToCommand(header, StepKind.Fill, key.Span, keys);
            passed++;
            if (!source.IsState(key.Span) && !source.IsRow(key.Span))
                continue;
            keys.Add(key.ToArray());
            (bytes, keyBytes) = (bytes + record.Value.Length, keyBytes + key.Length);
        }

        return ToCommand(header, StepKind.Fill, default, keys);
    }

    /// <summary>Returns the keys of some skipped records, from a key on, with the reasons.</summary>
    private static List<(byte[] Key, string Problem)> ReadSkipped(RaftGroup group, IndexHeader header, byte[] from) =>
    [
        .. group.GetReader(TableName).ScanRange(header.Keys.Skipped(from), RecordRange.Prefix(header.Keys.Records).End)
            .Take(Math.Clamp(group.Settings.MaxCommandBytes >> 12, 1, 64))
            .Select(row => (row.Key[header.Keys.PrefixBytes..].ToArray(), FieldReader.Record(row.Value.Value).Text())),
    ];

    /// <remarks>Each step expects the version of the header. So the step of a former leader has no effect.</remarks>
    private async Task RunAsync(RaftGroup group, string name, Action<string?> report, CancellationToken cancellationToken)
    {
        var declared = Array.Find(own.Indexes, index => index.Index.Name == name);
        while (group.Role == RaftRole.Leader)
        {
            switch (FindHeader(group, name))
            {
                case null when declared is not null:
                    var obstacle = silos.FindObstacle(group, declared) ?? places.FindObstacle(declared.State.Source);
                    report(obstacle);
                    var created = new IndexHeader(name, declared.State.Source, declared.Index.Codec.Name, IndexPhase.Building);
                    if (obstacle is not null)
                        return;
                    await StepAsync(group, () => ToCommand(created, StepKind.Create, created.Encode()), cancellationToken)
                        .ConfigureAwait(false);
                    break;
                case { Phase: IndexPhase.Dropped } header:
                    await EraseAsync(group, header, cancellationToken).ConfigureAwait(false);
                    break;
                case { } header when header.Id != declared?.Id:
                    report(declared is null ? null : "Other silos declare another index with this name. Finish the rollout.");
                    if (!silos.IsUndeclared(header.Id))
                        return;
                    await StepAsync(group, () => ToCommand(header, StepKind.Drop), cancellationToken).ConfigureAwait(false);
                    break;
                case { Phase: IndexPhase.Building } header:
                    await StepAsync(group, () => NextFill(group, header), cancellationToken).ConfigureAwait(false);
                    report(null);
                    if (FindHeader(group, name) is { Phase: IndexPhase.Ready, Done: > 0 and var done })
                        LogBuilt(name, group.Name, done);
                    break;
                case { } header:
                    await RetryAsync(group, header, declared!, report, cancellationToken).ConfigureAwait(false);
                    return;
                default:
                    return;
            }
        }
    }

    private async Task EraseAsync(RaftGroup group, IndexHeader header, CancellationToken cancellationToken)
    {
        LogDropped(header.Name, group.Name);

        // Without the key of the last step, each one would have to pass all deleted records.
        ReadOnlyMemory<byte> from = default;
        do
            from = (await StepAsync(group, () => ToCommand(header, StepKind.Erase, from.Span), cancellationToken)
                .ConfigureAwait(false)).Payload;
        while (!from.IsEmpty && group.Role == RaftRole.Leader);
    }

    /// <summary>Goes through the skipped records once. Only those that can be indexed now cause a write.</summary>
    private async Task RetryAsync(
        RaftGroup group, IndexHeader header, DeclaredIndex declared, Action<string?> report,
        CancellationToken cancellationToken)
    {
        // Behind a closed gate, a large state arrives in parts.
        var sample = header.Source.Sample;
        var serves = FenceTable.Of(group)?.FindReason(sample.Table, sample.Key.Span) is null;
        for (byte[] from = []; serves && ReadSkipped(group, header, from) is [.., var last] page; from = [.. last.Key, 0])
        {
            if (group.Role != RaftRole.Leader || FindHeader(group, header.Name)?.Version != header.Version)
                return;
            var states = group.GetReader(sample.Table);
            var rows = page.Where(one => header.Source.IsRow(one.Key) && places.FindObstacle(header.Source) is null);
            await Task.WhenAll(rows.Select(row => declared.State.Access.PlaceAsync(row.Key, cancellationToken)))
                .ConfigureAwait(false);
            var repaired = page.Where(one => one.Problem == Selection.Deferred.Problem
                || SelectedRecord.In(states, one.Key).Select(declared).Problem is null).Select(one => one.Key).ToList();
            for (var done = 0; done < repaired.Count;)
            {
                var step = ToCommand(header, StepKind.Retry, default, repaired.Skip(done));
                if (await StepAsync(group, () => step, cancellationToken).ConfigureAwait(
                    false) is not { Status: CommandStatus.Ok } result)
                    return;
                done += (int)FieldReader.Record(result.Payload).Int64();
            }

            if (repaired.Count == page.Count)
                continue;
            report(Describe());
            await Task.Delay(repaired.Count > 0 ? TimeSpan.Zero : RetryPause, time, cancellationToken).ConfigureAwait(false);
        }

        report(serves ? Describe() : null);

        string? Describe() => ReadSkipped(group, header, []) is [var first, ..]
            ? $"Queries fail, because it has skipped a state. {first.Problem}" : null;
    }

    /// <summary>Runs a step, and then leaves the group to other writes for at least as long.</summary>
    private async Task<CommandResult> StepAsync(RaftGroup group, Func<Command> create, CancellationToken cancellationToken)
    {
        var (began, others) = (time.GetTimestamp(), Interlocked.Increment(ref _steps));
        try
        {
            var result = await new LocalGroupClient(group).ProposeAsync(create(), cancellationToken).ConfigureAwait(false);
            var pause = Math.Clamp(time.GetElapsedTime(began).Ticks * others, TimeSpan.TicksPerMillisecond, RetryPause.Ticks);
            await Task.Delay(new TimeSpan(pause), time, cancellationToken).ConfigureAwait(false);
            return result;
        }
        finally
        {
            Interlocked.Decrement(ref _steps);
        }
    }

    [LoggerMessage(Level = LogLevel.Information,
        Message = "Index '{Index}' is ready in group {Group}, after reading {Records} records.")]
    private partial void LogBuilt(string index, string group, long records);

    [LoggerMessage(Level = LogLevel.Information, Message =
        "Index '{Index}' was dropped in group {Group}. It is erased, and built again if all silos with replicas declare it.")]
    private partial void LogDropped(string index, string group);
}
