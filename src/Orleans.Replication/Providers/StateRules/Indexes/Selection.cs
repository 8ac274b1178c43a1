using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>What an index has for one record: its keys, or the reason why the record is skipped.</summary>
/// <param name="Keys">Sorted, and without repetitions.</param>
/// <param name="Problem">
/// A sentence for operators. It has nothing of the state's value, because it reaches logs and alarms.
/// </param>
internal readonly record struct Selection(IReadOnlyList<byte[]> Keys, string? Problem = null)
{
    /// <summary>
    /// The limit for all entries of a state together. So they fit into a command, whatever its limit is.
    /// </summary>
    private const int MaxBytes = 8 << 10;

    /// <summary>For a state whose selector has not run yet.</summary>
    public static Selection Deferred { get; } = new([], "A large load has left it to be indexed in the background.");

    /// <summary>The problem, with the grain's key escaped.</summary>
    public string? Problem { get; } = Problem is null ? null : Model.UserText.Printable(Problem);

    /// <summary>Refuses a write with this state; null if the fault is not the writer's.</summary>
    public UnindexableStateException? Refusal { get; private init; }

    /// <summary>True if the state can be read in a moment, after the lookup of a renamed class or the silo's start.</summary>
    public bool IsPending { get; init; }

    /// <summary>Runs the selector of an index, and checks the limits.</summary>
    public static Selection Of(StateIndex index, object state, GrainId grain)
    {
        var (keys, bytes) = (new List<byte[]>(1), 0);
        string? excess = null;
        try
        {
            foreach (var key in index.KeysOf(state, grain))
            {
                var place = keys.BinarySearch(key, ByteKeyComparer.Instance);
                if (place >= 0)
                    continue;
                keys.Insert(~place, key);
                excess = key.Length > StateIndex.MaxKeyBytes
                    ? $"has a key of {key.Length} bytes, and the limit is {StateIndex.MaxKeyBytes}"
                    : keys.Count > StateIndex.MaxKeys ? $"has more than {StateIndex.MaxKeys} keys"
                    : (bytes += key.Length + grain.Key.AsSpan().Length) > MaxBytes
                        ? $"has keys of more than {MaxBytes} bytes, if each is counted with the grain's key"
                    : null;
                if (excess is not null)
                    return Refuse(excess, cause: null);
            }

            return new(keys);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return Refuse($"makes the selector fail with {error.GetType().Name}", error);
        }

        Selection Refuse(string reason, Exception? cause) => new([], $"The state of {grain} {reason}.")
        {
            Refusal = new(
                $"For index '{index.Name}', the state '{index.StateName}' of {grain} "
                + $"{reason}{(cause is null ? "." : $": {cause.Message}")}", cause),
        };
    }

    /// <summary>Reads the reverse record of a state. It has no keys if the state is skipped.</summary>
    public static List<byte[]> Decode(ReadOnlyMemory<byte> reverse)
    {
        List<byte[]> keys = [];
        for (var reader = FieldReader.Record(reverse); !reader.IsEnd;)
            keys.Add(reader.Span().ToArray());
        return keys;
    }

    public byte[] Encode()
    {
        var writer = FieldWriter.Record();
        foreach (var key in Keys)
            writer.Bytes(key);
        return writer.ToArray();
    }
}

/// <summary>Runs selectors on one record. It is deserialized once, however many indexes it has.</summary>
/// <param name="record">Version 0 if the record does not exist.</param>
internal sealed class SelectedRecord(ReadOnlyMemory<byte> key, StateRecord record)
{
    private (object? State, Selection Otherwise)? _read;

    public static SelectedRecord In(IStateReader table, ReadOnlyMemory<byte> key) =>
        new(key, table.TryGet(key.Span, out var record) ? record : default);

    public ReadOnlySpan<byte> Key => key.Span;

    public bool Exists => record.Version != 0;

    public Selection Select(DeclaredIndex index)
    {
        if (!Exists)
            return new([]);
        var (source, access) = (index.State.Source, index.State.Access);
        if (source.IsRow(Key))
            return new([], access.DescribeWaiting(Key, record));
        var grain = source.GrainOf(Key);
        var (state, otherwise) = _read ??= Read(access, grain);
        return state is null ? otherwise : index.Running.Run(index.Index, state, grain);
    }

    /// <remarks>
    /// An unreadable state refuses no write: it may come from a later build, whose silos can read it.
    /// </remarks>
    private (object? State, Selection Otherwise) Read(Data.StateAccess access, GrainId grain)
    {
        try
        {
            return access.TryRead(Key, record, out var state)
                ? (state, new([]))
                : (null, new([], $"The state of {grain} waits for the lookup of a renamed class, or for the start.") { IsPending = true });
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return (null, new([], $"The state of {grain} cannot be read ({error.GetType().Name})."));
        }
    }
}
