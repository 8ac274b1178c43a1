using System.Collections.Immutable;
using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.Transactions;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Replication.Serialization.States;
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Replication.Tables;
using Orleans.Replication.Tests.Groups.Access;
using Orleans.Replication.Tests.Providers.Journals;
using Orleans.Replication.Tests.Providers.States;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Storage;
using Orleans.Transactions.Abstractions;
using static Orleans.Replication.Tests.Groups.States.StockVersions;
using static Orleans.Replication.Tests.Groups.States.StockVersions.Around;

namespace Orleans.Replication.Tests.Groups.States;

/// <summary>A state is written with one class and read with another, as after an edit.</summary>
[Trait("Takes", "medium")]
public sealed class RefactoringTests(RefactoringTests.Silo silo) : IClassFixture<RefactoringTests.Silo>
{
    private readonly GrainId _grain = NewGrain();

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private IReplicationGroup Group => silo.Services(0).GetRequiredService<IReplicationGroup>();

    [Fact]
    public async Task Each_way_to_read_a_state_refuses_it()
    {
        var reference = new StateReference<Plain>(_grain, "stock");
        await Group.TransactAsync(new GroupTransaction().Write(reference, new(10, 3)), Cancelled);
        var version = (await State<Plain>(Group).ReadVersionedAsync(cancellationToken: Cancelled)).Version;
        var state = State<Inserted>(Group);
        var change = await Group.WatchAsync(version - 1, Cancelled).FirstAsync(Cancelled);

        await RefusedAsync("Sold", () => Task.FromResult(state.Value));
        await RefusedAsync("Sold", () => Task.FromResult(Group.Read<Inserted>(change)));
        await RefusedAsync("Sold", async () => await state.ReadAtAsync(version, Cancelled));
        await RefusedAsync("Sold", async () => await state.WatchAsync(version - 1, Cancelled).FirstAsync(Cancelled));
        await RefusedAsync("Sold", async () => await state.ApplyAsync(new Sell(), Cancelled));
        await RefusedAsync("Sold", async () =>
            await Group.TransactAsync(new GroupTransaction().Apply(state.Reference, new Sell()), Cancelled));
        Assert.Equal(new(10, 3), await State<Plain>(Group).ReadAsync(cancellationToken: Cancelled));
    }

    [Fact]
    public async Task Items_of_collections_and_binary_grain_storage_refuse_it()
    {
        var storage = silo.Services(0).GetRequiredService<IGrainStorage>();
        await Group.GetDictionary(new DictionaryReference<int, Plain>(_grain, "map")).SetAsync(
            1, new(10, 3), cancellationToken: Cancelled);
        await Group.GetLog(new LogReference<Plain>(_grain, "log")).AppendAsync(new(10, 3), Cancelled);
        await storage.WriteStateAsync("stored", _grain, new GrainState<Plain>(new(10, 3)));

        await RefusedAsync("Sold", async () => await Group.GetDictionary(new DictionaryReference<int, Inserted>(_grain, "map"))
            .TryGetValueAsync(1, cancellationToken: Cancelled));
        await RefusedAsync(
            "Sold", async () => await Group.GetQueue(new LogReference<Inserted>(_grain, "log")).DequeueAsync(Cancelled));
        await RefusedAsync<UnreadableRecordException>(
            "Sold", () => storage.ReadStateAsync("stored", _grain, new GrainState<Inserted>()));
        await RefusedAsync<UnreadableRecordException>(
            "Available", () => storage.ReadStateAsync("stored", _grain, new GrainState<Worded>()));
    }

    [Fact]
    public async Task A_transactional_state_refuses_it()
    {
        var factory =
            (RaftTransactionalStateStorageFactory)silo.Services(0).GetRequiredService<ITransactionalStateStorageFactory>();
        PendingTransactionState<AsClass> pending =
            new() { SequenceId = 1, TransactionId = "first", State = new() { Available = 10 } };
        await factory.Create<AsClass>("stock", _grain).Store(null, new(), [pending], commitUpTo: 1, abortAfter: null);

        await RefusedAsync<UnreadableRecordException>("Available", factory.Create<WithBase>("stock", _grain).Load);
    }

    [Fact]
    public async Task A_journal_notes_the_members_of_its_events_and_its_view()
    {
        var grain = silo.Grains(0).GetGrain<ITotalGrain>("total");
        await grain.AddAsync(12);

        Assert.Equal(
            ["{|||is} Amount,Text Orleans.Replication.Tests.Booked"],
            await NotesAsync(silo.Services(0), grain.GetGrainId(), count: 1, "(events)"));
        Assert.Equal(["{i} Sum "], await NotesAsync(silo.Services(0), grain.GetGrainId(), count: 1, "(view)"));
    }

