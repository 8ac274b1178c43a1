using Microsoft.Extensions.DependencyInjection;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Moves;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Providers.Journals;
using Orleans.Replication.Providers.Placement;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Tests.Cluster.Catalog;
using Orleans.Replication.Tests.Grains;
using Orleans.Replication.Tests.Providers.Clustering;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using static Orleans.Replication.Tests.Cluster.Catalog.CatalogSilos;

namespace Orleans.Replication.Tests.Cluster.Moves;

/// <summary>Moves on real silos. The simulator interrupts them.</summary>
public sealed class MoveTests
{
    private const string Storage = "storage/" + Provider;

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Storage_moves_to_new_shards_with_its_etags_and_a_restart_with_the_same_settings_finds_it()
    {
        await using var silos = new CatalogSilos { Options = options => options.MaxCommandBytes = 1 << 20 };
        await silos.RestartAsync();
        await WriteAsync(silos.Services, 7);
        var versions = await Task.WhenAll(
            Enumerable.Range(0, 20).Select(i => PutAsync(silos.Services, i, new byte[i == 0 ? 900_000 : i], 0)));

        var done = await MoveAsync(silos.Services, new() { Name = Storage, Shards = 2 });
        await silos.RestartAsync();

        Assert.Equal(("default-2", 21L, 21L), (done.Move.To, done.Records, done.Deleted));
        Assert.Equal(7, await ReadAsync(silos.Services));
        Assert.Equal(900_000 + GrainRecord.HeaderBytes,
            (await Find(silos.Services, 0).FindAsync(GrainStorageTable.TableName, KeyOf(0), Cancelled))!.Value.Value.Length);
        foreach (var (i, version) in versions.Index())
            Assert.True(await PutAsync(silos.Services, i, [1], version) > versions.Max());
        Assert.Empty(silos.Replica("default").GetReader(GrainStorageTable.TableName).Scan(default));
        await Assert.ThrowsAsync<ArgumentException>(() => silos.AskAsync(new() { Name = "group/default-2", Forget = true }));
        await Assert.ThrowsAsync<ArgumentException>(() => silos.AskAsync(new() { Name = Storage, Forget = true }));
    }

    [Fact]
    public async Task A_former_worker_loads_nothing_after_a_takeover_or_after_the_switch()
    {
        await using var silos = new CatalogSilos();
        await silos.RestartAsync();
        var (group, name) = (silos.Replica("a"), "storage/unknown");

        // A move in the catalog keeps the gate closed. This one waits for its source.
        var entry = new CatalogEntry
        {
            Name = name,
            Places = { "none" },
            Generation = 1,
            Move = new() { Id = 5, Step = 5, From = "none", To = "a", Phase = MovePhase.Copying }
        };
        await silos.PutAsync(entry);
        await SetAsync(GateState.Receiving, step: 5);
        var (first, second) = (await TakeAsync(epoch: 1), await TakeAsync(epoch: 2));

        Assert.Equal((false, true), (await LoadAsync(first!), await LoadAsync(second!)));
        Assert.Null(await TakeAsync(epoch: 1));
        Assert.True(await SetAsync(GateState.Open, step: 6));
        Assert.False(await SetAsync(GateState.Receiving, step: 5));
        Assert.Null(await TakeAsync(epoch: 3));
        Assert.False(await LoadAsync(second!));

        async Task<bool> IsOkAsync(Command command) => (await group.ProposeAsync(command, Cancelled)).Status == CommandStatus.Ok;

        Task<bool> SetAsync(GateState state, long step) => IsOkAsync(MoveGates.Set(new() { Provider = name, State = state, Step = step }));

        Task<bool> LoadAsync(LoadGuard guard) =>
            IsOkAsync(LoadTable.Load(GrainStorageTable.TableName, [LoadedRecord.Delete(KeyOf(0))], LoadFlags.PastFences, guard));

        async Task<LoadGuard?> TakeAsync(long epoch)
        {
            var ticket = new Ticket { Provider = name, Source = "none", Step = 5, Epoch = epoch };
            var taken = await group.ProposeAsync(MoveGates.Take(ticket), Cancelled);
            return taken.Status == CommandStatus.Ok ? MoveGates.GuardOf(ticket, taken) : null;
        }
    }

