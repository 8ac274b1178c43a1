using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace Orleans.Replication.Recipes;

/// <summary>
/// The data of a recipe that earlier releases store as one state. The first write from cluster version 3 on converts it into the
/// dictionary with the same name. For one activation; not thread-safe.
/// </summary>
/// <remarks>
/// The state is frozen, copied in several transactions, and then replaced by a mark. Each transaction requires the version of the frozen
/// state. So any number of silos may convert at once, and the next write continues after a crash. Until the mark is written, reads use the
/// state, and only copies are written to the dictionary.
/// </remarks>
/// <param name="whole">The state.</param>
/// <param name="group">The group of the state.</param>
/// <param name="hasCollections">Returns true once this silo knows that the cluster has version 3.</param>
/// <param name="logger">Receives the reason why a state stays whole.</param>
internal sealed class ConvertedState<TState, TKey, TValue>(
    IReplicatedState<TState> whole, IReplicationGroup group, Func<bool> hasCollections, ILogger logger)
    where TState : class, IWholeState<TState, TKey, TValue>, new()
{
    private const int CollectionsVersion = 3;
    private const int ItemsInTransaction = 256;

    private Task _converting = Task.CompletedTask;
    private bool _isConverted;

    /// <summary>True if the group has refused the items. The next activation tries again.</summary>
    private bool _staysWhole;

    public ConvertedState(IReplicatedState<TState> whole, IServiceProvider services)
        : this(
            whole,
            services.GetRequiredService<IReplicationGroup>(),
            () => services.GetRequiredService<IReplicationHost>()
                .GetGroup(ReplicationGroups.Default).GetStatus().ClusterVersion >= CollectionsVersion,
            services.GetRequiredService<ILoggerFactory>().CreateLogger("Orleans.Replication.Recipes"))
    {
    }

    /// <summary>The dictionary. Read it only after <see cref="ReadWholeAsync"/> has returned null.</summary>
    public IReplicatedDictionary<TKey, TValue> Items { get; } =
        group.GetDictionary(new DictionaryReference<TKey, TValue>(whole.Reference.Grain, whole.Reference.StateName, whole.Reference.Group));

    /// <returns>Null if the data is in <see cref="Items"/>.</returns>
    public async ValueTask<TState?> ReadWholeAsync(ReadConsistency consistency)
    {
        var state = _isConverted ? null : await whole.ReadAsync(consistency);
        _isConverted |= state?.Phase == ConversionPhase.Converted;
        return _isConverted ? null : state;
    }

    /// <summary>Makes a change in the form that the data has.</summary>
    public async ValueTask<TResult> ApplyAsync<TResult>(
        IReplicatedOperation<TState, TResult> onState, Func<IReplicatedDictionary<TKey, TValue>, ValueTask<TResult>> onItems)
    {
        for (var isFrozen = false; ; isFrozen = true)
        {
            if (!_isConverted && (isFrozen || (!_staysWhole && hasCollections())))
                await (_converting.IsCompleted ? _converting = ConvertAsync() : _converting);
            if (_isConverted)
                return await onItems(Items);
            try
            {
                return await whole.ApplyAsync(onState);
            }
            catch (OperationRejectedException error) when (error.ErrorType == typeof(StateIsFrozenException).FullName)
            {
                // Another silo has learned of the version first.
            }
        }
    }

    /// <summary>Ends with a state that is converted, or whole again.</summary>
    private async Task ConvertAsync()
    {
        while (!_isConverted)
        {
            var (state, version) = await whole.ReadVersionedAsync(ReadConsistency.Linearizable);
            try
            {
                _isConverted = state.Phase == ConversionPhase.Converted || await AdvanceAsync(state, version);
            }
            catch (Exception error) when (error is ReplicationDiskFullException or OperationRejectedException or ArgumentException)
            {
                // The state must not stay frozen: a removal must work on a full disk, and an item may never fit into a command.
                if (state.Phase == ConversionPhase.Frozen)
                    await group.TransactAsync(At(version).Clear(Items.Reference).Apply(whole.Reference, new Thaw<TState>()));
                if (error is not ReplicationDiskFullException && !_staysWhole)
                {
                    _staysWhole = true;
                    logger.StaysWhole(whole.Reference.ToString(), error.Message);
                }

                return;
            }
        }
    }

    /// <returns>True if the state is converted; false if it must be read again.</returns>
    private async Task<bool> AdvanceAsync(TState state, long version)
    {
        if (state.Phase == ConversionPhase.Whole && state.ToItems().Any())
        {
            await group.TransactAsync(At(version).Clear(Items.Reference).Apply(whole.Reference, new Freeze<TState>()));
            return false;
        }

        foreach (var items in state.ToItems().Chunk(ItemsInTransaction))
        {
            if (!await CopyAsync(items, version))
                return false;
        }

        return (await group.TransactAsync(At(version).Write(whole.Reference, new TState().In(ConversionPhase.Converted)))).Committed;
    }

    /// <returns>False if the state has another version by now.</returns>
    private async Task<bool> CopyAsync(KeyValuePair<TKey, TValue>[] items, long version)
    {
        // Every silo copies in the same order. So if the last item is there, all are.
        if (await Items.ContainsKeyAsync(items[^1].Key, ReadConsistency.Linearizable))
            return true;
        try
        {
            var copy = items.Aggregate(At(version), (transaction, item) => transaction.Set(Items.Reference, item.Key, item.Value));
            return (await group.TransactAsync(copy)).Committed;
        }
        catch (Exception error) when (error is ArgumentException or OperationRejectedException && items.Length > 1)
        {
            // They may be too large for one command.
            return await CopyAsync(items[..(items.Length / 2)], version) && await CopyAsync(items[(items.Length / 2)..], version);
        }
    }

    private GroupTransaction At(long version) => new GroupTransaction().Require(whole.Reference, version);
}

