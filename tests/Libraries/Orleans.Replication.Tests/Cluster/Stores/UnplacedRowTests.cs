using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.EventSourcing.LogStorage;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Transactions;

namespace Orleans.Replication.Tests.Cluster.Stores;

/// <summary>A move in is complete only when each row is where its grain reads it, or is accepted.</summary>
[Trait("Takes", "long")]
public sealed class UnplacedRowTests : StoreMoveSteps
{
    private static readonly StateId Diary = new(GrainId.Create("journalednote", "x"), typeof(JournaledNoteGrain).FullName!);
    private static readonly StateId Deed = new(GrainId.Create("transactionalnote", "x"), "deed");
    private static readonly StateId X = Id("x"), Y = Id("y"), Z = Id("z");

    [Theory]
    [InlineData(OldKeys.Redis)]
    [InlineData(OldKeys.AdoNet)]
    public async Task Journals_and_transactional_states_fail_until_they_have_their_former_providers(string format)
    {
        var old = new FakeStates(format) { Hold = Scans.Task };
        var move = MoveIn(old, [X]) + (silo => silo.UseTransactions());
        await using var silos = await StartAsync(
            move + (silo => silo.AddRaftLogConsistencyProvider(Notes.Provider).AddRaftTransactionalStateStorage(Notes.Provider)));
        old.Put(Diary, new LogStateWithMetaData<Note> { Log = { new() { Text = "old" } } });
        PutDeed(old);

        await RequireFailuresAsync();
        Scans.SetResult();
        Assert.Equal([1, 1], (await WaitAsync(silos, In, StoreMovePhase.NeedsAttention)).Unplaced.Select(rows => rows.Rows));
        await RequireFailuresAsync();
        Assert.Equal(("old x", "new"), (await CallAsync(silos, X), await silos.Grains(0).GetGrain<IDiary>("y").Append("new")));
        await RestartAsync(silos, move + (silo => silo.AddLogStorageBasedLogConsistencyProvider(Notes.Provider)
            .Configure<RaftReplicationOptions>(options => options.CatalogChanges = ["grain/journalednote@1", "grain/transactionalnote/deed@1"])));

        Assert.Empty((await WaitAsync(silos, In, StoreMovePhase.Complete)).Unplaced);
        old.IsDown = true;
        Assert.Equal("old!", await silos.Grains(0).GetGrain<IDiary>("x").Append("!"));
        Assert.Equal("old!", await silos.Grains(0).GetGrain<IDeed>("x").Append("!"));

        async Task RequireFailuresAsync()
        {
            await FailsAsync("former log-consistency provider", () => silos.Grains(0).GetGrain<IDiary>("x").Append("lost"));
            await FailsAsync("AddRaftTransactionalStateStorage", () => silos.Grains(0).GetGrain<IDeed>("x").Append("lost"));
        }
    }

    [Theory]
    [InlineData(OldKeys.Redis, OldKeys.RedisByGrain)]
    [InlineData(OldKeys.RedisByGrain, OldKeys.Redis)]
    [Trait("Takes", "longest")]
    public async Task A_wrong_key_format_fails_the_grains_until_it_is_corrected(string right, string wrong)
    {
        var old = new FakeStates(right) { KeyFormat = wrong, Hold = Scans.Task };
        await using var silos = await StartAsync(MoveIn(old, [X, Id("y/z")]));

        await FailsAsync("UseGetRedisKeyIgnoringGrainType", () => CallAsync(silos, X));
        Scans.SetResult();
        Assert.Equal(2, Assert.Single((await WaitAsync(silos, In, StoreMovePhase.NeedsAttention)).Unplaced).Rows);
        await FailsAsync("UseGetRedisKeyIgnoringGrainType", () => CallAsync(silos, Id("y/z")));
        Assert.Null(await CallAsync(silos, Z));
        await RestartAsync(silos, MoveIn(old = new(right), [X, Id("y/z")]));

        Assert.Equal("old x", await CallAsync(silos, X));
        await WaitAsync(silos, In, StoreMovePhase.Complete);
        old.IsDown = true;
        Assert.Equal("old y/z", await CallAsync(silos, Id("y/z")));
    }

