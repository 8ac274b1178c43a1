using System.Buffers;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>Runs a load (<see cref="LoadTable"/>) on the leader.</summary>
internal static class RecordLoad
{
    /// <summary>Changes the records. The caller undoes the changes if the outcome is not accepted.</summary>
    /// <param name="records">The changes.</param>
    /// <param name="skipsConflicts">True to go on after a failed condition.</param>
    /// <param name="index">The index of the command.</param>
    /// <param name="state">The table to change.</param>
    /// <exception cref="InvalidOperationException">A record cannot be written.</exception>
    public static CommandOutcome Run(List<LoadedRecord> records, bool skipsConflicts, long index, TableTransaction state)
    {
        var conflicts = new ArrayBufferWriter<byte>();
        for (var i = 0; i < records.Count; i++)
        {
            var record = records[i];
            if (record.ExpectedVersion is { } expected && state.VersionOf(record.Key.Span) != expected)
                conflicts.WriteVarint((ulong)i);
            else
                Change(record, index, state);
        }

        return new(skipsConflicts || conflicts.WrittenCount == 0, conflicts.WrittenMemory);
    }

    private static void Change(in LoadedRecord record, long index, TableTransaction state)
    {
        if (record.Value is not { } value)
        {
            state.Delete(record.Key.Span);
            return;
        }

        // A later command would give the record a lower version, or the same one again.
        if (record.Version >= index)
            throw new InvalidOperationException($"A loaded record has version {record.Version}, but the group is only at {index}.");
        if (record.Appends)
        {
            if (!state.TryGet(record.Key.Span, out var start))
                throw new InvalidOperationException("A load continues a record that does not exist.");
            value = (byte[])[.. start.Value.Span, .. value.Span];
        }

        state.Put(record.Key.Span, value.Span, record.Version == 0 ? index : record.Version);
    }
}