/// <summary>The numbers are stored.</summary>
[GenerateSerializer, Alias("Orleans.Replication.Recipes.ConversionPhase")]
internal enum ConversionPhase
{
    Whole = 0,
    Frozen = 1,
    Converted = 2,
}

internal interface IWholeState<out TSelf>
{
    ConversionPhase Phase { get; }

    TSelf In(ConversionPhase phase);
}

internal interface IWholeState<out TSelf, TKey, TValue> : IWholeState<TSelf>
{
    /// <summary>The items of the dictionary, with different keys, and always in the same order.</summary>
    IEnumerable<KeyValuePair<TKey, TValue>> ToItems();
}

internal static partial class WholeStates
{
    /// <summary>Each operation on the state must call this first.</summary>
    public static TState RequireWhole<TState>(this TState state)
        where TState : IWholeState<TState> => state.Phase == ConversionPhase.Whole ? state : throw new StateIsFrozenException();

    [LoggerMessage(Level = LogLevel.Warning, Message = "The state {State} could not be converted into a dictionary, and stays whole: {Reason}")]
    public static partial void StaysWhole(this ILogger logger, string state, string reason);
}

internal sealed class StateIsFrozenException() : InvalidOperationException("The state is converted into a dictionary. Nothing was written.");

/// <summary>An operation, because the log then carries only the changed bytes of a large state.</summary>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.Freeze`1")]
internal sealed record Freeze<TState> : IReplicatedOperation<TState, bool>
    where TState : IWholeState<TState>
{
    public OperationResult<TState, bool> Apply(TState state, in OperationContext context) => (state.In(ConversionPhase.Frozen), true);
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.Thaw`1")]
[FreesSpace]
internal sealed record Thaw<TState> : IReplicatedOperation<TState, bool>
    where TState : IWholeState<TState>
{
    public OperationResult<TState, bool> Apply(TState state, in OperationContext context) => (state.In(ConversionPhase.Whole), true);
}