    [Theory]
    [InlineData(OldKeys.Redis)]
    [InlineData(OldKeys.AdoNet)]
    public async Task A_corrected_move_keeps_both_values_of_a_state_that_was_changed_here_and_ignores_a_fence(string format)
    {
        var old = new FakeStates(format) { Address = "right", Hold = Scans.Task };
        Action<ISiloBuilder> transactions = silo => silo.UseTransactions();
        await using var silos = await StartAsync(transactions + MoveIn(new(format), [], configure: move => move.AllowEmptyStore = true));
        await WaitAsync(silos, In, StoreMovePhase.Complete);
        await silos.Services(0).Storage().WriteNoteAsync(X, "here");
        await silos.Services(0).Storage().WriteNoteAsync(Y, null);
        await silos.Grains(0).GetGrain<IDeed>("x").Activate();

        await RestartAsync(silos, transactions + MoveIn(old, [X, Y, Z]));
        PutDeed(old);
        Scans.SetResult();

        Assert.Equal(2, (await WaitAsync(silos, In, StoreMovePhase.NeedsAttention)).Conflicts);
        Assert.Equal(0, (await AcceptAsync(silos, In)).Conflicts);
        Assert.Equal(("here", null, "old z"), (await CallAsync(silos, X), await CallAsync(silos, Y), await CallAsync(silos, Z)));
        Assert.Equal("old!", await silos.Grains(0).GetGrain<IDeed>("x").Append("!"));
        var rows = StateMigrations.Of(silos.Services(0), Notes.Provider).Rows;
        var kept = await rows.Records.Route.All()[0].ScanAsync(new("grain-storage", [rows.AllRows]), TestContext.Current.CancellationToken)
            .SelectMany(page => page.Records).Select(record => System.Text.Encoding.UTF8.GetString(record.Value.Span)).ToListAsync();
        Assert.All(["old x", "old y"], text => Assert.Contains(kept, record => record.Contains(text, StringComparison.Ordinal)));
    }

    [Fact]
    public async Task An_acceptance_covers_only_the_listed_rows_and_deletes_none()
    {
        var (old, gone) = (new FakeStates(OldKeys.Redis) { Hold = Scans.Task }, Id("a/b", "gone"));
        await using var silos = await StartAsync(MoveIn(old, [X, gone], "second") + (silo => silo.AddRaftGrainStorage("second")));
        var (moves, name) = (silos.Services(0).GetRequiredService<IStoreMoves>(), "move-in/storage/second");
        await WaitAsync(silos, name, StoreMovePhase.Copying);
        await moves.CompareAsync(name, acceptConflicts: true);
        Scans.SetResult();

        Assert.Equal(2, (await WaitAsync(silos, name, StoreMovePhase.NeedsAttention)).Unplaced.Count(rows => !rows.IsAccepted));
        await FailsAsync("call for 'notes'", () => CallAsync(silos, X));
        await AcceptAsync(silos, name);
        Assert.Null(await CallAsync(silos, X));
        old.Put(Id("c", "gone"), "late");
        await moves.CompareAsync(name);

        Assert.Equal(2, Assert.Single((await WaitAsync(silos, name, StoreMovePhase.NeedsAttention)).Unplaced, rows => !rows.IsAccepted).Rows);
        Assert.Equal("old a/b", await silos.Services(0).Storage("second").ReadNoteAsync(gone));
    }

    [Fact]
    [Trait("Takes", "longest")]
    public async Task A_mapping_of_one_class_takes_no_row_from_another()
    {
        var state = new StateId(GrainId.Create("numbernote", "5"), "state");
        await using var silos = await StartAsync(MoveIn(new(OldKeys.AdoNet), [state], configure: move => move.MapState<OtherNumberNoteGrain>("state")));
        await WaitAsync(silos, In, StoreMovePhase.Complete);

        Assert.Equal("old 5", await CallAsync(silos, state));
    }

