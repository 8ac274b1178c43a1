using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Runtime.CompilerServices;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Testing;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.TestingHost;

namespace Orleans.Replication.Tests.Providers.States;

/// <summary>
/// Code that is right in an ordinary grain, or a slip. It is right here too, or it gets a warning or an error.
/// </summary>
public sealed class OrdinaryCodeTests(OrdinaryCodeTests.Strict strict, OrdinaryCodeTests.Lenient lenient)
    : IClassFixture<OrdinaryCodeTests.Strict>, IClassFixture<OrdinaryCodeTests.Lenient>
{
    private readonly string _key = Guid.NewGuid().ToString("N");

    public enum Habit
    {
        ChangeValue,
        WriteThroughGroup,
        WriteInTransaction,
        ReadThenSet,
        ReadThenSetInTransaction,
        ListThenSetMany,
        Overwrite,
        Update,
        WriteWithVersion,
        OverwriteInTransaction,
        RequireInTransaction,
        SetOnly,
        ReadThenSetAnother,
        ReadThenOverwrite,
    }

    public interface IHabitsGrain : IGrainWithStringKey
    {
        Task Write(Habit habit);

        Task<int> Count();
    }

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private GrainId Declaring => GrainId.Create("habits", _key);

    private IReplicationGroup Group => strict.Services(0).GetRequiredService<IReplicationGroup>();

    [Theory]
    [InlineData(Habit.ChangeValue, "OverwriteAsync")]
    [InlineData(Habit.WriteThroughGroup, "UpdateAsync")]
    [InlineData(Habit.WriteInTransaction, "AllowOverwrite")]
    [InlineData(Habit.ReadThenSet, "expectedVersion")]
    [InlineData(Habit.ReadThenSetInTransaction, "AllowOverwrite")]
    [InlineData(Habit.ListThenSetMany, "OverwriteAsync")]
    public async Task A_replicated_grain_that_assumes_one_activation_is_refused(Habit habit, string remedy)
    {
        var grain = strict.Grains(0).GetGrain<IHabitsGrain>(_key, typeof(HabitsGrain).FullName);
        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => grain.Write(habit));
        Assert.Contains(remedy, error.Message, StringComparison.Ordinal);
        Assert.Equal(0, await grain.Count());

        var ordinary = strict.Grains(0).GetGrain<IHabitsGrain>(_key, typeof(OneActivationGrain).FullName);
        await ordinary.Write(habit);
        Assert.Equal(1, await ordinary.Count());
    }

    [Theory]
    [InlineData(Habit.Overwrite)]
    [InlineData(Habit.Update)]
    [InlineData(Habit.WriteWithVersion)]
    [InlineData(Habit.OverwriteInTransaction)]
    [InlineData(Habit.RequireInTransaction)]
    [InlineData(Habit.SetOnly)]
    [InlineData(Habit.ReadThenSetAnother)]
    [InlineData(Habit.ReadThenOverwrite)]
    public async Task The_right_ways_work_also_after_a_read_in_an_earlier_call(Habit habit)
    {
        var grain = strict.Grains(0).GetGrain<IHabitsGrain>(_key, typeof(HabitsGrain).FullName);
        Assert.Equal(0, await grain.Count());
        await grain.Write(habit);
        Assert.Equal(1, await grain.Count());
    }

    [Fact]
    public async Task Without_the_option_such_a_grain_works_with_one_warning()
    {
        foreach (var key in new[] { _key, _key + "2" })
        {
            var grain = lenient.Grains(0).GetGrain<IHabitsGrain>(key, typeof(HabitsGrain).FullName);
            await grain.Write(Habit.ChangeValue);
            await grain.Write(Habit.ChangeValue);
            Assert.Equal(2, await grain.Count());
        }

        Assert.Single(lenient.Log.Of(LogLevel.Warning, "replaces the state 'hits'"));
    }

    [Fact]
    public async Task A_replicated_grain_with_grain_storage_is_reported_at_the_start()
    {
        Assert.Single(lenient.Log.Of(LogLevel.Warning, $"{nameof(StoredGrain)} has [Replicated]"));
        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => TestSilos.CreateAsync(1, silo => silo
            .Configure<GrainTypeOptions>(types => types.Classes.Add(typeof(StatefulGrain)))));
        Assert.Contains("Grain<T>", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_forgotten_attribute_is_reported_at_the_start() =>
        Assert.Single(lenient.Log.Of(LogLevel.Warning, "Write [ReplicatedState(\"forgotten\")]"));

    [Fact]
    public async Task A_reference_that_its_grain_class_does_not_declare_is_refused_at_a_write()
    {
        var (group, hits) = (Group, Group.ReferenceOf<Hits>(Declaring));
        Func<Task>[] writes =
        [
            async () => await group.GetState(hits with { StateName = "Hits" }).WriteAsync(new(), 0, Cancelled),
            async () => await group.GetState(new StateReference<int>(Declaring, "hits")).WriteAsync(1, 0, Cancelled),
            async () => await group.TransactAsync(
                new GroupTransaction().Apply(hits, one => one.Add()).Apply(
                    hits with { StateName = "Hits" }, one => one.Add()), Cancelled),
            async () => await group.GetDictionary(new DictionaryReference<string, int>(Declaring, "Items")).AddAsync(
                "a", 1, null, Cancelled),
            async () => await group.GetLog(new LogReference<int>(Declaring, "items")).AppendAsync(1, Cancelled),
            async () => await group.TransactAsync(
                new GroupTransaction().Enqueue(new LogReference<int>(Declaring, "log"), 1), Cancelled),
        ];
        foreach (var write in writes)
        {
            var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(write);
            Assert.Contains("declares the state 'hits'", error.Message, StringComparison.Ordinal);
        }

        Assert.Equal(0, await strict.Grains(0).GetGrain<IHabitsGrain>(Declaring).Count());

        // What such a reference has written earlier can still be read and deleted.
        Assert.False(await group.GetState(hits with { StateName = "Hits" }).ClearAsync(Cancelled));
        Assert.Equal(1, await group.GetState(hits with { Grain = GrainId.Create("no class", _key) }).ApplyAsync(
            one => one.Add(), Cancelled));
    }

    [Theory]
    [InlineData("members/{0}/range")]
    [InlineData("contract/{0}/range@0123456789abcdef")]
    public async Task Swapped_members_are_read_only_with_an_entry_for_that_state(string entry)
    {
        var grain = GrainId.Create(_key, "a");
        var swapped = Group.GetState(new StateReference<SwappedRange>(grain, "range"));
        await Group.GetState(new StateReference<Range>(grain, "range")).WriteAsync(new() { Low = 1, High = 9 }, 0, Cancelled);

        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(async () => await swapped.ReadAsync());
        Assert.Contains($"'members/{_key}/range'", error.Message, StringComparison.Ordinal);

        strict.Services(0).GetRequiredService<Strictness>().Permits.Add(entry.Replace("{0}", _key, StringComparison.Ordinal));
        Assert.Equal(9, (await swapped.ReadAsync()).Low);
    }

    /// <summary>Its silo has started, although the class has grain storage too.</summary>
    [Fact]
    public async Task A_grain_class_can_allow_grain_storage_and_undeclared_states()
    {
        var declared = Group.ReferenceOf<Hits>(GrainId.Create("reloading", _key));

        Assert.Equal("hits", declared.StateName);
        Assert.Equal(1, await Group.GetState(declared with { StateName = "further" }).ApplyAsync(one => one.Add(), Cancelled));
    }

    [Fact]
    public async Task Without_the_option_an_undeclared_name_works_with_one_warning()
    {
        var state = lenient.Services(0).GetRequiredService<IReplicationGroup>().GetState(
            new StateReference<Hits>(Declaring, "further"));
        await state.ApplyAsync(one => one.Add(), Cancelled);
        Assert.Equal(2, await state.ApplyAsync(one => one.Add(), Cancelled));
        Assert.Single(lenient.Log.Of(LogLevel.Warning, "the state 'further'"));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_client_finds_and_checks_references()
    {
        var builder = new InProcessTestClusterBuilder(1).AddRaftReplication();
        builder.Options.ConfigureFileLogging = false;
        builder.ConfigureClient(client => client.AddRaftReplication());
        await using var cluster = builder.Build();
        await cluster.DeployAsync(Cancelled);
        var group = cluster.Client.ServiceProvider.GetRequiredService<IReplicationGroup>();
        var grain = cluster.Client.GetGrain<IHabitsGrain>(_key, typeof(HabitsGrain).FullName);

        var hits = group.ReferenceOf<Hits>(grain);
        await group.GetState(hits).ApplyAsync(one => one.Add(), Cancelled);

        Assert.Equal(1, await grain.Count());
        Assert.Throws<ReplicationConfigurationException>(() => group.ReferenceOf<string>(grain));
        await Assert.ThrowsAsync<ReplicationConfigurationException>(
            async () => await group.GetState(hits with { StateName = "Hits" }).ApplyAsync(one => one.Add(), Cancelled));
    }

    [Fact]
    public async Task States_in_memory_have_the_same_checks()
    {
        var (state, group) =
            (new InMemoryReplicatedState<Hits> { StrictGrains = true }, new InMemoryReplicationGroup { StrictGrains = true });
        var hits = group.ReferenceOf<Hits>(Declaring);
        Assert.Equal("hits", hits.StateName);
        foreach (var one in new[] { state, group.GetState(hits) })
        {
            await Assert.ThrowsAsync<ReplicationConfigurationException>(
                async () => await one.WriteAsync(new(), null, Cancelled));
            Assert.NotEqual(0, await one.OverwriteAsync(new(), Cancelled));
        }
    }

    [Fact]
    public async Task A_default_result_does_not_erase_a_state_that_cannot_be_null()
    {
        var (hits, maybe, number) = (StateOf<Hits>("hits"), StateOf<Hits?>("maybe"), StateOf<int>("number"));
        await Task.WhenAll(
            hits.WriteAsync(new() { Count = 3 }, 0, Cancelled).AsTask(), maybe.WriteAsync(new(), 0, Cancelled).AsTask());
        await number.WriteAsync(3, 0, Cancelled);

        var error = await Assert.ThrowsAsync<OperationRejectedException>(
            async () => await hits.ApplyAsync(new NothingToDo(), Cancelled));
        await maybe.ApplyAsync(new Forget(), Cancelled);
        await number.ApplyAsync(new Zero(), Cancelled);

        Assert.Contains("return (state, result)", error.Message, StringComparison.Ordinal);
        Assert.Equal(3, await hits.ReadAsync(one => one.Count, null, Cancelled));
        Assert.Null(await maybe.ReadAsync(null, Cancelled));
        Assert.Equal(0, await number.ReadAsync(null, Cancelled));
    }

    [Fact]
    public async Task A_callers_edit_does_not_show_in_the_next_read()
    {
        var menu = StateOf<Menu>("menu");
        await menu.WriteAsync(new() { Dishes = ["soup", "fish"] }, 0, Cancelled);
        (await menu.ReadAsync(null, Cancelled)).Dishes.Clear();
        Assert.Equal(2, (await menu.ReadAsync(null, Cancelled)).Dishes.Count);
    }

    [Fact]
    public async Task A_new_state_has_its_declared_defaults()
    {
        Assert.True(await StateOf<Quota>("quota").ReadAsync(null, Cancelled) is { Left: 100, Users.Count: 0 });
        Assert.Equal(new(7), await StateOf<Limit>("limit").ReadAsync(null, Cancelled));
        Assert.Null((await StateOf<Picky>("picky").ReadAsync(null, Cancelled)).Name);
    }

    [Fact]
    public async Task A_bug_in_an_operation_is_logged_with_its_stack_and_a_refusal_only_for_debugging()
    {
        var group = lenient.Services(0).GetRequiredService<IReplicationGroup>();
        var hits = group.GetState(new StateReference<Hits>(GrainId.Create("no class", _key), "hits"));
        var items = group.GetDictionary(new DictionaryReference<string, int>(GrainId.Create("no class", _key), "items"));
        for (var i = 0; i < 2; i++)
        {
            await Assert.ThrowsAsync<OperationRejectedException>(
                async () => await hits.ApplyAsync(one => one.Redeem(null!), Cancelled));
            await Assert.ThrowsAsync<OperationRejectedException>(
                async () => await hits.ApplyAsync(one => one.Redeem(""), Cancelled));
            await Assert.ThrowsAsync<OperationRejectedException>(async () => await items.ApplyAsync(new Buggy(), Cancelled));
        }

        var warnings =
            lenient.Log.Of(LogLevel.Warning, _key).Where(text => text.Contains(nameof(LengthOf), StringComparison.Ordinal));

        // On a slow machine, a bug is logged again after ten seconds, with another stack. OperationFaultsTests has that limit.
        Assert.Collection(
            warnings.DistinctBy(text => text[..text.IndexOf(" has thrown", StringComparison.Ordinal)]),
            text => Assert.Contains("Hits.Redeem on state 'hits'", text, StringComparison.Ordinal),
            text => Assert.Contains(nameof(Buggy), text, StringComparison.Ordinal));
        Assert.Contains(lenient.Log.Of(LogLevel.Debug, _key), text => text.Contains("Hits.Redeem", StringComparison.Ordinal));
    }

    [MethodImpl(MethodImplOptions.NoInlining)]
    private static int LengthOf(string text) => text.Length;

    private IReplicatedState<T> StateOf<T>(string name) =>
        Group.GetState(new StateReference<T>(GrainId.Create("no class", _key), name));

    public sealed class Strict()
        : TestSilos(1, silo => silo.Configure<GrainTypeOptions>(types => types.Classes.Add(typeof(ReloadingGrain))));

    public sealed class Lenient : TestSilos
    {
        public Lenient()
            : this(new())
        {
        }

        private Lenient(Entries log)
            : base(1, silo => silo
                .Configure<RaftReplicationOptions>(options => options.StrictGrains = false)
                .ConfigureLogging(
                    logging => logging.AddProvider(log).AddFilter("Orleans.Replication.Operations", LogLevel.Debug))
                .Configure<GrainTypeOptions>(
                    types => types.Classes.UnionWith([typeof(StoredGrain), typeof(ForgetfulGrain)]))) => Log = log;

        internal Entries Log { get; }
    }

    [GenerateSerializer, Alias("OrdinaryCode.Hits")]
    public sealed class Hits
    {
        [Id(0)]
        public int Count { get; set; }

        [Operation]
        public int Add() => ++Count;

        [Operation]
        public void Redeem(string code) => Count += LengthOf(code) > 0 ? 1 : throw new ArgumentException("The code is empty.");
    }

    [GenerateSerializer]
    public sealed class Range
    {
        [Id(0)] public int Low { get; set; }

        [Id(1)] public int High { get; set; }
    }

    [GenerateSerializer]
    public sealed class SwappedRange
    {
        [Id(1)] public int Low { get; set; }

        [Id(0)] public int High { get; set; }
    }

    [GenerateSerializer, Immutable]
    public sealed record Menu
    {
        [Id(0)]
        internal List<string> Dishes { get; init; } = [];
    }

    [GenerateSerializer, Immutable]
    public sealed record Quota([property: Id(0)] int Left = 100)
    {
        [Id(1)]
        public ImmutableList<string> Users { get; init; } = [];
    }

    [GenerateSerializer]
    public readonly record struct Limit([property: Id(0)] int Count = 7);

    /// <summary>Its constructor refuses its own default.</summary>
    [GenerateSerializer]
    public sealed class Picky(string? name = null)
    {
        [Id(0)]
        public string Name { get; } = name ?? throw new ArgumentNullException(nameof(name));
    }

    [GenerateSerializer]
    public sealed record NothingToDo : IReplicatedOperation<Hits, bool>
    {
        public OperationResult<Hits, bool> Apply(Hits state, in OperationContext context) => default;
    }

    [GenerateSerializer]
    public sealed record Forget : IReplicatedOperation<Hits?, bool>
    {
        public OperationResult<Hits?, bool> Apply(Hits? state, in OperationContext context) => (null, false);
    }

    [GenerateSerializer]
    public sealed record Zero : IReplicatedOperation<int, bool>
    {
        public OperationResult<int, bool> Apply(int state, in OperationContext context) => (0, false);
    }

    [GenerateSerializer]
    public sealed record Buggy : IDictionaryOperation<string, int, int>
    {
        public int Apply(IDictionaryItems<string, int> items, in OperationContext context) => LengthOf(null!);
    }

    /// <summary>Each habit adds one to the count.</summary>
    public abstract class Habits(IReplicatedState<Hits> hits, IReplicatedDictionary<string, int> items, IReplicationGroup group)
        : Grain, IHabitsGrain
    {
        public async Task<int> Count() => (await hits.ReadAsync()).Count + ((await items.TryGetValueAsync("a"))?.Value ?? 0);

        public async Task Write(Habit habit)
        {
            Hits one = new() { Count = 1 };
            if (habit == Habit.ChangeValue)
                hits.Value.Count++;
            else if (habit is Habit.ReadThenSet or Habit.ReadThenSetInTransaction or Habit.ReadThenOverwrite or Habit.ReadThenSetAnother)
                await items.TryGetValueAsync(habit == Habit.ReadThenSetAnother ? "b" : "a");
            else if (habit == Habit.ListThenSetMany)
                await items.EnumerateAsync().ToListAsync();

            await (habit switch
            {
                Habit.ChangeValue => hits.WriteAsync(hits.Value).AsTask(),
                Habit.WriteThroughGroup => group.GetState(hits.Reference).WriteAsync(one).AsTask(),
                Habit.WriteInTransaction => TransactAsync(new GroupTransaction().Write(hits.Reference, one)),
                Habit.ReadThenSetInTransaction => TransactAsync(new GroupTransaction().Set(items.Reference, "a", 1)),
                Habit.ListThenSetMany => items.SetManyAsync([new("a", 1)]).AsTask(),
                Habit.Overwrite => hits.OverwriteAsync(one).AsTask(),
                Habit.Update => hits.UpdateAsync(_ => one).AsTask(),
                Habit.WriteWithVersion => hits.WriteAsync(one, 0).AsTask(),
                Habit.OverwriteInTransaction =>
                    TransactAsync(new GroupTransaction().AllowOverwrite().Write(hits.Reference, one)),
                Habit.RequireInTransaction =>
                    TransactAsync(new GroupTransaction().Write(hits.Reference, one).Require(hits.Reference, 0)),
                Habit.ReadThenOverwrite => items.OverwriteAsync("a", 1).AsTask(),
                _ => items.SetAsync("a", 1).AsTask(),
            });
        }

        private async Task TransactAsync(GroupTransaction transaction) => await group.TransactAsync(transaction);
    }

    [Replicated, GrainType("habits")]
    public sealed class HabitsGrain(
        [ReplicatedState("hits")] IReplicatedState<Hits> hits,
        [ReplicatedState("items")] IReplicatedDictionary<string, int> items,
        IReplicationGroup group) : Habits(hits, items, group);

    public sealed class OneActivationGrain(
        [ReplicatedState("hits")] IReplicatedState<Hits> hits,
        [ReplicatedState("items")] IReplicatedDictionary<string, int> items,
        IReplicationGroup group) : Habits(hits, items, group);

    internal sealed class Entries : ConcurrentQueue<(LogLevel Level, string Text)>, ILoggerProvider, ILogger
    {
        public IEnumerable<string> Of(LogLevel level, string part) =>
            this.Where(one => one.Level == level && one.Text.Contains(part, StringComparison.Ordinal)).Select(one => one.Text);

        public ILogger CreateLogger(string categoryName) => this;

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter) =>
            Enqueue((logLevel, $"{formatter(state, exception)} {exception}"));

        public void Dispose()
        {
        }
    }

    // These are private, so that only the silos which add them have them.
    private sealed class ForgetfulGrain(IReplicatedState<int> forgotten) : Grain, IGrainWithStringKey
    {
        public int Count => forgotten.Value;
    }

    [Replicated]
    private sealed class StoredGrain([PersistentState("price")] IPersistentState<int> price) : Grain, IGrainWithStringKey
    {
        public int Price => price.State;
    }

    [Replicated(AllowGrainStorage = true), AllowUndeclaredStates, GrainType("reloading")]
    private sealed class ReloadingGrain([ReplicatedState("hits")] IReplicatedState<Hits> hits) : Grain<int>, IGrainWithStringKey
    {
        public int Count => hits.Value.Count;
    }

    [Replicated]
    private sealed class StatefulGrain : Grain<int>, IGrainWithStringKey;
}
