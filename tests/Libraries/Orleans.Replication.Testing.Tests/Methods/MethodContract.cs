using Microsoft.Extensions.DependencyInjection;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests.Methods;

/// <summary>What methods with <see cref="OperationAttribute"/> do in every <see cref="IReplicationGroup"/>.</summary>
public abstract partial class MethodContract(IReplicationGroup group)
{
    private IReplicatedState<Stock> Apples => field ??= Create<Stock>();

    [Fact]
    public async Task A_method_changes_the_state_and_returns_its_result_or_nothing()
    {
        Assert.Equal(10, await Apples.ApplyAsync(s => s.Restock(10)));
        await Apples.ApplyAsync(s => s.Take(3));

        Assert.Equal(7, await Apples.ReadAsync(s => s.Available));
    }

    [Fact]
    public async Task A_method_that_throws_after_a_change_writes_nothing()
    {
        await Apples.ApplyAsync(s => s.Restock(1));

        var error = await Assert.ThrowsAsync<OperationRejectedException>(async () => await Apples.ApplyAsync(s => s.Take(2)));

        Assert.True(error.IsCausedBy<ArgumentOutOfRangeException>());
        Assert.Equal(1, await Apples.ReadAsync(s => s.Available));
    }

    [Fact]
    public async Task A_method_that_changes_nothing_keeps_the_version()
    {
        Assert.False(await Apples.ApplyAsync(s => s.Reserve(1)));
        Assert.False((await Apples.ReadVersionedAsync()).Exists);

        await KeepsVersionAsync(Apples, count => Apples.ApplyAsync(s => s.Restock(count)));
        var (score, meter) = (Create<Score>(), Create<Meter>());
        await KeepsVersionAsync(score, count => score.ApplyAsync(s => s.Add(count)));
        await KeepsVersionAsync(meter, count => meter.ApplyAsync(s => s.Add(count)));

        static async Task KeepsVersionAsync<T>(IReplicatedState<T> state, Func<int, ValueTask<int>> add)
        {
            await add(2);
            var version = (await state.ReadVersionedAsync()).Version;
            Assert.Equal(2, await add(0));
            Assert.Equal(version, (await state.ReadVersionedAsync()).Version);
        }
    }

    [Fact]
    public async Task A_method_deletes_its_state_and_returns_its_result()
    {
        await Apples.ApplyAsync(s => s.Restock(3));
        var version = (await Apples.ReadVersionedAsync()).Version;

        Assert.Equal(3, await Apples.ApplyAsync(s => s.Close(false)));

        Assert.Equal((0, 0), (Apples.Version, Apples.Value.Available));
        Assert.Equal(StateChangeKind.Cleared, (await Apples.WatchAsync(version).FirstAsync()).Kind);
        await Assert.ThrowsAsync<VersionMismatchException>(async () => await Apples.WriteAsync(new(), version));
        Assert.Equal(0, await Apples.ApplyAsync(s => s.Close(false)));
        Assert.True(await Apples.WriteAsync(new(), expectedVersion: 0) > version);
    }

    [Fact]
    public async Task A_deletion_counts_only_if_its_operation_and_its_transaction_succeed()
    {
        var pears = Create<Stock>();
        await Apples.ApplyAsync(s => s.Restock(3));
        var closing = () => new GroupTransaction().Apply(Apples.Reference, s => s.Close(false));

        await Assert.ThrowsAsync<OperationRejectedException>(async () => await Apples.ApplyAsync(s => s.Close(true)));
        await Assert.ThrowsAsync<TransactionRejectedException>(
            async () => await group.TransactAsync(closing().Apply(pears.Reference, s => s.Take(1))));
        Assert.Equal(3, await Apples.ReadAsync(s => s.Available));

        await group.TransactAsync(closing().Apply(pears.Reference, s => s.Restock(1)));
        Assert.Equal((false, true), ((await Apples.ReadVersionedAsync()).Exists, (await pears.ReadVersionedAsync()).Exists));
    }

    [Fact]
    public async Task A_deletion_through_an_empty_context_is_an_error_only_in_a_group()
    {
        var error = await Assert.ThrowsAsync<OperationRejectedException>(
            async () => await Apples.ApplyAsync(s => s.CloseWithoutContext()));

        Assert.Contains("pass it on", error.Message, StringComparison.Ordinal);
        Assert.Equal(0, new Stock().CloseWithoutContext());
    }

    [Fact]
    public async Task A_step_after_a_deletion_gets_the_initial_state()
    {
        await Apples.ApplyAsync(s => s.Restock(3));

        await group.TransactAsync(
            new GroupTransaction().Apply(Apples.Reference, new Discard(), out _).Apply(Apples.Reference, s => s.Restock(1)));

        Assert.Equal(1, await Apples.ReadAsync(s => s.Available));
    }

    [Fact]
    public async Task A_class_deletes_a_state_but_no_dictionary()
    {
        var items = group.GetDictionary(new DictionaryReference<int, int>(Apples.Reference.Grain, "items"));
        await Apples.ApplyAsync(s => s.Restock(3));

        await Apples.ApplyAsync(new Discard());
        var error = await Assert.ThrowsAsync<OperationRejectedException>(async () => await items.ApplyAsync(new Discard()));

        Assert.False((await Apples.ReadVersionedAsync()).Exists);
        Assert.True(error.IsCausedBy<InvalidOperationException>());
    }

    [Fact]
    public async Task An_override_of_an_operation_runs()
    {
        Line[] lines = [new("tea", 1)];
        await Apples.ApplyAsync(s => s.Note(lines));

        Assert.Equal(11, await Apples.ApplyAsync(s => s.Restock(10)));
    }

