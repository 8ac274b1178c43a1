using Orleans.Runtime;

namespace Orleans.Replication;

/// <summary>Describes a call that stored states ask for. Create a <see cref="StateTrigger{TState, TGrain}"/>.</summary>
public abstract class StateTrigger
{
    /// <summary>Starts the name of a trigger's index. No other index can have a colon in its name.</summary>
    internal const string IndexPrefix = "trigger:";

    /// <summary>The due time of a state that meets a condition without a time.</summary>
    internal static readonly DateTimeOffset AtOnce = DateTimeOffset.MinValue;

    private protected StateTrigger(string name) => Name = name;

    /// <summary>The name of the trigger, unique in the cluster. A changed condition needs a new name.</summary>
    public string Name { get; }

    /// <summary>
    /// The most calls that one silo makes at once, from 1 to 1,000. A call counts until its method ends, so grains that
    /// hang delay the other states of this trigger. Repeated calls get at most half of this number. Default: 32.
    /// </summary>
    public int MaxCalls
    {
        get;
        init
        {
            ArgumentOutOfRangeException.ThrowIfLessThan(value, 1, nameof(MaxCalls));
            ArgumentOutOfRangeException.ThrowIfGreaterThan(value, 1000, nameof(MaxCalls));
            field = value;
        }
    } = 32;

    internal abstract StateIndex Index { get; }

    internal abstract Type GrainInterface { get; }

    /// <summary>Returns the name of the trigger that an index belongs to; null for any other index.</summary>
    internal static string? NameIn(string index) =>
        index.StartsWith(IndexPrefix, StringComparison.Ordinal) ? index[IndexPrefix.Length..] : null;

    internal abstract Task CallAsync(IGrainFactory grains, GrainId grain);
}

/// <summary>
/// Calls a grain until its stored state no longer meets a condition. That converts all states, sends the messages of an
/// outbox, or keeps a deadline. Declare the trigger with <c>AddStateTrigger</c> on each silo.
/// </summary>
/// <remarks>
/// A call can be repeated, and it can come after the condition has ended. So the method checks its state, and writes
/// it. A call is skipped if its state has been deleted when the grain's turn comes. A reentrant grain must check that itself,
/// with <c>RecordExists</c>. The condition runs on the leader, like the selector of a <see cref="StateIndex{TState, TKey}"/>:
/// it must be quick, and must depend on the state alone. If it throws, the write is refused.
/// </remarks>
/// <typeparam name="TState">The type of the state, as the grain declares it.</typeparam>
/// <typeparam name="TGrain">The grain interface that has the method.</typeparam>
public sealed class StateTrigger<TState, TGrain> : StateTrigger
    where TGrain : IAddressable
{
    private readonly Func<TGrain, Task> _call;

    /// <summary>Describes a call that is due while a condition holds.</summary>
    /// <param name="name">The name of the trigger: up to 64 ASCII letters, digits, '-', '_' and '.'.</param>
    /// <param name="grainType">The grain type, as in a grain id: <c>user</c> for the class <c>UserGrain</c>.</param>
    /// <param name="stateName">The name of a state in Raft grain storage, or of a replicated state.</param>
    /// <param name="when">True while the state needs a call. It must not read a clock.</param>
    /// <param name="call">Calls the grain.</param>
    public StateTrigger(string name, string grainType, string stateName, Func<TState, bool> when, Func<TGrain, Task> call)
        : this(name, grainType, stateName, due: state => when(state) ? AtOnce : null, call) =>
        Waiting.Selector = when ?? throw new ArgumentNullException(nameof(when));

    /// <summary>Describes a call that is due from a time on. As in an index key, a time without a kind counts as UTC.</summary>
    /// <param name="name">The name of the trigger: up to 64 ASCII letters, digits, '-', '_' and '.'.</param>
    /// <param name="grainType">The grain type, as in a grain id: <c>user</c> for the class <c>UserGrain</c>.</param>
    /// <param name="stateName">The name of a state in Raft grain storage, or of a replicated state.</param>
    /// <param name="due">Returns a time that the state has stored; null for no call. It must not read a clock.</param>
    /// <param name="call">Calls the grain.</param>
    public StateTrigger(string name, string grainType, string stateName, Func<TState, DateTime?> due, Func<TGrain, Task> call)
        : this(name, grainType, stateName, due: state => WithOffset(due(state)), call) =>
        Waiting.Selector = due ?? throw new ArgumentNullException(nameof(due));

    /// <summary>Describes a call that is due from a time on.</summary>
    /// <param name="name">The name of the trigger: up to 64 ASCII letters, digits, '-', '_' and '.'.</param>
    /// <param name="grainType">The grain type, as in a grain id: <c>user</c> for the class <c>UserGrain</c>.</param>
    /// <param name="stateName">The name of a state in Raft grain storage, or of a replicated state.</param>
    /// <param name="due">Returns a time that the state has stored; null for no call. It must not read a clock.</param>
    /// <param name="call">Calls the grain.</param>
    public StateTrigger(
        string name, string grainType, string stateName, Func<TState, DateTimeOffset?> due, Func<TGrain, Task> call)
        : base(name)
    {
        ArgumentNullException.ThrowIfNull(due);
        ArgumentNullException.ThrowIfNull(call);
        _call = call;
        Waiting = new(name, grainType, stateName, keys: state => due(state) is { } time ? [time] : [])
        {
            Name = IndexPrefix + name,
            Selector = due,
        };
    }

    /// <summary>
    /// The index of the states that wait for a call, by their due time. Query it with <see cref="IStateIndexes"/>: an answer
    /// without hits proves that no state waits.
    /// </summary>
    public StateIndex<TState, DateTimeOffset> Waiting { get; }

    internal override StateIndex Index => Waiting;

    internal override Type GrainInterface => typeof(TGrain);

    internal override Task CallAsync(IGrainFactory grains, GrainId grain) => _call(grains.GetGrain<TGrain>(grain));

    /// <remarks>The implicit conversion would take a time without a kind for a local time of the leader.</remarks>
    private static DateTimeOffset? WithOffset(DateTime? time) =>
        time is { } value ? new DateTimeOffset(KeyCodec.UtcOf(value).Ticks, TimeSpan.Zero) : null;
}