    [Fact]
    public async Task The_member_is_named_also_if_Orleans_throws()
    {
        await RefusedAsync("Item", () => EditAsync<Shelf<List<string>>, Shelf<ImmutableList<string>>>(new(["new"], 1)));
        await RefusedAsync("Item", () => EditAsync<Shelf<ImmutableList<string>>, Shelf<List<string>>>(new(["new"], 1)));
        await RefusedAsync("Item", () => EditAsync<Shelf<int>, Shelf<Plain>>(new(5, 1)));
        await RefusedAsync("Item.Available", () => EditAsync<Shelf<Wider>, Shelf<Plain>>(new(new(long.MaxValue, 3), 1)));
        await RefusedAsync("Items", () => EditAsync<Stocks<int>, Stocks<decimal>>(new([100])));
    }

    [Fact]
    public void Without_notes_a_read_is_refused_only_if_all_members_have_changed_their_section()
    {
        var record = Write(new Plain(10, 3), key: []);
        Assert.Contains(
            "'Available'", Assert.Throws<UnreadableStateException>(() => Read<WithIds>(record)).Message,
                StringComparison.Ordinal);
        Assert.Equal(new(10, 3, 0), Read<Inserted>(record));
    }

    [Fact]
    public async Task One_fitting_build_of_several_with_a_shape_is_enough()
    {
        await NoteAsync("{ii|} Sold,Available ");
        await NoteAsync("{ii|} Available,Sold ");
        await NoteAsync("{ii|} Left,Gone ");
        var record = Write(new Plain(10, 3), key: []);

        Assert.Equal(new(10, 3, 0), Read<Appended>(record));
        Assert.Throws<UnreadableStateException>(() => Read<Inserted>(record));
    }

    /// <summary>The record names the class of its items. So it gets another name of equal length, as after an edit.</summary>
    [Fact]
    public async Task The_items_of_a_collection_expression_are_checked_and_the_record_does_not_grow()
    {
        var before = NewGrain();
        var value = new Stocks<Appended>([new(10, 3, 1)]);
        var record = Write(value, StateKey.Encode(before, "stock"));
        Assert.Equal(1 + silo.Services(0).GetRequiredService<Serializer>().SerializeToArray(value).Length + "_{?|}?".Length,
            record.Length);
        foreach (var note in await NotesAsync(silo.Services(0), before, count: 2))
            await NoteAsync(Edit(note));
        var edited = Encoding.Latin1.GetBytes(Edit(Encoding.Latin1.GetString(record)));

        // Both classes have one shape, so only the notes tell them apart.
        Assert.Equal(new(10, 3, 1), Read<Stocks<Inserted>>(edited).Items[0]);
        Assert.Contains(
            "'Sold'", Assert.Single(silo.Log.Of(LogLevel.Warning, _grain.Type.ToString()!)), StringComparison.Ordinal);

        record = Write(new Stocks<Plain>([new(10, 3)]), StateKey.Encode(before, "stock"));
        foreach (var note in await NotesAsync(silo.Services(0), before, count: 3))
            await NoteAsync(Edit(note));
        edited = Encoding.Latin1.GetBytes(Edit(Encoding.Latin1.GetString(record)));
        Assert.Contains(
            "'Items.Available'",
            Assert.Throws<UnreadableStateException>(() => Read<Stocks<Exact>>(edited)).Message, StringComparison.Ordinal);

        static string Edit(string text) =>
            text.Replace("+Appended", "+Inserted", StringComparison.Ordinal).Replace(
                "+Plain", "+Exact", StringComparison.Ordinal);
    }

    [Fact]
    public async Task Notes_are_limited_with_a_warning()
    {
        var store = silo.Services(0).GetRequiredService<IShapeNameStore>();
        for (var i = 0; i <= ShapeNameStore.MaxNotesOfType; i++)
            store.Add(_grain.Type.ToString()!, "stock", $"{{i|}} Member{i} ");
        for (var i = 0; i < 100; i++)
            Write(new Plain(10, 3), StateKey.Encode(_grain, $"made-{i}"));

        await Wait.UntilAsync(
            "the limit is logged", () => Task.FromResult(silo.Log.Of(LogLevel.Warning, "The limits are").Any()));
        Assert.Equal(ShapeNameStore.MaxNotesOfType, (await NotesAsync(silo.Services(0), _grain, ShapeNameStore.MaxNotesOfType)).Count);
        Assert.Single(silo.Log.Of(LogLevel.Warning, "state names of one grain type"));
    }

