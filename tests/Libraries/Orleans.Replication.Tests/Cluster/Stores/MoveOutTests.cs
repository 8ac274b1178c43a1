using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Replication.Tests.Groups.Values;
using Orleans.Replication.Tests.Providers.States;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Cluster.Stores;

/// <summary>A move out ends as complete, or with a problem whose remedy works.</summary>
public sealed class MoveOutTests : StoreMoveSteps
{
    [Theory]
    [InlineData("""{"a":[{"age":2,"n":1}],"b":1}""", true)]
    [InlineData("""{"b":1,"a":[{"age":2,"n":1}]}""", true)]
    [InlineData("""{"a":[{"age":2,"n":2}],"b":1}""", false)]
    [InlineData("""{"a":[],"b":1}""", false)]
    [InlineData("""{"a":[{"age":2,"n":1}]}""", false)]
    [InlineData("", false)]
    public void Only_members_that_change_by_themselves_may_differ(string copy, bool isSame) => Assert.Equal(isSame, StateEquality.IsSame(
        """{"a":[{"age":1,"n":1}],"b":1}"""u8.ToArray(), Encoding.UTF8.GetBytes(copy), """{"a":[{"age":3,"n":1}],"b":1}"""u8.ToArray()));

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_false_over_an_initializer_reaches_the_target_and_its_member_is_named()
    {
        var (target, log, grain) = (new FakeStates(OldKeys.Redis), new OrdinaryCodeTests.Entries(), GrainId.Create("user", "1"));
        await using var silos = await StartAsync(_ => { });
        await silos.Services(0).Storage().WriteStateAsync("user", grain, new GrainState<User>(new() { Enabled = false }));

        await RestartAsync(silos, MoveOut(target) + (silo => silo.Services.AddSingleton<ILoggerProvider>(log)));

        await WaitAsync(silos, Out, StoreMovePhase.Complete);
        var copy = new GrainState<User>();
        await target.ReadStateAsync("user", grain, copy);
        Assert.False(copy.State!.Enabled);
        Assert.Single(log.Of(LogLevel.Warning, "User.Enabled can be misread"));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task The_target_reads_a_corrected_state_as_its_grain_does()
    {
        var target = new FakeStates(OldKeys.Redis);
        var grain = GrainId.Create("user", "1");
        var state = new GrainState<JsonCorrectionTests.Account>(new JsonCorrectionTests.Account().Pay(5));
        await using var silos = await StartAsync(_ => { });
        await silos.Services(0).Storage().WriteStateAsync("account", grain, state);

        await RestartAsync(silos, MoveOut(target));

        await WaitAsync(silos, Out, StoreMovePhase.Complete);
        var copy = new GrainState<JsonCorrectionTests.Account>();
        await target.ReadStateAsync("account", grain, copy);
        JsonCorrectionTests.AssertPaid(copy.State!);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Rows_that_no_grain_has_read_leave_if_their_grain_is_certain()
    {
        var (target, text, number) = (new FakeStates(OldKeys.Redis), Id("x"), Id("007"));
        await using var silos = await StartAsync(MoveIn(new(OldKeys.AdoNet), [text, number]));
        await WaitAsync(silos, In, StoreMovePhase.Complete);
        await silos.Services(0).Storage().WriteStateAsync("visit", GrainId.Create("visitor", "1"), new GrainState<TimedNote>(new()));

        await RestartAsync(silos, MoveOut(target));

        Assert.Contains("Call that grain once", Assert.Single((await WaitAsync(silos, Out, StoreMovePhase.NeedsAttention)).Examples), StringComparison.Ordinal);
        await CallAsync(silos, number);
        await WaitAsync(silos, Out, StoreMovePhase.Complete);
        Assert.Equal(["old x", "old 007"], await ReadAsync(target, text, number));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task States_with_one_row_in_a_database_are_named_until_one_is_removed()
    {
        var target = new AdoNetGrainStorage();
        await using var silos = await StartWithSharedRowAsync(target);

        Assert.Equal(2, (await WaitAsync(silos, Out, StoreMovePhase.NeedsAttention)).Problems);
        await silos.Services(0).Storage().WriteNoteAsync(Id("007"), null);

        await WaitAsync(silos, Out, StoreMovePhase.Complete);
        Assert.Equal("first", await target.ReadNoteAsync(Id("7")));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task After_a_move_is_complete_no_state_takes_the_row_of_another()
    {
        var target = new AdoNetGrainStorage();
        await using var silos = await StartAsync(MoveOut(target));
        var storage = silos.Services(0).Storage();
        await storage.WriteNoteAsync(Id("7"), "first");
        await WaitAsync(silos, Out, StoreMovePhase.Complete);

        await FailsAsync("use another key", () => storage.WriteNoteAsync(Id("007"), "second"));
        await FailsAsync("use another key", () => storage.WriteNoteAsync(Id("007"), null));

        Assert.Equal(("first", null), (await target.ReadNoteAsync(Id("7")), await CallAsync(silos, Id("007"))));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Two_first_writes_to_one_row_end_the_completion_at_once()
    {
        var target = new AdoNetGrainStorage();
        await using var silos = await StartAsync(MoveOut(target, compareMilliseconds: 3_600_000));
        var storage = silos.Services(0).Storage();
        await WaitAsync(silos, Out, StoreMovePhase.Complete);

        target.DuringRead = () => storage.WriteNoteAsync(Id("007"), "second");
        await storage.WriteNoteAsync(Id("7"), "first");

        Assert.NotEqual(StoreMovePhase.Complete, (await silos.Services(0).StatusAsync(Out)).Phase);
    }

    [Fact]
    [Trait("Takes", "longest")]
    public async Task States_with_one_row_are_named_also_while_their_values_are_equal()
    {
        await using var silos = await StartWithSharedRowAsync(new AdoNetGrainStorage(), second: "first");

        Assert.Equal(2, (await WaitAsync(silos, Out, StoreMovePhase.NeedsAttention)).Problems);
    }

    [Fact]
    [Trait("Takes", "longest")]
    public async Task A_copy_that_does_not_last_is_a_problem_in_any_target()
    {
        await using var silos = await StartWithSharedRowAsync(new(OldKeys.AdoNet));

        Assert.Contains("does not last", (await WaitAsync(silos, Out, StoreMovePhase.NeedsAttention)).Examples[0], StringComparison.Ordinal);
    }

    private static Action<ISiloBuilder> MoveOut(FakeStates target, int compareMilliseconds = 100) => silo => silo
        .MoveStatesTo(Notes.Provider, "target", move => move.CompareInterval = TimeSpan.FromMilliseconds(compareMilliseconds))
        .Services.AddKeyedSingleton<IGrainStorage>("target", (services, _) =>
        {
            target.Serializer = services.GetRequiredService<IGrainStorageSerializer>();
            return target;
        });

    private async Task<TestSilos> StartWithSharedRowAsync(FakeStates target, string second = "second")
    {
        var silos = await StartAsync(_ => { });
        await silos.Services(0).Storage().WriteNoteAsync(Id("7"), "first");
        await silos.Services(0).Storage().WriteNoteAsync(Id("007"), second);
        await RestartAsync(silos, MoveOut(target));
        return silos;
    }

    [GenerateSerializer]
    internal sealed class User
    {
        [Id(0)]
        public bool Enabled { get; set; } = true;
    }

    /// <summary>A move knows Orleans' provider by this name.</summary>
    private sealed class AdoNetGrainStorage() : FakeStates(OldKeys.AdoNet);
}

[GenerateSerializer]
public sealed class TimedNote
{
    [Id(0)]
    public DateTime Started { get; set; } = DateTime.UtcNow;

    public TimeSpan Age => DateTime.UtcNow - Started;
}
