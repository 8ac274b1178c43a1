using System.Diagnostics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Time.Testing;
using Orleans.Configuration;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests;

/// <summary>Triggers and unique indexes in a test cluster, with real threads. The simulator has the faults and the timing.</summary>
public sealed class TriggerTests
{
    private static readonly StateTrigger<Baton, IRunnerGrain> Pass = new(
        "pass", "runner", "baton", due: baton => baton.PassAt, call: runner => runner.Pass());

    private static readonly StateIndex<Baton, string> ByLane = new("lane", "runner", "baton", baton => baton.Lane) { Unique = true };

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    [Trait("Takes", "medium")]
    public async Task The_wait_covers_a_deadline_on_a_fake_clock_and_the_calls_that_it_causes()
    {
        var clock = new FakeTimeProvider(DateTimeOffset.UtcNow);
        await using var cluster = await DeployAsync(silo => silo.AddStateTrigger(Pass).Services
            .AddSingleton<TimeProvider>(clock).UseTimeProviderForBackgroundAreas(TimeProvider.System));
        var last = cluster.Client.GetGrain<IRunnerGrain>(0);
        await cluster.Client.GetGrain<IRunnerGrain>(20).Take(clock.GetUtcNow().AddDays(30));

        await cluster.GetReplicas().WaitForTriggersAsync(Cancelled);
        Assert.Equal(0, (await last.Read()).Taken);

        clock.Advance(TimeSpan.FromDays(30));
        await cluster.GetReplicas().WaitForTriggersAsync(Cancelled);
        Assert.Equal(1, (await last.Read()).Taken);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Operations_see_the_fake_clock_that_triggers_follow()
    {
        var clock = new FakeTimeProvider(DateTimeOffset.UtcNow);
        await using var cluster = await DeployAsync(
            silo => silo.Services.AddSingleton<TimeProvider>(clock).UseTimeProviderForBackgroundAreas(TimeProvider.System));
        var group = cluster.Silos[0].ServiceProvider.GetRequiredService<IReplicationGroup>();
        var owner = GrainId.Create("clock", "one");

        clock.Advance(TimeSpan.FromDays(2));

        Assert.Equal(clock.GetUtcNow(), await group.GetState(new StateReference<int>(owner, "state")).ApplyAsync(new ReadClock()));
        Assert.Equal(clock.GetUtcNow(), await group.GetDictionary(new DictionaryReference<int, int>(owner, "items")).ApplyAsync(new ReadClock()));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task The_wait_for_a_paused_trigger_throws_with_the_reason()
    {
        await using var cluster = await DeployAsync(
            silo => silo.AddStateTrigger(Pass).Configure<RaftReplicationOptions>(options => options.RunTriggers = false));
        await cluster.Client.GetGrain<IRunnerGrain>(1).Take(DateTimeOffset.UnixEpoch);

        var error = await Assert.ThrowsAsync<InvalidOperationException>(() => cluster.GetReplicas().WaitForTriggersAsync(Cancelled));

        Assert.Contains("Trigger 'pass': It is paused", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_transaction_swaps_two_unique_keys_but_takes_none()
    {
        await using var cluster = await DeployAsync(silo => silo.AddStateIndex(ByLane));
        var group = cluster.Silos[0].ServiceProvider.GetRequiredService<IReplicationGroup>();
        var one = group.ReferenceOf<Baton>(cluster.Client.GetGrain<IRunnerGrain>(1));
        var other = group.ReferenceOf<Baton>(cluster.Client.GetGrain<IRunnerGrain>(2));

        await MoveAsync("inner", "outer");
        await MoveAsync("outer", "inner");
        var error = await Assert.ThrowsAsync<DuplicateKeyException>(() => MoveAsync("middle", "middle"));

        Assert.Equal(ByLane.Name, error.Index);
        Assert.Equal("outer", (await group.GetState(one).ReadAsync()).Lane);
        await Assert.ThrowsAsync<InvalidOperationException>(() => cluster.GetReplicas().WaitForTriggersAsync(Cancelled));

        async Task MoveAsync(string first, string second) => await group.TransactAsync(
            new GroupTransaction().Apply(one, baton => baton.MoveTo(first)).Apply(other, baton => baton.MoveTo(second)), Cancelled);
    }

    [Theory]
    [InlineData("runners", "baton", "Trigger 'wrong' names the grain type 'runners'")]
    [InlineData("runner", "stick", "Trigger 'wrong' names the state 'stick'")]
    [InlineData("runner", "baton", "which is not an interface of")]
    public async Task A_wrong_declaration_stops_the_start(string grainType, string stateName, string expected)
    {
        var trigger = new StateTrigger<Baton, IFlagGrain>("wrong", grainType, stateName, when: _ => true, call: flag => flag.Set(1));

        var error = await Assert.ThrowsAnyAsync<Exception>(() => DeployAsync(silo => silo.AddStateTrigger(trigger)));

        Assert.Contains(expected, error.ToString(), StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task The_sample_gives_each_address_one_account_and_one_mail()
    {
        var folder = AppContext.BaseDirectory.Replace(
            Path.Combine("tests", "Libraries", "Orleans.Replication.Testing.Tests"), Path.Combine("samples", "Signups"), StringComparison.Ordinal);
        var start = new ProcessStartInfo("dotnet", [Path.Combine(folder, "Signups.dll")]) { RedirectStandardOutput = true };
        using var sample = Process.Start(start)!;
        var output = await sample.StandardOutput.ReadToEndAsync(Cancelled);
        await sample.WaitForExitAsync(Cancelled);

        Assert.True(sample.ExitCode == 0, output);
        Assert.Contains("20 mails have reached 20 addresses", output, StringComparison.Ordinal);
    }

    private static async Task<InProcessTestCluster> DeployAsync(Action<ISiloBuilder> configure)
    {
        var builder = new InProcessTestClusterBuilder(1).AddRaftReplication();
        builder.Options.ConfigureFileLogging = false;
        var cluster = builder.ConfigureSilo((_, silo) => configure(silo)).Build();
        try
        {
            await cluster.DeployAsync();
            return cluster;
        }
        catch
        {
            await cluster.DisposeAsync();
            throw;
        }
    }
}

[GenerateSerializer, Alias("ReadClock")]
public sealed record ReadClock : IReplicatedOperation<int, DateTimeOffset>, IDictionaryOperation<int, int, DateTimeOffset>
{
    public OperationResult<int, DateTimeOffset> Apply(int state, in OperationContext context) => (state, context.Timestamp);

    public DateTimeOffset Apply(IDictionaryItems<int, int> items, in OperationContext context) => context.Timestamp;
}

[GenerateSerializer, Alias("Baton")]
public sealed record Baton
{
    [Id(0)]
    public DateTimeOffset? PassAt { get; set; }

    [Id(1)]
    public int Taken { get; set; }

    [Id(2)]
    public string? Lane { get; set; }

    [Operation]
    public void Take(DateTimeOffset passAt)
    {
        PassAt = passAt;
        Taken++;
    }

    [Operation]
    public void Release() => PassAt = null;

    [Operation]
    public void MoveTo(string lane) => Lane = lane;
}

public interface IRunnerGrain : IGrainWithIntegerKey
{
    Task Take(DateTimeOffset passAt);

    /// <summary>Hands the baton to the runner with the next lower number, who passes it on at once.</summary>
    Task Pass();

    Task<Baton> Read();
}

public sealed class RunnerGrain([ReplicatedState("baton")] IReplicatedState<Baton> baton) : Grain, IRunnerGrain
{
    public async Task Take(DateTimeOffset passAt) => await baton.ApplyAsync(state => state.Take(passAt));

    // It releases the baton first, so for a moment no state is due.
    public async Task Pass()
    {
        await baton.ApplyAsync(state => state.Release());
        if (this.GetPrimaryKeyLong() is > 0 and var number)
            await GrainFactory.GetGrain<IRunnerGrain>(number - 1).Take(DateTimeOffset.UnixEpoch);
    }

    public async Task<Baton> Read() => await baton.ReadAsync();
}