    internal static GrainId NewGrain() => GrainId.Create($"stock-{Guid.NewGuid():N}", "1");

    internal static async Task<IReadOnlyList<string>> NotesAsync(
        IServiceProvider services, GrainId grain, int count, string name = "stock")
    {
        IReadOnlyList<string> notes = [];
        await Wait.UntilAsync("the members are noted", async () =>
            (notes = await services.GetRequiredService<IShapeNameStore>().ReadAsync(grain.Type.ToString()!, name)).Count >= count);
        return notes;
    }

    internal static Task RefusedAsync(string member, Func<Task> read) =>
        RefusedAsync<ReplicationConfigurationException>(member, read);

    private static async Task RefusedAsync<TError>(string member, Func<Task> read) where TError : Exception =>
        Assert.Contains($"The member '{member}'", (await Assert.ThrowsAsync<TError>(read)).Message, StringComparison.Ordinal);

    private IReplicatedState<T> State<T>(IReplicationGroup group) => group.GetState(new StateReference<T>(_grain, "stock"));

    private async Task<TNew> EditAsync<TOld, TNew>(TOld value)
    {
        var grain = NewGrain();
        await Group.GetState(new StateReference<TOld>(grain, "stock")).WriteAsync(value, cancellationToken: Cancelled);
        return await Group.GetState(new StateReference<TNew>(grain, "stock")).ReadAsync(cancellationToken: Cancelled);
    }

    private async Task NoteAsync(string note) =>
        await silo[0].Group.ProposeAsync(
            TypeNameTable.Add([new(ShapeNameStore.NameOf(_grain.Type.ToString()!, "stock"), note)]), Cancelled);

    private T Read<T>(byte[] record) =>
        silo.Services(0).GetRequiredService<StateSerializer<T>>().Deserialize(new(record), StateKey.Encode(_grain, "stock"));

    private byte[] Write<T>(T value, byte[] key)
    {
        var record = new FieldWriter();
        silo.Services(0).GetRequiredService<StateSerializer<T>>().Serialize(value, record, key);
        return record.ToArray();
    }

    [GenerateSerializer]
    public sealed record Sell : IReplicatedOperation<Inserted, int>
    {
        public OperationResult<Inserted, int> Apply(Inserted state, in OperationContext context) =>
            (state with { Sold = state.Sold + 1 }, 1);
    }

    public sealed class Silo : TestSilos
    {
        public Silo()
            : this(new())
        {
        }

        private Silo(OrdinaryCodeTests.Entries log)
            : base(1, silo => silo.ConfigureLogging(logging => logging.AddProvider(log))
                .Configure<RaftReplicationOptions>(options => options.StrictGrains = false)
                .AddRaftLogConsistencyProvider(LedgerGrain.ProviderName).AddRaftTransactionalStateStorageAsDefault()
                .Services.AddSingleton<IGrainStorageSerializer, OrleansGrainStorageSerializer>()) =>
            Log = log;

        internal OrdinaryCodeTests.Entries Log { get; }
    }
}

/// <summary>The notes of one process reach the others, with and without a replica.</summary>
public sealed class RefactoringOnClientsTests(AccessCluster cluster) : IClassFixture<AccessCluster>
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    [Trait("Takes", "medium")]
    public async Task The_first_read_of_a_client_and_the_leader_refuse_what_another_client_has_stored()
    {
        var writer = await cluster.ConnectAsync(options => options.Seeds = [cluster.Silos.Peer(0)]);
        var reader = await cluster.ConnectAsync(1);
        var grain = RefactoringTests.NewGrain();
        await writer.GetRequiredService<IReplicationGroup>().GetState(new StateReference<Plain>(grain, "stock"))
            .WriteAsync(new(10, 3), cancellationToken: Cancelled);
        Assert.Equal(["{ii|} Available,Sold "], await RefactoringTests.NotesAsync(writer, grain, count: 1));

        var state = reader.GetState(new StateReference<Inserted>(grain, "stock"));
        await RefactoringTests.RefusedAsync("Sold", async () => await state.ReadAsync(cancellationToken: Cancelled));
        await RefactoringTests.RefusedAsync("Sold", async () => await state.ApplyAsync(new RefactoringTests.Sell(), Cancelled));
        Assert.Equal(new(10, 3, 0), await reader.GetState(new StateReference<Appended>(grain, "stock"))
            .ReadAsync(cancellationToken: Cancelled));
    }
}
