using Orleans.Replication.Groups;
using Orleans.Replication.Jobs;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;
using static Orleans.Replication.Providers.StateRules.Indexes.DerivedTable;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>Proposes the steps of a <see cref="DerivedTable"/>, with pauses that leave the group to other writes.</summary>
internal sealed class DerivedSteps
{
    /// <summary>The size of the states in one step. All writes of the group wait while the leader reads them.</summary>
    private const int StepBytes = 512 << 10;

    private const int StepRecords = 1024;

    /// <summary>A step passes at most this many records of other states.</summary>
    private const int MaxPassed = 4096;

    /// <summary>The steps that run on this silo. Each pauses as long as all of them take, so many shards share the time.</summary>
    private int _running;

    public async Task<CommandResult> RunAsync(JobRun run, Func<Command> create)
    {
        var running = Interlocked.Increment(ref _running);
        try
        {
            return await run.PaceAsync(() => run.Client.ProposeAsync(create(), run.Ended).AsTask(), running).ConfigureAwait(false);
        }
        finally
        {
            Interlocked.Decrement(ref _running);
        }
    }

    /// <summary>
    /// Runs the next step of a build. The header was read first, so each state that the scan misses was written after the header
    /// was created, and has its entries.
    /// </summary>
    public Task FillAsync(JobRun run, string table, IndexHeader header) => RunAsync(run, () => NextFill(run.Group, table, header));

    /// <summary>Deletes all records of a dropped header, and then the header.</summary>
    public async Task EraseAsync(JobRun run, string table, IndexHeader header)
    {
        // Without the key of the last step, each one would have to pass all deleted records.
        ReadOnlyMemory<byte> from = default;
        do
            from = (await RunAsync(run, () => ToCommand(table, header, StepKind.Erase, from.Span)).ConfigureAwait(false)).Payload;
        while (!from.IsEmpty);
    }

    private static Command NextFill(RaftGroup group, string table, IndexHeader header)
    {
        var (source, states) = (header.Source, group.GetReader(header.Source.Layout.Table));
        var rows = new[] { source.Prefix, source.RowsPrefix }.OfType<byte[]>().Order(ByteKeyComparer.Instance)
            .Select(prefix => RecordRange.Prefix(prefix))
            .SelectMany(range => states.ScanRange(
                header.Next.Span.SequenceCompareTo(range.First.Span) > 0 ? header.Next : range.First, range.End));
        var (keys, bytes, keyBytes, passed) = (new List<byte[]>(), 0L, 0, 0);
        foreach (var (key, record) in rows)
        {
            if (bytes >= StepBytes || keys.Count == StepRecords || passed == MaxPassed || keyBytes >= group.Settings.MaxCommandBytes / 4)
                return ToCommand(table, header, StepKind.Fill, key.Span, keys);
            passed++;
            if (!source.IsState(key.Span) && !source.IsRow(key.Span))
                continue;
            keys.Add(key.ToArray());
            (bytes, keyBytes) = (bytes + record.Value.Length, keyBytes + key.Length);
        }

        return ToCommand(table, header, StepKind.Fill, default, keys);
    }
}
