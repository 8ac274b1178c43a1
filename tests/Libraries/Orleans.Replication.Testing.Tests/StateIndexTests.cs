using System.Diagnostics.Metrics;
using Microsoft.Extensions.DependencyInjection;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests;

/// <summary>
/// Indexes and expiry with real threads, and their declarations. The simulator has the faults and the timing.
/// </summary>
public sealed class StateIndexTests
{
    private static readonly StateIndex<Member, (string, int)> ByCity =
        new("city", "member", "stored", member => (member.City, member.Age));
    private static readonly StateIndex<Member, int> ByAge =
        new("age", "member", "shared", member => member.Age > 0 ? [member.Age] : []);

    private static CancellationToken Stop => TestContext.Current.CancellationToken;

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_test_cluster_finds_large_states_and_lets_them_expire()
    {
        var deleted = 0L;
        using var listener = new MeterListener();
        listener.InstrumentPublished = (instrument, own) =>
        {
            if (instrument.Name == "orleans.replication.expiry.deleted")
                own.EnableMeasurementEvents(instrument);
        };
        listener.SetMeasurementEventCallback<long>((_, count, _, _) => Interlocked.Add(ref deleted, count));
        listener.Start();
        await using var cluster =
            Build(silo => silo.AddStateIndex(ByCity).ExpireState<MemberGrain>("shared", TimeSpan.FromSeconds(1)));
        await cluster.DeployAsync();
        var indexes = cluster.Silos[0].ServiceProvider.GetRequiredService<IStateIndexes>();

        // A large state is read through a stream.
        foreach (var (key, city, age) in new[] { ("a", "Oslo", 40), ("b", "Oslo", 30), ("c", "Osaka", 20) })
            await cluster.Client.GetGrain<IMemberGrain>(key).Set(new() { City = city, Age = age, Notes = new('x', 100_000) });
        var found = await indexes.FindAsync(ByCity, ItemRange.StartsWith<string, int>("Oslo"), Stop).ToListAsync(Stop);

        Assert.Equal([(("Oslo", 30), "member/b"), (("Oslo", 40), "member/a")], found.Select(hit => (hit.Key, $"{hit.Grain}")));
        var other = new StateIndex<Member, int>("city", "member", "stored", member => member.Age);
        await Assert.ThrowsAsync<ReplicationConfigurationException>(() => indexes.QueryAsync(other, new(), Stop));
        while (Interlocked.Read(ref deleted) < 3)
            await Task.Delay(20, Stop);
        Assert.Equal(0, await cluster.Client.GetGrain<IMemberGrain>("a").GetSharedAge());
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_slow_selector_stops_neither_a_load_nor_the_indexing_of_its_states()
    {
        const int States = 40;
        var slow = new StateIndex<Member, int>("slow", "member", "shared", member =>
        {
            Thread.Sleep(150);
            return member.Age;
        });
        await using var cluster = Build(silo => silo.AddStateIndex(slow));
        await cluster.DeployAsync();
        var services = cluster.Silos[0].ServiceProvider;
        var indexes = services.GetRequiredService<IStateIndexes>();
        Assert.Empty((await indexes.QueryAsync(slow, new(), Stop)).Hits);
        byte[] value = [1, .. services.GetRequiredService<Orleans.Serialization.Serializer>().SerializeToArray(new Member())];
        var records = Enumerable.Range(0, States).Select(
            i => new Raft.Model.LoadedRecord(Groups.States.StateKey.Encode(GrainId.Create("member", $"{i}"), "shared"), value));

        // All selectors together take longer than a command may.
        await services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default)
            .ProposeAsync(Raft.Model.LoadTable.Load("states", [.. records]), Stop);

        IndexPage<int> page;
        while ((page = await indexes.QueryAsync(slow, new() { AllowPartial = true }, Stop)).IsPartial)
            await Task.Delay(100, Stop);
        Assert.Equal(States, page.Hits.Count);
    }

