using Orleans.Replication.Data;
using Orleans.Replication.Jobs;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using static Orleans.Replication.Providers.StateRules.Indexes.DerivedTable;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>Proposes the steps of a <see cref="DerivedTable"/>, with pauses that leave the group to other writes.</summary>
internal sealed class DerivedSteps([SiloClock] TimeProvider time)
{
    /// <summary>The steps that run on this silo. Each pauses as long as all of them take, so many shards share the time.</summary>
    private int _running;

    public Task<CommandResult> RunAsync(JobRun run, Func<Command> create) =>
        RunAsync(run, () => run.Client.ProposeAsync(create(), run.Ended).AsTask());

    public async Task<T> RunAsync<T>(JobRun run, Func<Task<T>> step)
    {
        var running = Interlocked.Increment(ref _running);
        try
        {
            return await run.PaceAsync(step, running).ConfigureAwait(false);
        }
        finally
        {
            Interlocked.Decrement(ref _running);
        }
    }

    /// <summary>Reads the records for the next step of a build from the local replica.</summary>
    public IndexingPage ReadPage(RaftGroup group, StateSource source, DeclaredIndex[] indexes, ReadOnlyMemory<byte> from)
    {
        var reader = new StatePageReader(source, indexes, time) { MaxKeyBytes = group.Settings.MaxCommandBytes / 4, HasRows = true };
        return reader.Read(group.GetReader(source.Layout.Table), from);
    }

    /// <summary>Deletes all records of a dropped header, and then the header.</summary>
    public async Task EraseAsync(JobRun run, string table, IndexHeader header)
    {
        // Without the key of the last step, each one would have to pass all deleted records.
        ReadOnlyMemory<byte> from = default;
        do
            from = (await RunAsync(run, () => ToCommand(table, header, StepKind.Erase, from.Span)).ConfigureAwait(false)).Payload;
        while (!from.IsEmpty);
    }
}
