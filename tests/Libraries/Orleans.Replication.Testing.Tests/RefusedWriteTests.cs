using Orleans.Concurrency;
using Orleans.Replication.TestSupport;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests;

/// <summary>What a refused write of grain storage means for the waiting calls, and for a method that streams its results.</summary>
[Trait("Takes", "medium")]
public sealed class RefusedWriteTests(RefusedWriteTests.Silos silos) : IClassFixture<RefusedWriteTests.Silos>
{
    private const string Taken = "taken";

    private readonly ISquadGrain _squad = silos.Cluster.Client.GetGrain<ISquadGrain>(Guid.NewGuid().ToString("N"));

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Only_the_refused_ones_of_many_waiting_calls_fail(bool isOneWay)
    {
        var names = Enumerable.Range(0, 200).Select(n => n % 4 == 0 ? Taken : $"{n}").ToList();
        var holding = _squad.Hold();

        // Orleans keeps no order of calls. A refusal that overtakes this call would move it to an activation that is never released.
        await Eventually.HoldsAsync(async _ => await _squad.IsHeld(), "the grain to be busy", TestContext.Current.CancellationToken);
        var calls = names.ConvertAll(name => Record.ExceptionAsync(() => isOneWay ? _squad.Post(name) : _squad.Add(name)).AsTask());
        await _squad.Release();
        await holding;

        var errors = await Task.WhenAll(calls);

        Assert.Null(Array.Find(errors, error => error is not (null or DuplicateKeyException)));
        Assert.Equal(names.Select(name => name == Taken && !isOneWay), errors.Select(error => error is not null));
        await Eventually.HoldsAsync(
            async _ => (await _squad.Names()).Length >= 150, "all good calls have run", TestContext.Current.CancellationToken);
        Assert.Equal(names.Where(name => name != Taken).Order(), (await _squad.Names()).Order());
    }

    [Theory]
    [InlineData("throws")]
    [InlineData("throws another")]
    [InlineData("catches")]
    public async Task A_streamed_call_leaves_no_refused_value_behind(string reaction)
    {
        var error = await Record.ExceptionAsync(async () => await _squad.AddInSteps(Taken, reaction).ToListAsync());

        Assert.Equal(reaction == "catches", error is null);
        Assert.Empty(await _squad.Names());
    }

    [Fact]
    public async Task A_streamed_call_that_is_left_early_leaves_no_refused_value_behind()
    {
        Assert.Equal([1, 2], await _squad.AddInSteps(Taken, "catches").Take(2).ToListAsync());

        Assert.Empty(await _squad.Names());
    }

    [Fact]
    public async Task A_streamed_call_that_puts_the_value_back_keeps_its_memory()
    {
        Assert.Equal([1, 2, 3], await _squad.AddInSteps(Taken, "puts back").ToListAsync());

        Assert.Equal(["unsaved"], await _squad.Names());
    }

    public sealed class Silos : IAsyncLifetime
    {
        public InProcessTestCluster Cluster { get; } = Build();

        public async ValueTask InitializeAsync()
        {
            await Cluster.DeployAsync();
            await Cluster.Client.GetGrain<ISquadGrain>("owner").Add(Taken);
        }

        public ValueTask DisposeAsync() => Cluster.DisposeAsync();

        private static InProcessTestCluster Build()
        {
            var builder = new InProcessTestClusterBuilder(2).AddRaftReplication();
            builder.Options.ConfigureFileLogging = false;
            var byName = new StateIndex<List<string>, string>(
                "names", "squad", "names", names => names.Find(name => name == Taken))
            { Unique = true };
            return builder.ConfigureSilo((_, silo) => silo.AddRaftGrainStorageAsDefault().AddStateIndex(byName)).Build();
        }
    }
}

public interface ISquadGrain : IGrainWithStringKey
{
    [ResponseTimeout("00:03:00")]
    Task Add(string name);

    [OneWay]
    Task Post(string name);

    IAsyncEnumerable<int> AddInSteps(string name, string reaction);

    [ResponseTimeout("00:03:00")]
    Task<string[]> Names();

    /// <summary>Lets the other calls wait until <see cref="Release"/>.</summary>
    [ResponseTimeout("00:03:00")]
    Task Hold();

    [AlwaysInterleave]
    Task<bool> IsHeld();

    [AlwaysInterleave]
    Task Release();
}

[GrainType("squad")]
public sealed class SquadGrain([PersistentState("names")] IPersistentState<List<string>> names) : Grain, ISquadGrain
{
    private readonly TaskCompletionSource _released = new();
    private bool _isHeld;

    public Task Add(string name)
    {
        names.State.Add(name);
        return names.WriteStateAsync();
    }

    public Task Post(string name) => Add(name);

    public async IAsyncEnumerable<int> AddInSteps(string name, string reaction)
    {
        // The write starts in the call that returns this item, and fails after that call.
        yield return 1;
        try
        {
            await Add(name);
        }
        catch (DuplicateKeyException) when (reaction != "throws")
        {
            if (reaction == "throws another")
                throw new InvalidOperationException("The name is taken.");
        }

        yield return 2;
        await Task.Yield();
        if (reaction == "puts back")
            names.State = ["unsaved"];
        yield return 3;
    }

    public Task<string[]> Names() => Task.FromResult<string[]>([.. names.State]);

    public Task Hold()
    {
        _isHeld = true;
        return _released.Task;
    }

    public Task<bool> IsHeld() => Task.FromResult(_isHeld);

    public Task Release()
    {
        _released.TrySetResult();
        return Task.CompletedTask;
    }
}
