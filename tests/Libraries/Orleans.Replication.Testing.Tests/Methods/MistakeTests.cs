using System.Linq.Expressions;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.TestingHost;

// An operation must be an instance method, even if it does not use its object.
#pragma warning disable CA1822

namespace Orleans.Replication.Testing.Tests.Methods;

/// <summary>How the caller evaluates arguments, and what it gets for a call or a method that cannot work.</summary>
public sealed class MistakeTests
{
    private readonly InMemoryReplicatedState<Stock> _stock = new();

    private static int Two => 2;

    [Fact]
    public async Task The_caller_evaluates_each_argument_once()
    {
        var (line, calls, some) = (new Line("tea", 3), 0, (int?)4);
        Func<Line> next = () => new("tea", ++calls);

        Assert.Equal(3, await _stock.ApplyAsync(s => s.Restock(line.Count)));
        Assert.Equal(4, await _stock.ApplyAsync(s => s.Restock(next().Count)));
        Assert.Equal(8, await _stock.ApplyAsync(s => s.Restock(some.Value)));
        Assert.Equal(10, await _stock.ApplyAsync(s => s.Restock(Two)));
        Assert.Equal(12, await _stock.ApplyAsync(s => s.Restock(line.Item.Count(letter => letter != 'e'))));
    }

    [Fact]
    public async Task An_exception_in_an_argument_is_the_one_that_CSharp_throws()
    {
        var (missing, none, failing) = ((Line?)null, (int?)null, new Lazy<int>(() => throw new FormatException()));

        await Assert.ThrowsAsync<NullReferenceException>(async () => await _stock.ApplyAsync(s => s.Restock(missing!.Count)));
        await Assert.ThrowsAsync<InvalidOperationException>(async () => await _stock.ApplyAsync(s => s.Restock(none!.Value)));
        await Assert.ThrowsAsync<FormatException>(async () => await _stock.ApplyAsync(s => s.Restock(failing.Value)));
    }

    [Fact]
    public void A_lambda_must_be_one_call_of_an_operation()
    {
        var other = new Stock();

        Refused<Stock>(s => s.Reserve(s.Available), "uses the state");
        Refused<Stock>(s => s.Reserve(s.Lines.Count + 1), "uses the state");
        Refused<Stock>(s => s.Restock(1).CompareTo(1), "must be one call");
        Refused<Stock>(s => other.Reserve(1), "must be one call");
        Refused<Stock>(s => s.Unmarked(), "Stock.Unmarked needs the attribute [Operation]");
    }

    [Fact]
    public async Task A_lambda_must_not_convert_the_result()
    {
        await Assert.ThrowsAsync<ArgumentException>(async () => await _stock.ApplyAsync<Stock, long>(s => s.Restock(1)));
        await Assert.ThrowsAsync<ArgumentException>(async () => await _stock.ApplyAsync<Stock, object>(s => s.Show(1, "")));
    }

    [Fact]
    public void A_method_that_cannot_be_an_operation_is_refused_with_the_reason()
    {
        var number = 0;

        Refused<Wrong>(s => s.Later(), "must not be async");
        Refused<Wrong>(s => s.Items(), "use yield");
        Refused<Wrong>(s => s.Any(1), "must not be static or generic");
        Refused<Wrong>(s => s.Out(out number), "an out");
        Refused<Wrong>(s => s.Twice(), "shares its name");
        Refused<Wrong>(s => s.Copy(), "is not stored");
        Refused<Wrong>(s => s.Pair(), "is not stored");
        Refused<Wrong>(s => s.Other(), "must return an OperationResult<Wrong, TResult>");
        Refused<Frozen>(s => s.Look(), "must return an OperationResult<Frozen, TResult>");
    }

    [Fact]
    public async Task A_silo_does_not_start_if_a_state_of_its_grains_has_such_a_method()
    {
        var builder = new InProcessTestClusterBuilder(1).AddRaftReplication();
        builder.ConfigureSilo(
            (_, silo) => silo.Services.Configure<GrainTypeOptions>(types => types.Classes.Add(typeof(WrongGrain))));
        await using var cluster = builder.Build();

        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => cluster.DeployAsync());

        Assert.Contains("The operation Wrong.Shared must not be static", error.Message, StringComparison.Ordinal);
        Assert.Contains("The operation Wrong.Later must not be async", error.Message, StringComparison.Ordinal);
    }

    private static void Refused<T>(Expression<Action<T>> call, string reason) => Assert.Contains(
        reason, Assert.Throws<ArgumentException>(() => new GroupTransaction().Apply(default, call)).Message,
            StringComparison.Ordinal);

    /// <summary>Has no grain interface, so that only one test has it as a grain class.</summary>
    public sealed class WrongGrain([ReplicatedState("wrong")] IReplicatedState<Wrong> state)
    {
        public Wrong Value => state.Value;
    }

    public sealed record Wrong
    {
        [Operation] public static void Shared() { }

        [Operation] public Task Later() => Task.CompletedTask;

        [Operation]
        public IEnumerable<int> Items()
        {
            yield return 1;
        }

        [Operation] public T Any<T>(T value) => value;

        [Operation] public void Out(out int number) => number = 1;

        [Operation] public void Twice() { }

        [Operation(nameof(Twice))] public void Again() { }

        [Operation] public Wrong Copy() => this with { };

        [Operation] public (Wrong, int)? Pair() => (this with { }, 1);

        [Operation] public OperationResult<Score, int> Other() => default;
    }

    [Immutable]
    public sealed record Frozen
    {
        [Operation] public int Look() => 0;
    }
}