    [Fact, Trait("Takes", "long")]
    public async Task Operations_and_watches_of_silos_and_clients_follow_replicated_states_to_shards_and_back()
    {
        await using var silos = new CatalogSilos();
        await silos.RestartAsync();
        var reference = new StateReference<Basket>(GrainId.Create("cart", "1"), "items", "a");
        var group = silos.Services.GetRequiredKeyedService<IReplicationGroup>("a");
        IReplicatedState<Basket>[] states = [group.GetState(reference), (await silos.ConnectAsync("a")).GetState(reference)];
        var first = await states[0].WriteAsync(new(), 0, Cancelled);
        var seen = new long[states.Length];
        var watches = states.Select((state, i) => state.WatchAsync(first, Cancelled)
            .TakeWhile(change => (seen[i] = change.Value.Total) >= 0).ToListAsync(Cancelled).AsTask()).ToList();
        var prices = group.GetDictionary(new DictionaryReference<string, int>(reference.Grain, "prices", "a"));
        await prices.SetAsync("tea", 3, cancellationToken: Cancelled);
        var whole = group.WatchAsync(first, Cancelled).CountAsync(Cancelled).AsTask();

        var moving = MoveThereAndBackAsync();
        var total = 0;
        for (; !moving.IsCompleted; await Task.Delay(5, Cancelled))
        {
            Assert.Equal(++total, await states[total % 2].ApplyAsync(new Add(1), Cancelled));
            Assert.True(total % 2 == 1 || states[0].Value.Total == total, "Value lacks an own write.");
        }

        await moving;
        await Wait.UntilAsync("the watches have followed", () => Task.FromResult(seen.All(last => last == total)));
        await states[0].OverwriteAsync(new() { Total = -1 }, Cancelled);
        foreach (var changes in await Task.WhenAll(watches))
        {
            Assert.Equal(total, changes[^1].Value.Total);
            Assert.All(changes.Zip(changes.Skip(1)), pair => Assert.True(pair.Second.Version > pair.First.Version
                && (pair.Second.Kind == StateChangeKind.Compacted || pair.Second.Value.Total == pair.First.Value.Total + 1)));
        }

        Assert.Contains("has moved from 'a' to 'a-2'", (await Assert.ThrowsAsync<ReplicationConfigurationException>(() => whole)).Message,
            StringComparison.Ordinal);

        async Task MoveThereAndBackAsync()
        {
            await MoveAsync(silos.Services, new() { Name = "states/a", Shards = 2 });
            Assert.Equal(1, await prices.CountAsync(cancellationToken: Cancelled));
            await MoveAsync(silos.Services, new() { Name = "states/a", To = "a" });
        }
    }

