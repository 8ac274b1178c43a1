using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Orleans.Replication.Data;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Cluster.Stores;

/// <summary>The rules of moves from and to other stores, with stores in memory. <see cref="RealStoreTests"/> has the real ones.</summary>
public sealed class StoreMoveTests : StoreMoveSteps
{
    [Fact]
    [Trait("Takes", "long")]
    public async Task A_copy_that_has_read_its_rows_long_ago_replaces_no_write_and_no_clear()
    {
        var old = new FakeStates(OldKeys.Redis) { Hold = Scans.Task };
        await using var silos = await StartAsync(MoveIn(old, [A, B, C, D]));
        var storage = silos.Services(0).Storage();

        await storage.WriteNoteAsync(A, "newer");
        await storage.WriteNoteAsync(B, null);
        await Assert.ThrowsAsync<InconsistentStateException>(() => storage.WriteStateAsync(D.Name, D.Grain, new GrainState<Note>(new())));
        old.IsDown = true;
        Assert.Contains(
            "old store",
            (await Assert.ThrowsAsync<RaftGrainStorageException>(() => storage.ReadNoteAsync(C))).Message,
            StringComparison.Ordinal);
        old.IsDown = false;
        Scans.SetResult();
        var status = await WaitAsync(silos, In, StoreMovePhase.Complete);
        old.IsDown = true;

        Assert.Equal((4, 0), (status.Rows, status.LateRows));
        Assert.Equal(["newer", null, "old c", "old d", null], await ReadAsync(storage, A, B, C, D, Id("new")));
        await storage.WriteNoteAsync(C, null);
        Assert.Null(await storage.ReadNoteAsync(C));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Writes_to_the_old_store_are_copied_or_reported_as_conflicts()
    {
        var old = new FakeStates(OldKeys.Redis);
        await using var silos = await StartAsync(MoveIn(old, [A, B, C]));
        var (storage, moves) = (silos.Services(0).Storage(), silos.Services(0).GetRequiredService<IStoreMoves>());
        await WaitAsync(silos, In, StoreMovePhase.Complete);
        await storage.WriteNoteAsync(B, "here");

        old.Put(A, "late");
        old.Put(B, "there");
        old.Delete(C);
        old.Put(D, "late");
        await moves.CompareAsync(In);
        var status = await WaitAsync(silos, In, StoreMovePhase.NeedsAttention);

        Assert.Equal((2, 2), (status.LateRows, status.Conflicts));
        Assert.Contains(status.Examples, example => example.Contains(B.Grain.ToString(), StringComparison.Ordinal));
        Assert.Equal(HealthStatus.Degraded, (await CheckAsync(silos)).Status);
        await moves.CompareAsync(In, acceptConflicts: true);
        await WaitAsync(silos, In, StoreMovePhase.Complete);
        await moves.CompareAsync(In);
        await WaitAsync(silos, In, StoreMovePhase.Complete);
        Assert.Equal(["late", "here", "old c", "late"], await ReadAsync(storage, A, B, C, D));
        Assert.Equal(HealthStatus.Healthy, (await CheckAsync(silos)).Status);
        await Assert.ThrowsAsync<ArgumentException>(() => moves.CompareAsync("move-in/storage/other"));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Without_the_setting_a_silo_fails_for_all_that_is_not_copied()
    {
        var old = new FakeStates(OldKeys.Redis) { Hold = Scans.Task };
        await Reminders.UpsertRow(Reminder(A));
        Reminders.RefusesRanges = true;
        await using var silos = await StartAsync(MoveIn(old, [A, B]) + MoveRemindersIn);
        Assert.Equal("old a", await silos.Services(0).Storage().ReadNoteAsync(A));
        Assert.NotNull(await RemindersOf(silos).ReadRow(A.Grain, "r"));

        Setting = silo => silo.UseRaftReminderService();
        await silos.RestartAsync(0);

        var storage = silos.Services(0).Storage();
        Assert.Equal("old a", await storage.ReadNoteAsync(A));
        var error = await Assert.ThrowsAsync<RaftGrainStorageException>(() => storage.ReadNoteAsync(B));
        Assert.Contains("Add the setting again", error.Message, StringComparison.Ordinal);
        await Assert.ThrowsAsync<RaftGrainStorageException>(() => storage.WriteStateAsync(B.Name, B.Grain, new GrainState<Note>(new())));
        await Assert.ThrowsAsync<ReplicationConfigurationException>(() => RemindersOf(silos).ReadRows(0, 0));
        Assert.Equal(HealthStatus.Unhealthy, (await CheckAsync(silos)).Status);
        Assert.Equal(StoreMovePhase.Waiting, (await silos.Services(0).StatusAsync(In)).Phase);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Rows_without_a_grain_type_wait_for_their_grains_after_the_old_store_is_gone()
    {
        var (first, second) = (Id("5", "one"), Id("5", "two"));
        await using var silos = await StartAsync(MoveIn(new(OldKeys.AdoNet), [first, A, B]));
        Assert.Equal(3, (await WaitAsync(silos, In, StoreMovePhase.Complete)).WaitingRows);
        Setting = _ => { };
        await silos.RestartAsync(0);
        var storage = silos.Services(0).Storage();

        // A grain with another type of state does not take the row away.
        var stranger = GrainId.Create("stranger", "a");
        await Assert.ThrowsAsync<UnreadableRecordException>(() => storage.ReadStateAsync("note", stranger, new GrainState<List<int>>()));
        await storage.WriteNoteAsync(first, "newer");
        await storage.WriteNoteAsync(B, null);

        Assert.Equal(["newer", "old 5", "old a", null, null], await ReadAsync(storage, first, second, A, B, Id("b", "two")));
        Assert.Equal(HealthStatus.Healthy, (await CheckAsync(silos)).Status);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_move_waits_while_a_silo_may_write_to_the_old_store()
    {
        var old = new FakeStates(OldKeys.Redis);
        await using var silos = await StartAsync(_ => { }, count: 3);
        Setting = MoveIn(old, [A]);
        await silos.RestartAsync(0);

        var error = await Assert.ThrowsAsync<RaftGrainStorageException>(() => silos.Services(0).Storage().ReadNoteAsync(A));
        Assert.Contains(silos.Address(1).ToParsableString(), error.Message, StringComparison.Ordinal);

        await silos.RestartAsync(1);
        await silos.RestartAsync(2);
        await WaitAsync(silos, In, StoreMovePhase.Complete);
        Assert.Equal("old a", await silos.Services(2).Storage().ReadNoteAsync(A));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task An_empty_old_store_is_taken_for_a_wrong_setting()
    {
        await using var silos = await StartAsync(MoveIn(new(OldKeys.Redis), []) + MoveRemindersIn);

        var error = await Assert.ThrowsAsync<RaftGrainStorageException>(() => silos.Services(0).Storage().ReadNoteAsync(A));

        Assert.Contains("no state of the service 'test'", error.Message, StringComparison.Ordinal);
        Assert.Contains("AllowEmptyStore", (await silos.Services(0).StatusAsync(In)).Summary, StringComparison.Ordinal);
        await RemindersOf(silos).UpsertRow(Reminder(A));
        Assert.DoesNotContain("can go", (await AcceptAsync(silos, In)).Summary, StringComparison.Ordinal);
        Assert.Contains("can go", (await AcceptAsync(silos, RemindersIn)).Summary, StringComparison.Ordinal);
        Assert.Null(await CallAsync(silos, A));
    }

    [Theory]
    [Trait("Takes", "long")]
    [InlineData("serializer", "GrainStorageSerializer")]
    [InlineData("keys", "GetStorageKey")]
    [InlineData("provider", "AddRaftGrainStorage")]
    [InlineData("target", "another storage provider")]
    [InlineData("name", "StoreName")]
    public async Task A_setting_that_would_not_find_the_data_stops_the_start(string mistake, string advice)
    {
        using var folder = new TestFolder();
        var error = await Assert.ThrowsAsync<OrleansConfigurationException>(async () =>
        {
            await using var silo = TestSilo.CreateAlone(silo =>
            {
                silo.AddRaftReplication(options => options.DataDirectory = folder.Path).AddRaftGrainStorageAsDefault();
                silo.MoveStatesFromRedis(mistake == "provider" ? "other" : "Default", redis =>
                {
                    redis.CreateMultiplexer = _ => throw new InvalidOperationException("The silo must not connect.");
                    redis.GetStorageKey = mistake == "keys" ? (_, grain) => $"app:{grain}" : null;
                    if (mistake == "serializer")
                        redis.GrainStorageSerializer = new OrleansGrainStorageSerializer(null!);
                }, move => move.StoreName = mistake == "name" ? null : "old");
                if (mistake == "target")
                    silo.MoveStatesTo("Default", "missing");
            });
            await silo.StartAsync();
        });

        Assert.Contains(advice, error.Message, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_move_of_only_the_reminders_asks_about_the_states()
    {
        await Reminders.UpsertRow(Reminder(A));
        await using var silos = await StartAsync(MoveRemindersIn);

        await Wait.UntilAsync("the states are listed", async () => (await silos.Services(0).StatusAsync(RemindersIn)).Unplaced.Count > 0);

        Assert.Contains("MoveStatesFrom", Assert.Single((await AcceptAsync(silos, RemindersIn)).Unplaced).Remedy, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_removed_reminder_does_not_come_back_and_late_changes_are_found()
    {
        await Task.WhenAll(Reminders.UpsertRow(Reminder(A)), Reminders.UpsertRow(Reminder(B)), Reminders.UpsertRow(Reminder(C)));
        Reminders.RefusesRanges = true;
        await using var silos = await StartAsync(MoveIn(new(OldKeys.Redis), [A]) + MoveRemindersIn);
        var (table, moves) = (RemindersOf(silos), silos.Services(0).GetRequiredService<IStoreMoves>());

        Assert.True(await table.RemoveRow(A.Grain, "r", (await table.ReadRow(A.Grain, "r"))!.ETag!));
        await table.UpsertRow(Reminder(B, hours: 2));
        Reminders.IsDown = true;
        await Assert.ThrowsAsync<ReplicationUnavailableException>(() => table.ReadRow(C.Grain, "r"));
        (Reminders.IsDown, Reminders.RefusesRanges) = (false, false);
        await WaitAsync(silos, RemindersIn, StoreMovePhase.Complete);
        await Task.WhenAll(Reminders.UpsertRow(Reminder(B, hours: 3)), Reminders.UpsertRow(Reminder(C, hours: 4)));
        await moves.CompareAsync(RemindersIn);
        var status = await WaitAsync(silos, RemindersIn, StoreMovePhase.NeedsAttention);

        Assert.Equal((1, 1), (status.LateRows, status.Conflicts));
        Assert.Equal([2, 4], (await table.ReadRows(0, 0)).Reminders.Select(row => row.Period.Hours).Order());
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task After_all_was_equal_no_write_misses_the_target_and_no_pass_overwrites_it()
    {
        var target = new FakeStates(OldKeys.Redis) { IsDown = true };
        await using var silos = await StartAsync(_ => { });

        // Without a row, all would be equal although the target is down.
        await silos.Services(0).Storage().WriteNoteAsync(A, "before the move");
        Setting = silo => silo.MoveStatesTo(Notes.Provider, "target").Services.AddKeyedSingleton<IGrainStorage>("target", target);
        await silos.RestartAsync(0);
        await WaitAsync(silos, Out, StoreMovePhase.NeedsAttention);
        var (storage, moves) = (silos.Services(0).Storage(), silos.Services(0).GetRequiredService<IStoreMoves>());
        target.Serializer = silos.Services(0).GetRequiredService<IGrainStorageSerializer>();
        target.Put(B, "stale");
        await storage.WriteNoteAsync(A, "one");
        await storage.WriteNoteAsync(B, null);
        target.IsDown = false;
        await moves.CompareAsync(Out);
        await Wait.UntilAsync("both are copied", async () => (await silos.Services(0).StatusAsync(Out)).LateRows >= 2);
        await moves.CompareAsync(Out);
        await WaitAsync(silos, Out, StoreMovePhase.Complete);
        await storage.WriteNoteAsync(C, "two");
        Assert.Equal(["one", null, "two"], await ReadAsync(target, A, B, C));

        target.IsDown = true;
        Assert.True((await Assert.ThrowsAsync<RaftGrainStorageException>(() => storage.WriteNoteAsync(C, "three"))).OutcomeUnknown);
        Assert.NotEqual(StoreMovePhase.Complete, (await silos.Services(0).StatusAsync(Out)).Phase);
        target.IsDown = false;
        target.Put(A, "after the switch");
        await moves.CompareAsync(Out);

        Assert.Equal(2, (await WaitAsync(silos, Out, StoreMovePhase.NeedsAttention)).Conflicts);
        Assert.Equal("after the switch", await target.ReadNoteAsync(A));
        await moves.CompareAsync(Out, acceptConflicts: true);
        await WaitAsync(silos, Out, StoreMovePhase.Complete);
        Assert.Equal(["one", "three"], await ReadAsync(target, A, C));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_second_store_is_read_through_and_a_new_address_of_the_same_store_stops_nothing()
    {
        await using var silos = await StartAsync(MoveIn(new(OldKeys.Redis), [A]));
        await WaitAsync(silos, In, StoreMovePhase.Complete);
        Setting = MoveIn(new(OldKeys.Redis) { Address = "renamed" }, [A]);
        await silos.RestartAsync(0);
        Assert.Equal(["old a", null], await ReadAsync(silos.Services(0).Storage(), A, D));
        await WaitAsync(silos, In, StoreMovePhase.Complete);

        Setting = MoveIn(new(OldKeys.Redis) { Address = "second", Hold = Scans.Task }, [B, C]);
        await silos.RestartAsync(0);

        Assert.Equal(["old a", "old b", null], await ReadAsync(silos.Services(0).Storage(), A, B, D));
        Assert.NotEqual(StoreMovePhase.Complete, (await silos.Services(0).StatusAsync(In)).Phase);
        Scans.SetResult();
        await WaitAsync(silos, In, StoreMovePhase.NeedsAttention);
        await silos.Services(0).GetRequiredService<IStoreMoves>().CompareAsync(In, acceptConflicts: true);
        await WaitAsync(silos, In, StoreMovePhase.Complete);
        Assert.Equal(["old a", "old b", "old c"], await ReadAsync(silos.Services(0).Storage(), A, B, C));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Providers_that_share_a_store_keep_no_copy_of_each_others_states()
    {
        var (old, note) = (new FakeStates(OldKeys.Redis), Id("n", "textnote"));
        await Reminders.UpsertRow(Reminder(A));
        await using var silos = await StartAsync(MoveIn(old, [note]) + MoveIn(old, [note], "second") + MoveRemindersIn
            + (silo => silo.AddRaftGrainStorage("second")));
        Assert.Equal(0, Assert.Single((await AcceptAsync(silos, "move-in/storage/second")).Unplaced).Rows);
        foreach (var move in (string[])[In, RemindersIn])
            await WaitAsync(silos, move, StoreMovePhase.Complete);

        var usage = await silos.Services(0).GetRequiredService<DataUsage>().MeasureAsync(TestContext.Current.CancellationToken);

        Assert.Equal("old n", await silos.Services(0).Storage().ReadNoteAsync(note));
        Assert.DoesNotContain(usage.Rows, row => row.Provider == "storage/second" || row.IsUnused);
        Assert.Contains(usage.Rows, row => row.Provider == RemindersIn);
    }
}