    [Theory]
    [InlineData("MemberGrain", "stored", "does not have. For example, a class UserGrain has the type 'user'")]
    [InlineData("member", "Stored", "Its states are: items, shared, stored.")]
    [InlineData("member", "items", "Collections, journals and transactional states are not supported")]
    [InlineData("member", "stored", "Use that type in the index")]
    [InlineData("member`1[[string]]", "stored", "generic grain type")]
    [Trait("Takes", "medium")]
    public async Task A_wrong_index_stops_the_start(string grainType, string stateName, string remedy) => Assert.Contains(
        remedy, await FailToStartAsync(
            silo => silo.AddStateIndex(new StateIndex<string, int>("a", grainType, stateName, text => text.Length))),
        StringComparison.Ordinal);

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Wrong_rules_stop_the_start()
    {
        var day = TimeSpan.FromDays(1);
        var twin = new StateIndex<Member, int>(ByCity.Name, "member", "stored", member => member.Age);

        Assert.Contains("not its interface", await FailToStartAsync(silo => silo.ExpireState<IMemberGrain>("stored", day)),
            StringComparison.Ordinal);
        Assert.Contains("its own name", await FailToStartAsync(silo => silo.AddStateIndex(ByCity).AddStateIndex(twin)),
            StringComparison.Ordinal);
        Assert.Contains(
            "two periods",
            await FailToStartAsync(
                silo => silo.ExpireState<MemberGrain>("stored", day).ExpireState<MemberGrain>("stored", 2 * day)),
            StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_group_in_memory_answers_in_pages_and_refuses_a_foreign_continuation()
    {
        var group = new InMemoryReplicationGroup();
        foreach (var age in (int[])[0, 1, 256, 3, 2])
            await group.GetState(new StateReference<Member>(GrainId.Create("member", $"{age}"), "shared")).OverwriteAsync(
                new() { Age = age }, Stop);
        var query = new IndexQuery<int> { Range = ItemRange.After(1), Descending = true, Limit = 2 };

        var first = await group.Indexes.QueryAsync(ByAge, query, Stop);
        var second = await group.Indexes.QueryAsync(ByAge, query with { Continuation = first.Continuation }, Stop);

        Assert.Equal([256, 3, 2], first.Hits.Concat(second.Hits).Select(hit => hit.Key));
        Assert.Null(second.Continuation);
        IndexQuery<int>[] wrong =
        [
            query with { Limit = 0 }, query with { Limit = 1001 }, query with { Continuation = "?" },
            query with { Continuation = first.Continuation, Descending = false },
            query with { Continuation = first.Continuation, Range = ItemRange.Only(2) },
            query with { Continuation = first.Continuation, Range = default },
        ];
        foreach (var one in wrong)
            await Assert.ThrowsAsync<ArgumentException>(() => group.Indexes.QueryAsync(ByAge, one, Stop));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_page_ends_at_four_mebibytes_of_states_but_has_at_least_one()
    {
        await using var cluster = Build(silo => silo.AddStateIndex(ByCity)
            .Configure<Configuration.RaftReplicationOptions>(options => options.MaxCommandBytes = 8 << 20));
        await cluster.DeployAsync();
        var indexes = cluster.Silos[0].ServiceProvider.GetRequiredService<IStateIndexes>();
        int[] kibibytes = [1, 1500, 1500, 1500, 5000, 0];
        foreach (var (age, size) in kibibytes.Index())
            await cluster.Client.GetGrain<IMemberGrain>($"{9 - age}").Set(new() { Age = age, Notes = new('x', size << 10) });

        var (query, pages) = (new IndexQuery<(string, int)>(), new List<string>());
        do
        {
            var page = await indexes.QueryStatesAsync(ByCity, query, Stop);
            pages.Add(string.Join(' ', page.Hits.Select(hit => hit.State.Notes.Length >> 10)));
            query = query with { Continuation = page.Continuation };
        }
        while (query.Continuation is not null);

        Assert.Equal(["1 1500 1500", "1500", "5000", "0"], pages);
    }

    private static InProcessTestCluster Build(Action<ISiloBuilder> declare)
    {
        var builder = new InProcessTestClusterBuilder(1).AddRaftReplication();
        builder.Options.ConfigureFileLogging = false;
        return builder.ConfigureSilo((_, silo) => declare(silo.AddRaftGrainStorageAsDefault())).Build();
    }

    private static async Task<string> FailToStartAsync(Action<ISiloBuilder> declare)
    {
        await using var cluster = Build(declare);
        return (await Assert.ThrowsAsync<ReplicationConfigurationException>(() => cluster.DeployAsync())).Message;
    }
}

[GenerateSerializer, Alias("IndexedMember")]
public sealed class Member
{
    [Id(0)]
    public string City { get; set; } = "";

    [Id(1)]
    public int Age { get; set; }

    [Id(2)]
    public string Notes { get; set; } = "";
}

public interface IMemberGrain : IGrainWithStringKey
{
    Task Set(Member member);

    Task<int> GetSharedAge();
}

public sealed class MemberGrain(
    [PersistentState("stored")] IPersistentState<Member> stored, [ReplicatedState("shared")] IReplicatedState<Member> shared,
    [ReplicatedState("items")] IReplicatedQueue<int> items) : Grain, IMemberGrain
{
    public async Task Set(Member member)
    {
        stored.State = member;
        await stored.WriteStateAsync();
        await shared.OverwriteAsync(member);
        await items.EnqueueAsync(member.Age);
    }

    public async Task<int> GetSharedAge() => (await shared.ReadAsync()).Age;
}
