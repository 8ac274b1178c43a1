using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Orleans.Configuration;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Cluster.Stores;

/// <summary>The steps that the tests of moves with stores in memory share.</summary>
public abstract class StoreMoveSteps
{
    private protected const string In = "move-in/storage/notes";
    private protected const string Out = "move-out/storage/notes";
    private protected const string RemindersIn = "move-in/reminders";

    private protected static readonly StateId A = Id("a"), B = Id("b"), C = Id("c"), D = Id("d");

    private protected FakeReminders Reminders { get; } = new();

    private protected TaskCompletionSource Scans { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    private protected Action<ISiloBuilder> Setting { get; set; } = _ => { };

    private protected bool DeletesOnClear { get; set; } = true;

    private protected static StateId Id(string key, string type = "textnote") => new(GrainId.Create(type, key), "note");

    private protected static ReminderEntry Reminder(StateId state, int hours = 1) =>
        new() { GrainId = state.Grain, ReminderName = "r", StartAt = DateTime.UtcNow.Date.AddDays(20), Period = TimeSpan.FromHours(hours) };

    private protected static IReminderTable RemindersOf(TestSilos silos) => silos.Services(0).GetRequiredService<IReminderTable>();

    private protected static async Task<List<string?>> ReadAsync(IGrainStorage storage, params StateId[] states) =>
        [.. await Task.WhenAll(states.Select(storage.ReadNoteAsync))];

    private protected static Action<ISiloBuilder> MoveIn(
        FakeStates old, StateId[] rows, string name = Notes.Provider, Action<StateMoveInOptions>? configure = null) =>
        silo => StateMigrationIn.Add(silo.Services, name, configure, (services, _) =>
        {
            old.Serializer = new JsonGrainStorageSerializer(services.GetRequiredService<OrleansJsonSerializer>());
            foreach (var row in rows)
                old.Put(row, $"old {row.Grain.Key}");
            return old;
        });

    private protected static async Task<StoreMoveStatus> WaitAsync(TestSilos silos, string move, StoreMovePhase phase)
    {
        StoreMoveStatus? status = null;
        await Wait.UntilAsync($"{move} is {phase}", async () => (status = await silos.Services(0).StatusAsync(move)).Phase == phase);
        return status!;
    }

    private protected static async Task<StoreMoveStatus> AcceptAsync(TestSilos silos, string move)
    {
        await WaitAsync(silos, move, StoreMovePhase.NeedsAttention);
        await silos.Services(0).GetRequiredService<IStoreMoves>().CompareAsync(move, acceptConflicts: true);
        return await WaitAsync(silos, move, StoreMovePhase.Complete);
    }

    private protected static Task<string?> CallAsync(TestSilos silos, StateId state) => silos.Grains(0).GetGrain<INote>(state.Grain).Read();

    private protected static async Task FailsAsync(string remedy, Func<Task> call) =>
        Assert.Contains(remedy, (await Assert.ThrowsAnyAsync<Exception>(call)).ToString(), StringComparison.Ordinal);

    private protected Task RestartAsync(TestSilos silos, Action<ISiloBuilder> setting)
    {
        Setting = setting;
        return silos.RestartAsync(0);
    }

    /// <summary>Runs the check itself. On a busy machine, a probe could get the previous result.</summary>
    private protected static Task<HealthCheckResult> CheckAsync(TestSilos silos)
    {
        var alarm = Alarms.Checked.Single(alarm => alarm.Name == "stores");
        return alarm.Check!(silos.Services(0)).CheckHealthAsync(new() { Registration = alarm.ToRegistration() });
    }

    private protected void MoveRemindersIn(ISiloBuilder silo) => silo.MoveRemindersFrom(old => old.Services.AddSingleton<IReminderTable>(Reminders));

    private protected Task<TestSilos> StartAsync(Action<ISiloBuilder> setting, short count = 1)
    {
        Setting = setting;
        return TestSilos.CreateAsync(count, silo =>
        {
            silo.Services.AddHealthChecks().AddRaftReplicationHealthChecks();
            Setting(silo.AddRaftGrainStorage(Notes.Provider, options => options.DeleteStateOnClear = DeletesOnClear));
        });
    }
}