    [Fact]
    [Trait("Takes", "longest")]
    public async Task A_row_is_placed_if_only_a_silo_that_does_not_run_the_move_has_its_class()
    {
        var move = MoveIn(new(OldKeys.AdoNet), [X]);
        await using var silos = await StartAsync(
            move + (silo => silo.Services.PostConfigure<GrainTypeOptions>(types => types.Classes.Remove(typeof(TextNoteGrain)))), count: 3);
        await WaitAsync(silos, In, StoreMovePhase.NeedsAttention);

        // The oldest silo runs the move.
        await RestartAsync(silos, move);

        await WaitAsync(silos, In, StoreMovePhase.Complete);
        Assert.NotEqual(silos.Address(0), MigrationSilos.Read(silos.Services(0), In).Runner);
    }

    [Theory]
    [InlineData(OldKeys.RedisByGrain, OldKeys.Redis, "", false)]
    [InlineData(OldKeys.RedisByGrain, OldKeys.Redis, "", true)]
    [InlineData(OldKeys.AdoNet, OldKeys.AdoNet, "0+", false)]
    public async Task Rows_that_an_earlier_release_has_misplaced_are_recovered(string stored, string told, string prefix, bool keepsSetting)
    {
        DeletesOnClear = false;
        var move = MoveIn(new(stored) { KeyFormat = told }, [Id($"{prefix}x"), Id($"{prefix}y"), Id($"{prefix}z/1")]);
        await using var silos = await StartAsync(move);
        await (stored == told ? WaitAsync(silos, In, StoreMovePhase.Complete) : AcceptAsync(silos, In));
        await silos.Services(0).Storage().WriteNoteAsync(Y, "here");
        await ForgetCheckAsync(silos);

        await RestartAsync(silos, keepsSetting ? move : _ => { });

        Assert.Equal(($"old {prefix}x", "here"), (await CallAsync(silos, X), await CallAsync(silos, Y)));
        Assert.Equal($"old {prefix}z/1", await CallAsync(silos, Id("z/1")));
        await silos.Services(0).GetRequiredService<IStoreMoves>().CompareAsync(In);
        await Wait.UntilAsync("the conflict is listed", async () => (await silos.Services(0).StatusAsync(In)).Conflicts > 0);
        var status = await WaitAsync(silos, In, StoreMovePhase.Complete);
        Assert.Equal((1, 1), (status.Conflicts, status.Unplaced.Count));
        Assert.Contains("Warning", status.Summary, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Takes", "longest")]
    public async Task A_state_that_an_earlier_release_may_have_deleted_returns_only_when_it_is_accepted(bool movesAgain)
    {
        await using var silos = await StartAsync(MoveIn(new(OldKeys.RedisByGrain) { KeyFormat = OldKeys.Redis }, [X]));
        await AcceptAsync(silos, In);
        await ForgetCheckAsync(silos);

        await RestartAsync(silos, movesAgain ? MoveIn(new(OldKeys.RedisByGrain), [X]) : _ => { });

        if (movesAgain)
        {
            await FailsAsync("may have been cleared", () => CallAsync(silos, X));
            await AcceptAsync(silos, In);
        }
        else
        {
            Assert.Null(await silos.Services(0).Storage().ReadNoteAsync(X));
            Assert.Contains((await silos.Services(0).StatusAsync(In)).Unplaced, rows => rows.Examples.Contains("row 'textnote/x/note'"));
            await silos.Services(0).GetRequiredService<IStoreMoves>().CompareAsync(In, acceptConflicts: true);
        }

        Assert.Equal("old x", await CallAsync(silos, X));
    }

    [Fact]
    [Trait("Takes", "longest")]
    public async Task A_key_that_only_looks_misplaced_goes_to_no_other_grain()
    {
        DeletesOnClear = false;
        await using var silos = await StartAsync(MoveIn(new(OldKeys.AdoNet), [Id("0+x"), Y]));
        await WaitAsync(silos, In, StoreMovePhase.Complete);
        await ForgetCheckAsync(silos);

        Assert.Equal((null, "old 0+x"), (await CallAsync(silos, X), await CallAsync(silos, Id("0+x"))));
    }

    [Fact]
    [Trait("Takes", "longest")]
    public async Task A_row_with_other_hashes_can_be_accepted_but_a_silo_with_a_wrong_hasher_fails()
    {
        var move = MoveIn(new(OldKeys.AdoNet) { HasOtherHash = row => row.Contains("/y", StringComparison.Ordinal) }, [X, Y]);
        await using var silos = await StartAsync(move);
        await WaitAsync(silos, In, StoreMovePhase.NeedsAttention);

        await RestartAsync(silos, MoveIn(new(OldKeys.AdoNet) { HasOtherHash = _ => true }, [X, Z]));
        await FailsAsync("hashes do not fit", () => CallAsync(silos, Z));
        await RestartAsync(silos, move);
        await silos.Services(0).GetRequiredService<IStoreMoves>().CompareAsync(In);

        Assert.Equal(1, Assert.Single((await AcceptAsync(silos, In)).Unplaced).Rows);
        Assert.Equal("old x", await CallAsync(silos, X));
    }

    [Fact]
    public async Task A_rehearsal_counts_the_rows_of_each_class_and_stores_nothing()
    {
        using var folder = new TestFolder();
        var (old, data) = (new FakeStates(OldKeys.Redis), Path.Combine(folder.Path, "data"));
        await Task.WhenAll(Reminders.UpsertRow(Reminder(X)), Reminders.UpsertRow(Reminder(Id("x", "gone"))));
        await using var silo = TestSilo.Create(MoveIn(old, [X, Y, Id("x", "gone")]) + MoveRemindersIn + (silo => silo
            .AddRaftReplication(options => options.DataDirectory = data).UseRaftClustering().AddRaftGrainStorage(Notes.Provider)));
        var host = silo.Services.GetRequiredService<IHost>();
        Assert.All(await StoreRehearsal.RunAsync(host), move => Assert.Contains("'gone'", Assert.Single(move.Unplaced).Kind, StringComparison.Ordinal));
        old.Put(Z, new List<int> { 1 });

        var moves = await StoreRehearsal.RunAsync(host);

        Assert.Equal([(In, 2), (RemindersIn, 1)], moves.Select(move => (move.Name, move.RowsByClass[typeof(TextNoteGrain).FullName!])));
        Assert.Contains("cannot deserialize its state 'note': 1 rows, such as row 'textnote/z/note'", $"{moves[0]}", StringComparison.Ordinal);
        Assert.False(Directory.Exists(data));
    }

    private static void PutDeed(FakeStates old) =>
        old.Put(Deed, new TransactionalStateRecord<Note> { CommittedState = new() { Text = "old" }, CommittedSequenceId = 1 });

    /// <summary>Leaves the records as release 0.2.0 has written them.</summary>
    private static async Task ForgetCheckAsync(TestSilos silos)
    {
        var (routes, token) = (silos.Services(0).GetRequiredService<DataRoutes>(), TestContext.Current.CancellationToken);
        await MigrationTable.ChangeAsync(routes, In, progress => progress.Listed.Clear(), token);
        await MigrationTable.ChangeAsync(routes, In, progress => progress.Accepted.Clear(), token);
        var catalog = await routes.ReadCatalogAsync(token);
        var change = new CatalogChange { Put = { new CatalogEntry(catalog.Find(In)!) { IsChecked = false } } };
        await routes.ClientOf(ReplicationGroups.Default).ProposeAsync(CatalogTable.Change(catalog, change), token);
        await Wait.UntilAsync("the silo has the catalog", () => Task.FromResult(new MigrationMark(routes, In).IsUnchecked));
    }
}
