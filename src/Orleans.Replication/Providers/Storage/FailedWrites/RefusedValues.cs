using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Providers.Storage.FailedWrites;

/// <summary>Finds out whether a state still has a value that was refused for good. Its grain may have put the former one back.</summary>
internal sealed class RefusedValues(StateRecords records, IEnumerable<StateIndex> indexes, IOptions<RaftReplicationOptions> options)
{
    /// <summary>True if the value itself has caused the error of a write, so that a retry gets the same error.</summary>
    /// <param name="record">Empty if the value could not be serialized, or not be read again.</param>
    public static bool HaveCaused(Exception error, ReadOnlyMemory<byte> record) =>
        error is ArgumentException or OperationRejectedException || (record.IsEmpty && error is not OperationCanceledException);

    /// <summary>Call it in a turn of the grain. Never fails.</summary>
    /// <param name="refused">The record of the refused write; empty if it has none.</param>
    public async Task<bool> RemainsAsync<T>(StateId state, IGrainState<T> value, ReadOnlyMemory<byte> refused, Exception error)
    {
        try
        {
            var (present, _) = await records.EncodeAsync(state, value, CancellationToken.None).ConfigureAwait(true);
            var bytes = GrainStorageTable.Key(records.Name, state.Grain, state.Name).Length + present.Length;
            if (present.Span.SequenceEqual(refused.Span) || bytes > options.Value.MaxCommandBytes)
                return true;

            // A selector that fails refuses the value too.
            var keys = IndexesOf<T>(state).ToDictionary(index => index, index => KeysOf(index, state, value.State));
            if (error is not DuplicateKeyException duplicate || keys.Keys.FirstOrDefault(one => one.Name == duplicate.Index) is not { } unique)
                return false;
            var former = new GrainState<T>();
            await records.LoadAsync(state, new(refused, version: 1), former, CancellationToken.None).ConfigureAwait(true);
            return keys[unique].IsSupersetOf(KeysOf(unique, state, former.State));
        }
        catch (Exception failure) when (failure is not OutOfMemoryException)
        {
            return true;
        }
    }

    private static HashSet<byte[]> KeysOf(StateIndex index, StateId state, object? value) =>
        new(value is null ? [] : index.KeysOf(value, state.Grain), ByteKeyComparer.Instance);

    private IEnumerable<StateIndex> IndexesOf<T>(StateId state) => indexes.Distinct().Where(
        index => index.StateType == typeof(T) && index.StateName == state.Name && index.GrainType == state.Grain.Type.ToString());
}