    [Fact, Trait("Takes", "long")]
    public async Task Reminders_journals_with_their_subscriptions_and_active_grains_follow_their_moves()
    {
        await using var cluster = await SiloCluster.CreateAsync(1, silo => silo
            .AddRaftLogConsistencyProvider("moved").UseRaftReminderService().AddRaftReplication(options => options.Groups = ["a"]));
        var services = cluster.Services(0);
        var route = services.GetRoute(DataNames.Journals, "moved", "default");
        var journal = new Journal(JournalTable.Header("moved", Account), () => route.For(Account));
        var noticed = 0L;
        using var watch = journal.Watch(version => Volatile.Write(ref noticed, version));
        var before = await journal.AppendAsync(default, Guid.NewGuid(), [new byte[] { 1 }], Cancelled);
        var etag = await cluster.Reminders(0).UpsertRow(
            new() { GrainId = Account, ReminderName = "r", StartAt = DateTime.UtcNow.AddDays(9), Period = TimeSpan.FromDays(1) });
        var grain = cluster.Grains(0).GetGrain<IReplicatedBasketGrain>("moved");
        await grain.Add(5);

        var moving = Task.WhenAll(
            MoveAsync(services, new() { Name = "journals/moved", To = "a" }),
            MoveAsync(services, new() { Name = "reminders", To = "a" }),
            MoveAsync(services, new() { Name = "states/default", Shards = 1 }));
        for (; !moving.IsCompleted; await Task.Delay(2, Cancelled))
            Assert.Equal(etag, Assert.Single((await cluster.Reminders(0).ReadRows(0, 0)).Reminders).ETag);

        await moving;
        var after = (await journal.AppendAsync(before!.Value, Guid.NewGuid(), [new byte[] { 2 }], Cancelled))!.Value;
        await Wait.UntilAsync("the append is noticed", () => Task.FromResult(Volatile.Read(ref noticed) == after.Version));
        Assert.Equal(2, (await journal.ReadAsync(after, 0, 2, Cancelled)).Count);
        Assert.True(await cluster.Reminders(0).RemoveRow(Account, "r", etag!));
        Assert.Equal(5, (await grain.ReadValue()).Value.Total);
        Assert.Equal("default-1.0", services.GetRequiredService<GrainGroups>().GroupOf(grain.GetGrainId()));
    }

    [Fact, Trait("Takes", "long")]
    public async Task A_table_without_owners_and_a_target_with_other_records_refuse_a_move()
    {
        await using var cluster = await SiloCluster.CreateAsync(1, silo => silo.AddRaftGrainStorage(Provider)
            .AddRaftReplication(options => options.Groups = ["a", "b"]).Services.AddReplicatedTable<Opaque>("b"));
        var services = cluster.Services(0);
        await services.GetRequiredService<IReplicationHost>().GetGroup("a")
            .ProposeAsync(new(GrainStorageTable.TableName, KeyOf(0), GrainRecord.Tombstone), Cancelled);

        var opaque = await Assert.ThrowsAsync<ArgumentException>(() => MoveAsync(services, new() { Name = "states/b", Shards = 2 }));
        var inUse = await Assert.ThrowsAsync<ArgumentException>(() => MoveAsync(services, new() { Name = Storage, To = "a" }));

        Assert.Contains("the table 'opaque'", opaque.Message, StringComparison.Ordinal);
        Assert.Contains("'a' has records", inUse.Message, StringComparison.Ordinal);
    }

    private static async Task<MoveStatus> MoveAsync(IServiceProvider silo, MoveRequest request)
    {
        var commands = silo.GetRequiredService<MoveCommands>();
        var status = (await commands.AnswerAsync(new(request) { Action = MoveAction.Start }, Cancelled)).Moves[0];
        await Wait.UntilAsync(
            "the move has ended", async () => !(status = (await commands.AnswerAsync(request, Cancelled)).Moves[0]).Move.IsActive);
        Assert.Equal(MovePhase.Done, status.Move.Phase);
        return status;
    }

    private static byte[] KeyOf(int state) => GrainStorageTable.Key(Provider, GrainId.Create("a", $"{state}"), "s");

    private static IGroupClient Find(IServiceProvider silo, int state) =>
        silo.GetRoute(DataNames.Storage, Provider, "default").For(GrainId.Create("a", $"{state}"));

    private static async Task<long> PutAsync(IServiceProvider silo, int state, byte[] value, long expected)
    {
        var result = await Find(silo, state).ProposeAsync(
            new(GrainStorageTable.TableName, KeyOf(state), GrainRecord.Encode(value), expected), Cancelled);
        Assert.Equal(CommandStatus.Ok, result.Status);
        return result.Version;
    }

    public sealed class Opaque : IReplicatedTable
    {
        public string Name => "opaque";

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state) => CommandOutcome.Rejected();
    }
}
