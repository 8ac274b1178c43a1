using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Cluster.Stores;

/// <summary>A row that arrives after grains have used the cluster undoes nothing unless an operator decides so.</summary>
[Trait("Takes", "long")]
public sealed class RepeatedMoveTests : StoreMoveSteps
{
    private static readonly StateId X = Id("x"), Y = Id("y"), Z = Id("z");

    [Theory]
    [InlineData(OldKeys.Redis)]
    [InlineData(OldKeys.AdoNet)]
    [Trait("Takes", "longest")]
    public async Task After_a_clear_without_a_record_new_rows_wait_for_the_operator(string format)
    {
        await using var silos = await StartAsync(MoveIn(new(format), [Y]));
        await WaitAsync(silos, In, StoreMovePhase.Complete);
        await RestartAsync(silos, _ => { });
        await silos.Services(0).Storage().WriteNoteAsync(X, "here");
        await silos.Services(0).Storage().WriteNoteAsync(X, null);

        var old = new FakeStates(format) { Address = "right" };
        await RestartAsync(silos, MoveIn(old, [X, Y, Z]));

        await FailsAsync("may have been cleared", () => CallAsync(silos, X));
        Assert.Equal("old y", await CallAsync(silos, Y));
        Assert.Equal(2, Assert.Single((await WaitAsync(silos, In, StoreMovePhase.NeedsAttention)).Unplaced).Rows);
        old.Delete(X);
        await AcceptAsync(silos, In);
        old.IsDown = true;
        Assert.Equal((null, "old z"), (await CallAsync(silos, X), await CallAsync(silos, Z)));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    [Trait("Takes", "longest")]
    public async Task A_corrected_move_does_not_return_a_removed_reminder_by_itself(bool keepsSetting)
    {
        await using var silos = await StartAsync(MoveRemindersIn);
        await AcceptAsync(silos, RemindersIn);
        if (!keepsSetting)
            await RestartAsync(silos, silo => silo.UseRaftReminderService());
        Assert.True(await RemindersOf(silos).RemoveRow(X.Grain, "r", (await RemindersOf(silos).UpsertRow(Reminder(X)))!));

        await Reminders.UpsertRow(Reminder(X));
        await RestartAsync(silos, MoveRemindersIn);
        await silos.Services(0).GetRequiredService<IStoreMoves>().CompareAsync(RemindersIn);

        await Wait.UntilAsync("the row is reported", async () =>
            (await silos.Services(0).StatusAsync(RemindersIn)).Examples.Any(text => text.Contains($"{X.Grain}", StringComparison.Ordinal)));
        Assert.Null(await RemindersOf(silos).ReadRow(X.Grain, "r"));
        await AcceptAsync(silos, RemindersIn);
        Assert.Equal(keepsSetting, await RemindersOf(silos).ReadRow(X.Grain, "r") is null);
    }

    [Fact]
    public async Task After_an_empty_store_a_corrected_silo_reads_reminders_through()
    {
        await using var silos = await StartAsync(MoveRemindersIn);
        await WaitAsync(silos, RemindersIn, StoreMovePhase.NeedsAttention);
        await RestartAsync(silos, MoveRemindersIn);

        await Reminders.UpsertRow(Reminder(X));

        Assert.NotNull(await RemindersOf(silos).ReadRow(X.Grain, "r"));
    }

    [Fact]
    public async Task A_move_with_an_accepted_finding_is_not_complete_before_it_has_read_the_corrected_store()
    {
        await using var silos = await StartAsync(MoveRemindersIn);
        await AcceptAsync(silos, RemindersIn);
        Reminders.IsDown = true;

        await RestartAsync(silos, MoveRemindersIn);

        Assert.NotEqual(StoreMovePhase.Complete, (await silos.Services(0).StatusAsync(RemindersIn)).Phase);
    }

    [Fact]
    [Trait("Takes", "longest")]
    public async Task Reminders_that_were_copied_but_never_judged_are_not_complete_without_the_setting()
    {
        await using var silos = await StartAsync(MoveRemindersIn);
        await AcceptAsync(silos, RemindersIn);
        await RestartAsync(silos, silo => silo.UseRaftReminderService());
        var routes = silos.Services(0).GetRequiredService<DataRoutes>();

        await MigrationTable.ChangeAsync(routes, RemindersIn, progress => progress.Passes = 1, TestContext.Current.CancellationToken);

        Assert.Equal(StoreMovePhase.Waiting, (await silos.Services(0).StatusAsync(RemindersIn)).Phase);
    }

    [Fact]
    public async Task A_write_during_a_late_hand_over_is_a_conflict()
    {
        var (old, token) = (new FakeStates(OldKeys.Redis), TestContext.Current.CancellationToken);
        await using var silos = await StartAsync(MoveIn(old, [X]));
        await WaitAsync(silos, In, StoreMovePhase.Complete);
        var (rows, moves) = (StateMigrations.Of(silos.Services(0), Notes.Provider).Rows, silos.Services(0).GetRequiredService<IStoreMoves>());
        old.Put(X, "late");

        // The first of the three writes of a hand-over.
        var (row, record) = ((await rows.FindAsync(X, token))!, await rows.Records.FindAsync(rows.KeyOf(X), token));
        var payload = await old.FindAsync(row.Key, token);
        await rows.PutAsync([row with { Hash = MigratedRow.HashOf(payload), Payload = payload, Expected = record!.Value.Version }], token);
        await silos.Services(0).Storage().WriteNoteAsync(X, "here");
        await moves.CompareAsync(In);
        await Wait.UntilAsync("the hand-over has ended", async () => await rows.FindAsync(X, token) is { Expected: null });
        await moves.CompareAsync(In);

        Assert.Equal(1, (await WaitAsync(silos, In, StoreMovePhase.NeedsAttention)).Conflicts);
        await AcceptAsync(silos, In);
        Assert.Equal("here", await CallAsync(silos, X));
    }
}
