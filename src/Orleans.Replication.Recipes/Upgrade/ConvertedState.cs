using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Providers.States;

namespace Orleans.Replication.Recipes;

/// <summary>
/// The data of a recipe that earlier releases store as one state. The first write converts it into the
/// dictionary with the same name. For one activation; not thread-safe.
/// </summary>
/// <remarks>
/// The state is frozen, copied in several transactions, and then replaced by a mark. Each transaction requires the version of the frozen
/// state. So any number of silos may convert at once, and the next write continues after a crash. Until the mark is written, reads use the
/// state, and only copies are written to the dictionary. An operator may load a whole state over the mark at any time, so each
/// use of the dictionary checks the mark.
/// <para>The transaction that adds the first item writes the mark, and the one that removes the last item deletes it. Its version
/// changes often, so a change checks it with an operation, which never conflicts.</para>
/// </remarks>
/// <param name="whole">The state.</param>
/// <param name="group">The group of the state.</param>
/// <param name="logger">Receives the reason why a state stays whole.</param>
internal sealed class ConvertedState<TState, TKey, TValue>(
    IReplicatedState<TState> whole, IReplicationGroup group, ILogger logger)
    where TState : class, IWholeState<TState, TKey, TValue>, new()
{
    private const int ItemsInTransaction = 256;

    private Task _converting = Task.CompletedTask;

    /// <summary>The version of the mark; 0 while this activation knows of none.</summary>
    private long _mark;

    /// <summary>
    /// True if the last read found no state. The dictionary may still have items that were loaded alone.
    /// </summary>
    private bool _isMissing;

    /// <summary>True if the group has refused the items. The next activation tries again.</summary>
    private bool _staysWhole;

    public ConvertedState(IReplicatedState<TState> whole, IServiceProvider services)
        : this(
            whole,
            services.GetRequiredService<IReplicationGroup>(),
            services.GetRequiredService<ILoggerFactory>().CreateLogger("Orleans.Replication.Recipes"))
    {
    }

    public IReplicatedDictionary<TKey, TValue> Items { get; } =
        group.GetDictionary(new DictionaryReference<TKey, TValue>(whole.Reference.Grain, whole.Reference.StateName, whole.Reference.Group));

    /// <summary>Reads the data in the form that it has.</summary>
    public async ValueTask<TResult> ReadAsync<TResult>(
        ReadConsistency consistency, Func<TState, TResult> ofState, Func<IReplicatedDictionary<TKey, TValue>, ValueTask<TResult>> ofItems)
    {
        if (_mark is var mark && (mark > 0 || _isMissing))
        {
            // The read has brought the replica up to date, so the check of the mark needs no request.
            var result = await ofItems(Items);
            if (await whole.ReadVersionedAsync(ReadConsistency.Stale) is var (_, current) && current == mark)
                return result;
        }

        var (state, version) = await whole.ReadVersionedAsync(consistency);
        _mark = state.Phase == ConversionPhase.Converted ? version : 0;
        _isMissing = version == 0;
        return _mark == 0 && !_isMissing ? ofState(state) : await ofItems(Items);
    }

    /// <summary>Makes a change in the form that the data has.</summary>
    public async ValueTask<TResult> ApplyAsync<TResult>(
        IReplicatedOperation<TState, TResult> onState, Func<MarkedItems, ValueTask<TResult>> onItems)
    {
        for (var isFrozen = false; ; isFrozen = true)
        {
            // The first attempt assumes that no whole state exists. That saves a read and a commit for each new
            // dictionary.
            var mayBeWhole = isFrozen || _staysWhole;
            if (_mark == 0 && isFrozen)
                await (_converting.IsCompleted ? _converting = ConvertAsync() : _converting);
            try
            {
                return _mark == 0 && mayBeWhole ? await whole.ApplyAsync(onState) : await onItems(new(this));
            }
            catch (OperationRejectedException error) when (error.ErrorType == typeof(StateIsFrozenException).FullName)
            {
                // Another silo converts the state.
            }
            catch (Exception error) when (
                error is MarkReplacedException
                    || (error as OperationRejectedException)?.ErrorType == typeof(MarkReplacedException).FullName)
            {
                _mark = 0;
            }
        }
    }

    /// <summary>Ends with a state that is converted, or whole again.</summary>
    private async Task ConvertAsync()
    {
        while (_mark == 0)
        {
            var (state, version) = await whole.ReadVersionedAsync(ReadConsistency.Linearizable);
            try
            {
                _mark = state.Phase == ConversionPhase.Converted ? version : await AdvanceAsync(state, version);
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

    /// <returns>The version of the mark; 0 if the state must be read again.</returns>
    private async Task<long> AdvanceAsync(TState state, long version)
    {
        if (state.Phase == ConversionPhase.Whole && state.ToItems().Any())
        {
            await group.TransactAsync(At(version).Clear(Items.Reference).Apply(whole.Reference, new Freeze<TState>()));
            return 0;
        }

        foreach (var items in state.ToItems().Chunk(ItemsInTransaction))
        {
            if (!await CopyAsync(items, version))
                return 0;
        }

        // If an import has stored an empty state, the former items must go too, so clear them.
        // If no state exists (version 0), keep the items: an import may have stored only them.
        var marking = state.Phase == ConversionPhase.Whole && version > 0 ? At(version).Clear(Items.Reference) : At(version);
        var marked = await group.TransactAsync(marking.Write(whole.Reference, new TState().In(ConversionPhase.Converted)));
        return marked.Committed ? marked.Version : 0;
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

    private async ValueTask<TResult> ApplyAndMarkAsync<TResult>(IDictionaryOperation<TKey, TValue, TResult> operation) =>
        (await group.TransactAsync(new GroupTransaction()
            .Apply(whole.Reference, new RequireMark<TState>())
            .Apply(Items.Reference, operation, out var step)
            .Apply(whole.Reference, new KeepMark<TState>()))).ResultOf(step);

    /// <summary>Changes the dictionary, on the condition that no whole state has replaced the mark.</summary>
    internal readonly struct MarkedItems(ConvertedState<TState, TKey, TValue> owner)
    {
        public ValueTask<TResult> ApplyAsync<TResult>(IDictionaryOperation<TKey, TValue, TResult> operation) =>
            owner.ApplyAndMarkAsync(operation);

        public ValueTask<bool> TryAddAsync(TKey key, TValue value) => owner.ApplyAndMarkAsync(new AddItem<TKey, TValue>(key, value));
    }
}

/// <summary>The numbers are stored.</summary>
[GenerateSerializer, Alias("Orleans.Replication.Recipes.ConversionPhase")]
internal enum ConversionPhase
{
    Whole = 0,
    Frozen = 1,
    Converted = 2,
}

internal interface IWholeState<out TSelf> : IDeletedWhenEmpty
{
    bool IDeletedWhenEmpty.MarksDictionary => true;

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

internal sealed class MarkReplacedException() : InvalidOperationException("The state was replaced. Nothing was written.");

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

/// <summary>The first step of a change of the dictionary. Rejects it if a whole state exists.</summary>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.RequireMark`1")]
[FreesSpace]
internal sealed record RequireMark<TState> : IReplicatedOperation<TState, bool>
    where TState : IWholeState<TState>
{
    public OperationResult<TState, bool> Apply(TState state, in OperationContext context) =>
        state.Phase == ConversionPhase.Converted || context.Scope is { StateExists: false }
            ? (state, true) : throw new MarkReplacedException();
}

/// <summary>
/// The last step of a change of the dictionary. The leader stores the mark only if the dictionary exists.
/// </summary>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.KeepMark`1")]
[FreesSpace]
internal sealed record KeepMark<TState> : IReplicatedOperation<TState, bool>
    where TState : IWholeState<TState>
{
    public OperationResult<TState, bool> Apply(TState state, in OperationContext context) =>
        (state.Phase == ConversionPhase.Converted ? state : state.In(ConversionPhase.Converted), true);
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.AddItem`2")]
internal sealed record AddItem<TKey, TValue>([property: Id(0)] TKey Key, [property: Id(1)] TValue Value)
    : IDictionaryOperation<TKey, TValue, bool>
{
    public bool Apply(IDictionaryItems<TKey, TValue> items, in OperationContext context)
    {
        if (items.ContainsKey(Key))
            return false;
        items.Set(Key, Value);
        return true;
    }
}
