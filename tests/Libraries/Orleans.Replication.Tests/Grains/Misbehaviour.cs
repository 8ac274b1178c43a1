using Orleans.Replication.Tests.Groups.States;

namespace Orleans.Replication.Tests.Grains;

/// <summary>Nests the state in so many more objects, and answers how many were added.</summary>
[GenerateSerializer, Immutable]
[Alias("Tests.Deepen")]
public sealed record Deepen([property: Id(0)] int Levels) : IReplicatedOperation<Nest, int>
{
    /// <inheritdoc/>
    public OperationResult<Nest, int> Apply(Nest state, in OperationContext context)
    {
        for (var i = 0; i < Levels; i++)
            state = new Nest { Next = state };
        return (state, Levels);
    }
}

/// <summary>Leaves the state as it is, and answers something deep. Its argument may be deep as well.</summary>
[GenerateSerializer, Immutable]
[Alias("Tests.AnswerDeep")]
public sealed record AnswerDeep([property: Id(0)] int Levels, [property: Id(1)] Nest? Argument = null) : IReplicatedOperation<Nest, Nest>
{
    /// <inheritdoc/>
    public OperationResult<Nest, Nest> Apply(Nest state, in OperationContext context) => (state, Nest.Of(Levels));
}

/// <summary>Does not end until the test does.</summary>
[GenerateSerializer, Immutable]
[Alias("Tests.RunForEver")]
public sealed record RunForEver : IReplicatedOperation<Basket, int>
{
    private static volatile bool _isOver;

    /// <summary>Ends all of them, so that other tests have the processor.</summary>
    public static void End() => _isOver = true;

    /// <inheritdoc/>
    public OperationResult<Basket, int> Apply(Basket state, in OperationContext context)
    {
        while (!_isOver)
            Thread.Yield();
        return (state with { Total = -1 }, 0);
    }
}

/// <summary>Throws what a silo throws that has no memory, or lacks an assembly.</summary>
[GenerateSerializer, Immutable]
[Alias("Tests.FailLikeASilo")]
public sealed record FailLikeASilo([property: Id(0)] string Kind) : IReplicatedOperation<Basket, int>
{
    /// <inheritdoc/>
    public OperationResult<Basket, int> Apply(Basket state, in OperationContext context) => throw (Kind switch
    {
        nameof(InsufficientMemoryException) => new InsufficientMemoryException(),
        nameof(FileNotFoundException) => new FileNotFoundException("Could not load file or assembly 'Pricing'."),
        _ => new TypeInitializationException("Pricing", new InvalidOperationException()),
    });
}

/// <summary>Puts an item into the bag that it was given, and returns the same bag.</summary>
[GenerateSerializer, Immutable]
[Alias("Tests.PutInPlace")]
public sealed record PutInPlace([property: Id(0)] string Item) : IReplicatedOperation<Bag, int>
{
    /// <inheritdoc/>
    public OperationResult<Bag, int> Apply(Bag state, in OperationContext context)
    {
        state.Items.Add(Item);
        return (state, state.Items.Count);
    }
}
