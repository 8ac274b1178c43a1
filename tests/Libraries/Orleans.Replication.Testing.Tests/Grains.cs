namespace Orleans.Replication.Testing.Tests;

public interface ITallyGrain : IGrainWithStringKey
{
    ValueTask<long> Add(long amount);

    ValueTask<long> Read(ReadConsistency consistency = ReadConsistency.Linearizable);
}

[Replicated]
public sealed class TallyGrain([ReplicatedState("tally")] IReplicatedState<Tally> tally) : Grain, ITallyGrain
{
    public ValueTask<long> Add(long amount) => tally.ApplyAsync(new Add(amount));

    public ValueTask<long> Read(ReadConsistency consistency) => tally.ReadAsync(state => state.Total, consistency);
}

public interface INoteGrain : IGrainWithIntegerKey
{
    Task Write(string text);

    Task<string> Read();
}

public sealed class NoteGrain([PersistentState("note")] IPersistentState<Tally> note) : Grain, INoteGrain
{
    public Task Write(string text)
    {
        note.State = new() { Text = text };
        return note.WriteStateAsync();
    }

    public Task<string> Read() => Task.FromResult(note.State.Text);
}

/// <summary>Mutable, so that tests can see whether a state is copied.</summary>
[GenerateSerializer, Alias("Tally")]
public sealed record Tally
{
    [Id(0)] public long Total { get; set; }

    [Id(1)] public string Text { get; set; } = "new";
}

/// <summary>Changes the object that it receives, and only then refuses a negative total.</summary>
[GenerateSerializer, Alias("Tally.Add")]
public sealed record Add([property: Id(0)] long Amount) : IReplicatedOperation<Tally, long>
{
    public OperationResult<Tally, long> Apply(Tally state, in OperationContext context) =>
        (state.Total += Amount) < 0 ? throw new InvalidOperationException("Not enough.") : (state, state.Total);
}

[GenerateSerializer, Alias("Tally.HasTenant")]
public sealed record HasTenant : IReplicatedOperation<Tally, bool>
{
    public OperationResult<Tally, bool> Apply(Tally state, in OperationContext context) => (state, Tenants.Current is not null);
}

internal static class Tenants
{
    public static object? Current => RequestContext.Get("tenant");
}

/// <summary>Adds text, and returns its context.</summary>
[GenerateSerializer, Alias("Tally.Append")]
public sealed record Append([property: Id(0)] int Letters) : IReplicatedOperation<Tally, (long, DateTimeOffset, GrainId)>
{
    public OperationResult<Tally, (long, DateTimeOffset, GrainId)> Apply(Tally state, in OperationContext context) =>
        (state with { Text = state.Text + new string('x', Letters) }, (context.Index, context.Timestamp, context.GrainId));
}

public sealed record WithoutSerializer : IReplicatedOperation<Tally, int>
{
    public OperationResult<Tally, int> Apply(Tally state, in OperationContext context) => (state, 0);
}

[GenerateSerializer, Alias("Tally.Ambiguous")]
public sealed record Ambiguous : IReplicatedOperation<Tally, int>, IReplicatedOperation<Tally, string>
{
    OperationResult<Tally, int> IReplicatedOperation<Tally, int>.Apply(Tally state, in OperationContext context) => (state, 0);

    OperationResult<Tally, string> IReplicatedOperation<Tally, string>.Apply(Tally state, in OperationContext context) => (state, "");
}
