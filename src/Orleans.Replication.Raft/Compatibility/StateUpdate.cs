using System.ComponentModel;

namespace Orleans.Replication.Raft;

/// <summary>An item of a subscription. The <see cref="AgreedState{TState}"/> items convert to this type.</summary>
/// <param name="Agreed">The state and its revision.</param>
/// <param name="Missed">See <see cref="AgreedState{TState}.Missed"/>.</param>
/// <typeparam name="TState">The state.</typeparam>
[EditorBrowsable(EditorBrowsableState.Never)]
public readonly record struct StateUpdate<TState>(AgreedState<TState> Agreed, long Missed)
{
    /// <summary>The revision number.</summary>
    public long Revision => Agreed.Revision;

    /// <summary>The state.</summary>
    public TState State => Agreed.State;

    /// <summary>Converts an item of <see cref="StateConsensus{TState}.Subscribe"/>.</summary>
    public static implicit operator StateUpdate<TState>(AgreedState<TState> update) => new(update.Agreed, update.Missed);
}

/// <summary>
/// Gives <see cref="AgreedState{TState}"/> the members of <see cref="StateUpdate{TState}"/>. They are extensions, so
/// that serializers and <c>ToString</c> do not see them.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class StateUpdateExtensions
{
    extension<TState>(AgreedState<TState> update)
    {
        /// <summary>The item without <see cref="AgreedState{TState}.Missed"/>, as a commit returns it.</summary>
        [EditorBrowsable(EditorBrowsableState.Never)]
        public AgreedState<TState> Agreed => update with { Missed = 0 };

        /// <summary>Splits the item like a <see cref="StateUpdate{TState}"/>.</summary>
        [EditorBrowsable(EditorBrowsableState.Never)]
        public void Deconstruct(out AgreedState<TState> agreed, out long missed) =>
            (agreed, missed) = (update.Agreed, update.Missed);
    }
}
