using System.Diagnostics;
using System.Runtime.Serialization;
using System.Text;
using System.Text.RegularExpressions;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Newtonsoft.Json;
using Orleans.EventSourcing.LogStorage;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Replication.Tests.Groups.Values;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Storage;
using Orleans.Transactions;

namespace Orleans.Replication.Tests.Cluster.Stores;

/// <summary>A move out ends as complete, or with a problem whose remedy works.</summary>
public sealed class MoveOutTests : StoreMoveSteps
{
    private static readonly GrainId User = GrainId.Create("user", "1");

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
    public async Task A_state_that_Orleans_would_misread_needs_attention_until_its_class_has_the_remedy()
    {
        var target = new FakeStates(OldKeys.Redis);
        await using var silos = await StartAsync(WithoutClassNames);
        await WriteAsync(silos, new Customer { WantsMails = false }.Pay(4711));

        await RestartAsync(silos, MoveOutAs<Customer>());

        var problem = Assert.Single((await WaitAsync(silos, Out, StoreMovePhase.NeedsAttention)).Examples);
        Assert.Matches(@"user/1.*Customer\.WantsMails .*\[Newtonsoft\.Json\.JsonProperty\(DefaultValueHandling = ", problem);
        Assert.DoesNotContain("4711", problem, StringComparison.Ordinal);

        await RestartAsync(silos, MoveOutAs<MendedCustomer>());

        await WaitAsync(silos, Out, StoreMovePhase.Complete);
        await RestartAsync(silos, WithoutClassNames);
        target.Serializer = silos.Services(0).GetRequiredService<IGrainStorageSerializer>();
        var copy = await ReadAsync<MendedCustomer>(target);
        Assert.Equal((false, 4711), (copy.WantsMails, copy.Cents));

        static void WithoutClassNames(ISiloBuilder silo) =>
            silo.Configure<OrleansJsonSerializerOptions>(json => json.JsonSerializerSettings.TypeNameHandling = TypeNameHandling.None);

        Action<ISiloBuilder> MoveOutAs<T>() => WithoutClassNames + MoveOut(target, type: typeof(T));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_write_that_Orleans_would_misread_ends_the_completion_before_it_is_acknowledged()
    {
        await using var silos = await StartAsync(MoveOut(new(OldKeys.Redis), compareMilliseconds: 3_600_000));
        await WaitAsync(silos, Out, StoreMovePhase.Complete);
        await WriteAsync(silos, new Customer());
        Assert.Equal(StoreMovePhase.Complete, (await silos.Services(0).StatusAsync(Out)).Phase);

        await WriteAsync(silos, new Customer { WantsMails = false });

        Assert.NotEqual(StoreMovePhase.Complete, (await silos.Services(0).StatusAsync(Out)).Phase);
        await WaitForProblemAsync(silos, @"Customer\.WantsMails ");
    }

    [Fact]
    [Trait("Takes", "longest")]
    public async Task Each_kind_of_misreading_is_named_with_its_remedy()
    {
        await using var silos = await StartAsync(MoveOut(new(OldKeys.Redis)));
        var optOut = new Customer { WantsMails = false };

        await NamesAsync(new Customer().Pay(4711), @"Customer\.Cents .*\[Newtonsoft\.Json\.JsonProperty\]");
        await NamesAsync(new Profile { Plan = null! }, @"Profile\.Plan .*NullValueHandling\.Include");
        await NamesAsync(new Profile { Prize = new Note { Text = "secret" } }, @"Profile\.Prize .*Newtonsoft\.Json\.JsonConverter");
        await NamesAsync(new Profile().Earn(), @"Profile\._points .*Points a private setter");
        await NamesAsync(new Tagged(), @"Tagged\.Tags .*ObjectCreationHandling\.Replace");
        await NamesAsync(new Extended(), @"Extended .*\$exact");
        await NamesAsync(new Strict(), @"JsonSerializationException.*\$exact");
        await NamesAsync(new TransactionalStateRecord<Customer> { CommittedState = optOut }, @"Customer\.WantsMails ");
        await NamesAsync(new LogStateWithMetaData<Customer> { Log = [new Customer().Pay(4711)] }, @"Customer\.Cents ");

        async Task NamesAsync<T>(T value, string pattern)
        {
            await WriteAsync(silos, value);
            Assert.DoesNotMatch("secret|4711", await WaitForProblemAsync(silos, pattern));
            await silos.Services(0).Storage().ClearStateAsync("user", User, await LoadAsync<T>(silos.Services(0).Storage()));
        }
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task States_that_Orleans_reads_rightly_complete()
    {
        await using var silos = await StartAsync(MoveOut(new(OldKeys.Redis)));

        await WriteAsync(silos, new Profile { Undo = new([1, 2]) }, "profile");
        await WriteAsync(silos, new MendedCustomer { Tags = ["a"], Plan = null! }, "mended");
        await WriteAsync(silos, new Stamped(), "stamped");
        await WriteAsync(silos, new TransactionalStateRecord<Customer>(), "transactional");
        await WriteAsync(silos, new LogStateWithMetaData<Customer> { Log = [new()] }, "journal");
        await silos.Services(0).GetRequiredService<IStoreMoves>().CompareAsync(Out);

        Assert.Equal(5, (await WaitAsync(silos, Out, StoreMovePhase.Complete)).Rows);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_target_with_a_serializer_of_its_own_is_read_with_that()
    {
        var stock = new JsonGrainStorageSerializer(new(Options.Create(new OrleansJsonSerializerOptions())));
        var target = new FakeStates(OldKeys.Redis) { Serializer = stock };
        await using var silos = await StartAsync(_ => { });
        await WriteAsync(silos, new Customer { WantsMails = false });

        await RestartAsync(silos, MoveOut(target) + (silo => silo.Services.AddKeyedSingleton<IGrainStorage>("target", target)));

        await WaitForProblemAsync(silos, @"Customer\.WantsMails .*the serializer of this provider");
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task The_target_reads_a_corrected_state_as_its_grain_does_and_the_comparison_changes_no_shared_object()
    {
        var target = new FakeStates(OldKeys.Redis);
        await using var silos = await StartAsync(_ => { });
        await WriteAsync(silos, new JsonCorrectionTests.Account().Pay(5));

        await RestartAsync(silos, MoveOut(target));

        await WaitForProblemAsync(silos, @"Account\.Balance .*ObjectCreationHandling\.Replace");
        JsonCorrectionTests.AssertPaid(await ReadAsync<JsonCorrectionTests.Account>(target));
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

    private static async Task<GrainState<T>> LoadAsync<T>(IGrainStorage storage, string name = "user")
    {
        var state = new GrainState<T>();
        await storage.ReadStateAsync(name, User, state);
        return state;
    }

    private static async Task<T> ReadAsync<T>(FakeStates target) => (await LoadAsync<T>(target)).State!;

    private static async Task WriteAsync<T>(TestSilos silos, T value, string name = "user")
    {
        var state = await LoadAsync<T>(silos.Services(0).Storage(), name);
        state.State = value;
        await silos.Services(0).Storage().WriteStateAsync(name, User, state);
    }

    private static async Task<string> WaitForProblemAsync(TestSilos silos, string pattern)
    {
        var problem = "";
        await Wait.UntilAsync($"a problem matches {pattern}", async () =>
            await silos.Services(0).StatusAsync(Out) is { Phase: StoreMovePhase.NeedsAttention, Examples: [var first, ..] }
            && Regex.IsMatch(problem = first, pattern));
        return problem;
    }

    private static Action<ISiloBuilder> MoveOut(FakeStates target, int compareMilliseconds = 100, Type? type = null) => silo => silo
        .MoveStatesTo(Notes.Provider, "target", move =>
        {
            move.CompareInterval = TimeSpan.FromMilliseconds(compareMilliseconds);
            if (type is not null)
                move.StateTypes["user"] = type;
        })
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
    internal sealed class Customer
    {
        [Id(0)] public bool WantsMails { get; set; } = true;

        [Id(1)] public long Cents { get; private set; }

        public Customer Pay(long cents)
        {
            Cents += cents;
            return this;
        }
    }

    [GenerateSerializer]
    internal sealed class MendedCustomer
    {
        [JsonProperty(DefaultValueHandling = DefaultValueHandling.Include, NullValueHandling = NullValueHandling.Include)]
        [Id(0)] public bool WantsMails { get; set; } = true;

        [JsonProperty]
        [Id(1)] public long Cents { get; private set; }

        [JsonProperty(ObjectCreationHandling = ObjectCreationHandling.Replace)]
        [Id(2)] public List<string> Tags { get; set; } = ["new"];

        [JsonProperty(DefaultValueHandling = DefaultValueHandling.Include, NullValueHandling = NullValueHandling.Include)]
        [Id(3)] public string Plan { get; set; } = "trial";
    }

    [GenerateSerializer]
    internal sealed class Profile
    {
        [Id(0)] private int _points;

        public int Points => _points;

        [Id(1)] public string Plan { get; set; } = "trial";

        [Id(2)] public Stack<int> Undo { get; set; } = [];

        [Id(3)] public Prize Prize { get; set; }

        [Id(4)] public IReadOnlyList<int> Scores { get; set; } = [];

        public Profile Earn()
        {
            _points = 4711;
            return this;
        }
    }

    [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
    internal union Prize(Note, Customer);

    /// <summary>The check of a write lets a class with such a setter change its list.</summary>
    [GenerateSerializer]
    internal sealed class Tagged
    {
        [Id(0)] public string Name { get; set => field = value.Trim(); } = "";

        [Id(1)] public List<string> Tags { get; set; } = ["secret"];
    }

    [GenerateSerializer]
    internal sealed class Stamped
    {
        [Id(0)] public long LoadedAt { get; set; }

        [OnDeserialized]
        private void Stamp(StreamingContext context) => LoadedAt = Stopwatch.GetTimestamp();
    }

    [GenerateSerializer]
    internal sealed class Extended
    {
        [Id(0)] public HashSet<int> Codes { get; } = [];

        [Id(1), JsonExtensionData]
        public Dictionary<string, object> More { get; } = [];
    }

    [GenerateSerializer, JsonObject(MissingMemberHandling = MissingMemberHandling.Error)]
    internal sealed class Strict
    {
        [Id(0)] public HashSet<int> Codes { get; } = [];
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
