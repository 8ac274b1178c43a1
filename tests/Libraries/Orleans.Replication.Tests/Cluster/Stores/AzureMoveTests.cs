using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Replication.Tests.Cluster.BackupSchedule;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Cluster.Stores;

/// <summary>States move out to Orleans' providers for Azure, and reminders move in.</summary>
[Trait("Takes", "long")]
public sealed class AzureMoveTests
{
    private const string ToBlobs = "to-blobs";
    private const string ToTable = "to-table";

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task States_move_out_and_reminders_in_and_two_keys_of_one_row_are_named()
    {
        await using var server = await AzuriteServer.StartAsync();
        using var folder = new TestFolder();
        var (slash, twin, other) = (State("eu/7"), State("eu_7"), State("a#b?c"));
        await using (var old = TestSilo.CreateAlone(silo => UseAzureReminders(AddRaft(silo))))
        {
            await old.StartAsync(Cancelled);
            await old.Services.GetRequiredService<IReminderTable>().UpsertRow(new()
            {
                GrainId = slash.Grain,
                ReminderName = "due",
                StartAt = DateTime.UtcNow.AddDays(1),
                Period = TimeSpan.FromDays(1),
            });
            foreach (var (provider, state) in new[] { ToBlobs, ToTable }
                .SelectMany(_ => new[] { slash, twin, other }, ValueTuple.Create))
                await old.Services.Storage(provider).WriteNoteAsync(state, $"{state.Grain.Key}");
        }

        await using var silo = TestSilo.CreateAlone(builder => AddRaft(builder)
            .AddAzureBlobGrainStorage("blobs", (AzureBlobStorageOptions options) => options.BlobServiceClient = server.Blobs)
            .AddAzureTableGrainStorage(
                "table", (AzureTableStorageOptions options) => options.TableServiceClient = server.Tables)
            .MoveStatesTo(ToBlobs, "blobs").MoveStatesTo(ToTable, "table")
            .UseRaftReminderService().MoveRemindersFrom(UseAzureReminders));
        await silo.StartAsync(Cancelled);
        await WaitAsync($"move-out/storage/{ToBlobs}", StoreMovePhase.Complete);

        // The operator confirms that no states move in.
        await WaitAsync("move-in/reminders", StoreMovePhase.NeedsAttention);
        await silo.Services.GetRequiredService<IStoreMoves>()
            .CompareAsync("move-in/reminders", acceptConflicts: true, Cancelled);
        await WaitAsync("move-in/reminders", StoreMovePhase.Complete);
        foreach (var state in new[] { slash, twin, other })
            Assert.Equal($"{state.Grain.Key}", await silo.Services.Storage("blobs").ReadNoteAsync(state));
        Assert.NotNull(await silo.Services.GetRequiredService<IReminderTable>().ReadRow(slash.Grain, "due"));

        // Neither of the two overwrites the other.
        var contested = await WaitAsync($"move-out/storage/{ToTable}", StoreMovePhase.NeedsAttention);
        Assert.Equal(2, contested.Problems);
        Assert.All(contested.Examples, text =>
            Assert.Contains("Azure Table Storage writes _ for", text, StringComparison.Ordinal));
        Assert.Null(await silo.Services.Storage("table").ReadNoteAsync(slash));

        await silo.Services.Storage(ToTable).WriteNoteAsync(twin, text: null);
        await silo.Services.GetRequiredService<IStoreMoves>()
            .CompareAsync($"move-out/storage/{ToTable}", acceptConflicts: false, Cancelled);
        await WaitAsync($"move-out/storage/{ToTable}", StoreMovePhase.Complete);
        var refusal = await Assert.ThrowsAnyAsync<Exception>(
            () => silo.Services.Storage(ToTable).WriteNoteAsync(State("eu?7"), "new"));
        Assert.Contains("Azure Table Storage writes _ for", refusal.Message, StringComparison.Ordinal);
        Assert.Equal("eu/7", await silo.Services.Storage("table").ReadNoteAsync(slash));

        ISiloBuilder AddRaft(ISiloBuilder builder) => builder
            .AddRaftReplication(options => options.DataDirectory = folder.Path)
            .AddRaftGrainStorage(ToBlobs).AddRaftGrainStorage(ToTable);

        void UseAzureReminders(ISiloBuilder builder) =>
            builder.UseAzureTableReminderService(options => options.TableServiceClient = server.Tables);

        async Task<StoreMoveStatus> WaitAsync(string move, StoreMovePhase phase)
        {
            StoreMoveStatus? status = null;
            await Wait.UntilAsync($"{move} is {phase}", async () =>
            {
                var last = status?.Summary;
                if ((status = await silo.Services.StatusAsync(move)).Summary != last)
                    TestContext.Current.TestOutputHelper!.WriteLine($"{status.Summary} {string.Join(' ', status.Examples)}");
                return status.Phase == phase;
            });
            return status!;
        }
    }

    private static StateId State(string key) => new(GrainId.Create("textnote", key), "note");
}