    [Fact]
    public async Task The_leader_fills_the_context()
    {
        Assert.Equal(Apples.Reference.Grain, await Apples.ApplyAsync(s => s.Owner()));

        var stamp = await Apples.ApplyAsync(s => s.Stamp());

        Assert.Equal(((await Apples.ReadVersionedAsync()).Version, Apples.Reference.Grain), stamp);
    }

    [Fact]
    public async Task Nulls_defaults_enums_and_interfaces_arrive_as_they_were_sent()
    {
        IReadOnlyList<Line> lines = [new("tea", 1)];

        Assert.Equal("0   2.5 High 0", await Apples.ApplyAsync(s => s.Show(null, null)));
        Assert.Equal("0 1 a 3 7 4", await Apples.ApplyAsync(s => s.Show(1, "a", 3, (Priority)7, new TimeSpan(4))));
        Assert.Equal(Priority.High, await Apples.ApplyAsync(s => s.Raise(Priority.Low)));
        Assert.Equal(lines[0], await Apples.ApplyAsync(s => s.Echo(lines[0])));
        Assert.Equal(lines, await Apples.ApplyAsync(s => s.Note(lines)));
    }

    [Fact]
    public async Task A_method_of_an_immutable_state_that_returns_default_does_not_erase_it()
    {
        var score = Create<Score>();
        await score.ApplyAsync(s => s.Add(3));

        await Assert.ThrowsAsync<OperationRejectedException>(async () => await score.ApplyAsync(s => s.Slip()));

        Assert.Equal(3, await score.ReadAsync(s => s.Points));
    }

    [Fact]
    public async Task A_transaction_runs_methods_and_returns_their_results()
    {
        var (pears, score) = (Create<Stock>(), Create<Score>());

        var result = await group.TransactAsync(new GroupTransaction()
            .Apply(Apples.Reference, s => s.Restock(9))
            .Apply(Apples.Reference, s => s.Take(4))
            .Apply(pears.Reference, s => s.Restock(4), out var restocked)
            .Apply(score.Reference, s => s.Add(1))
            .Apply(score.Reference, s => s.Add(2), out var scored));

        Assert.Equal((4, 3), (result.ResultOf(restocked), result.ResultOf(scored)));
        Assert.Equal((5, 3), (await Apples.ReadAsync(s => s.Available), await score.ReadAsync(s => s.Points)));
    }

    [Fact]
    public async Task A_method_that_throws_rejects_its_whole_transaction()
    {
        var error = await Assert.ThrowsAsync<TransactionRejectedException>(
            async () => await group.TransactAsync(new GroupTransaction()
            .Apply(Apples.Reference, s => s.Restock(1))
            .Apply(Create<Stock>().Reference, s => s.Take(1))));

        Assert.True(error.IsCausedBy<ArgumentOutOfRangeException>());
        Assert.False((await Apples.ReadVersionedAsync()).Exists);
    }

    [Fact]
    public async Task An_argument_or_a_result_without_a_serializer_is_refused_with_the_remedy()
    {
        Func<Task>[] calls =
        [
            async () => await Apples.ApplyAsync(s => s.Send(new WithoutSerializer())),
            async () => await Apples.ApplyAsync(s => s.Receive()),
            async () => await group.TransactAsync(
                new GroupTransaction().Apply(Apples.Reference, s => s.Send(new WithoutSerializer()))),
        ];

        foreach (var call in calls)
        {
            var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(call);
            Assert.Contains("[GenerateSerializer]", error.Message, StringComparison.Ordinal);
        }

        Assert.False((await Apples.ReadVersionedAsync()).Exists);
    }

    private IReplicatedState<T> Create<T>() =>
        group.GetState(new StateReference<T>(GrainId.Create("shop", Guid.NewGuid().ToString()), "state"));
}

public sealed class InMemoryMethodTests() : MethodContract(new InMemoryReplicationGroup());

[Trait("Takes", "medium")]
public sealed class ClientMethodTests(SiloMethodTests.Silos silos)
    : MethodContract(
        silos.Cluster.Client.ServiceProvider.GetRequiredService<IReplicationGroup>()), IClassFixture<SiloMethodTests.Silos>;

public sealed class SiloMethodTests(SiloMethodTests.Silos silos)
    : MethodContract(
        silos.Cluster.GetSiloServiceProvider().GetRequiredService<IReplicationGroup>()), IClassFixture<SiloMethodTests.Silos>
{
    [Fact]
    public async Task Concurrent_buyers_on_all_silos_get_exactly_what_is_in_stock()
    {
        await Activations("apples").First().Restock(40);

        var sold = await Task.WhenAll(
            Activations("apples").SelectMany(grain => Enumerable.Range(0, 30).Select(_ => grain.Reserve(1).AsTask())));

        Assert.Equal(40, sold.Count(got => got));
    }

    [Fact]
    public async Task Concurrent_updates_on_all_silos_lose_no_increment()
    {
        await Task.WhenAll(Activations("pears").SelectMany(grain => Enumerable.Range(0, 10).Select(_ => grain.Count())));

        Assert.Equal(30, await Activations("pears").First().Restock(0));
    }

    private IEnumerable<IStockGrain> Activations(string key) =>
        silos.Cluster.Silos.Select(silo => silo.ServiceProvider.GetRequiredService<IGrainFactory>().GetGrain<IStockGrain>(key));

    public sealed class Silos : IAsyncLifetime
    {
        public InProcessTestCluster Cluster { get; } =
            new InProcessTestClusterBuilder(3).AddRaftReplication().ConfigureClient(
                client => client.AddRaftReplication()).Build();

        public async ValueTask InitializeAsync() => await Cluster.DeployAsync();

        public ValueTask DisposeAsync() => Cluster.DisposeAsync();
    }
}
