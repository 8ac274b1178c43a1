namespace Orleans.Replication.Testing.Tests.Methods;

/// <summary><c>return default</c> erases no state, and a 0 or null that is returned on purpose is stored.</summary>
public sealed class DefaultResultTests
{
    [Fact]
    public async Task A_default_result_is_rejected()
    {
        await RequireRejectedAsync(100L, state => state.ApplyAsync(new Erase<long>("default")));
        await RequireRejectedAsync<string?>("text", state => state.ApplyAsync(new Erase<string?>("default")));
        await RequireRejectedAsync(new Gauge(100), state => state.ApplyAsync(gauge => gauge.Slip()));
    }

    [Theory]
    [InlineData("tuple")]
    [InlineData("constructor")]
    [InlineData("initializer")]
    public async Task A_constructed_zero_is_stored(string form)
    {
        var state = new InMemoryReplicatedState<long>();
        await state.WriteAsync(100);

        Assert.False(await state.ApplyAsync(new Erase<long>(form)));

        Assert.Equal(0, state.Value);
    }

    private static async Task RequireRejectedAsync<T>(T stored, Func<IReplicatedState<T>, ValueTask<bool>> apply)
    {
        var state = new InMemoryReplicatedState<T>();
        await state.WriteAsync(stored);
        await Assert.ThrowsAsync<OperationRejectedException>(async () => await apply(state));
        Assert.Equal(stored, state.Value);
    }

    [GenerateSerializer, Immutable, Alias("DefaultResult.Gauge")]
    public readonly record struct Gauge([property: Id(0)] int Level)
    {
        [Operation]
        public OperationResult<Gauge, bool> Slip() => Level < 500 ? default : new OperationResult<Gauge, bool>(new(Level - 500), true);
    }

    [GenerateSerializer, Alias("DefaultResult.Erase`1")]
    public sealed record Erase<T>([property: Id(0)] string Form) : IReplicatedOperation<T?, bool>
    {
        public OperationResult<T?, bool> Apply(T? state, in OperationContext context) => Form switch
        {
            "tuple" => (default(T), false),
            "constructor" => new OperationResult<T?, bool>(default, false),
            "initializer" => new OperationResult<T?, bool> { State = default },
            _ => default(OperationResult<T?, bool>),
        };
    }
}
