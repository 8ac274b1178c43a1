using Orleans.Runtime;

namespace Orleans.Configuration;

/// <summary>Options for a move of states from another store.</summary>
public sealed class StateMoveInOptions : MoveInOptions
{
    /// <summary>
    /// Accepts in advance that the old store has no state for this provider. That usually means a wrong database or service id,
    /// and every grain would start empty. Default: false.
    /// </summary>
    public bool AllowEmptyStore { get; set; }

    internal List<(Type Class, string StateName)> Mappings { get; } = [];

    /// <summary>
    /// Declares that a grain class has a state with this name. A row that fits this class, and no other, is stored as the state
    /// of its grain at once. Other rows wait until a grain reads them.
    /// </summary>
    /// <param name="stateName">The name in <see cref="PersistentStateAttribute"/>; "state" for <see cref="Grain{TGrainState}"/>.</param>
    /// <typeparam name="TGrain">The class of the grain, not its interface.</typeparam>
    /// <exception cref="ArgumentException">The type is not a grain class with a kind of key.</exception>
    public StateMoveInOptions MapState<TGrain>(string stateName)
        where TGrain : class, IGrain
    {
        ArgumentException.ThrowIfNullOrEmpty(stateName);
        Type[] keys =
        [
            typeof(IGrainWithStringKey), typeof(IGrainWithGuidKey), typeof(IGrainWithGuidCompoundKey), typeof(IGrainWithIntegerKey),
            typeof(IGrainWithIntegerCompoundKey),
        ];
        if (typeof(TGrain).IsAbstract || !keys.Any(typeof(TGrain).IsAssignableTo))
            throw new ArgumentException($"{typeof(TGrain)} is not a grain class with a kind of key. Name the class, not its interface.");
        Mappings.Add((typeof(TGrain), stateName));
        return this;
    }
}

/// <summary>Options for a move of states to another provider.</summary>
public sealed class StateMoveOutOptions : StoreMoveOptions
{
    /// <summary>
    /// The types of states that no grain class declares, by state name. Not needed with Orleans' JSON serializer, which stores the
    /// class of each state.
    /// </summary>
    public IDictionary<string, Type> StateTypes { get; } = new Dictionary<string, Type>();

    /// <summary>
    /// Whether the move is complete without the rows of an earlier move in whose grain is not certain. They cannot be written to
    /// the target. Default: false.
    /// </summary>
    public bool LeaveWaitingRows { get; set; }
}
