using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Data;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage;

/// <summary>
/// Reads the states of grain storage for indexes and expiry, and knows which rows of a former store fit them.
/// </summary>
internal sealed class StoredStateAccess<TState>(
    StateSource source, Type grainClass, IServiceProvider services) : StateAccess
{
    private readonly StateMapping _mapping = StateMapping.Of(source.GrainType, grainClass, source.StateName);
    private readonly string _provider = DataNames.Split(source.Provider).Name;

    public override string? ExpiryObstacle =>
        TransactionFence.Guards(typeof(TState)) ? "It is transactional, so it may hold the decisions of other grains." : null;

    private IBuildGate? Gate => field ??= services.GetService<IBuildGate>();

    private StateMigrations Moves => field ??= StateMigrations.Of(services, _provider);

    public override bool TryRead(ReadOnlySpan<byte> key, in StateRecord record, out object? state)
    {
        state = null;
        if (GrainRecord.Decode(record.Value) is not { Kind: GrainRecordKind.State, State: var bytes })
            return true;
        if (Gate?.MayDecode(source.GrainType) == false)
            return false;
        var reading = Moves.Values.ReadAtOnceAsync<TState>(bytes, (source.GrainOf(key), source.StateName));
        if (!reading.IsCompleted)
        {
            reading.AsTask().Ignore();
            return false;
        }

        state = reading.Result;
        return true;
    }

    public override string? DescribeWaiting(ReadOnlySpan<byte> key, in StateRecord row)
    {
        var (id, format) = MigratedRows.ReadKey(key);
        if (format is not (OldKeys.Redis or OldKeys.RedisByGrain or OldKeys.AdoNet)
            || MigratedRow.Decode(id.Key.AsSpan().ToArray(), row) is not { Payload: not null } found)
            return null;
        var fits = found.Owner is { } owner
            ? found.Expected is not null && owner.Grain.Type == source.GrainType && owner.Name == source.StateName
            : OldKeys.Fit(format, found.Key, _mapping) is not null && MayRead(found.Payload);
        return fits ? $"The row {id.Key} of a former store still waits for its grain. If that lasts, call the grain." : null;
    }

    public override async Task PlaceAsync(byte[] key, CancellationToken cancellationToken)
    {
        var oldKey = MigratedRows.ReadKey(key).Grain.Key.AsSpan().ToArray();
        if (await Moves.Rows.FindAsync(oldKey, cancellationToken).ConfigureAwait(false) is not { } row)
            return;
        if (row.Expected is not null)
            await Moves.Rows.HandOverAsync([row], cancellationToken).ConfigureAwait(false);
        else if (row.IsWaiting && await Moves.Owners.FindAsync(row, TypeOf, cancellationToken).ConfigureAwait(false) is { } owner)
            await Moves.Owners.PlaceAsync(owner.State, TypeOf, cancellationToken).ConfigureAwait(false);

        Type? TypeOf(StateId state) =>
            state.Grain.Type == source.GrainType && state.Name == source.StateName ? typeof(TState) : null;
    }

    /// <summary>False if a row is certainly not one of these states. Never waits, because the leader calls it.</summary>
    private bool MayRead(byte[] payload)
    {
        try
        {
            var reading = Moves.Values.ReadAtOnceAsync<TState>(payload).AsTask();
            reading.Ignore();
            return !reading.IsFaulted || reading.Exception.InnerException is ReplicationUnavailableException;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return error is ReplicationUnavailableException;
        }
    }
}
