using Orleans.GrainDirectory;
using Orleans.Runtime.Placement;

namespace Behaviours.Areas;

/// <summary>Programs that cancel a change and deal with its unknown outcome themselves, and grains that migrate.</summary>
public static class CancelledCalls
{
    public interface INotepad : IGrainWithStringKey
    {
        /// <summary>Writes a text with a token that is cancelled already. Returns what is stored afterwards.</summary>
        Task<string> WriteCancelled(string text);

        /// <summary>Cancels a write at once, and then writes another text until that is stored.</summary>
        Task<string> CancelAndOverwrite(string cancelled, string text);

        /// <summary>Registers and removes a reminder, with a token that is never cancelled.</summary>
        Task<bool> RemindAndForget();

        Task Jot(string text);

        Task MoveTo(SiloAddress silo);

        Task<(SiloAddress Silo, string Text)> Look();
    }

    [Behaviour]
    public static async Task CancelledWrites(Facts facts, Cluster cluster)
    {
        var notepad = cluster.Grain<INotepad>(facts.Name);
        facts.Note("after a write with a cancelled token", await notepad.WriteCancelled("never"));
        facts.Note("after a cancelled write and another one", await notepad.CancelAndOverwrite("perhaps", "certainly"));
        facts.Note("a reminder is gone", await notepad.RemindAndForget());
    }

    [Behaviour]
    public static async Task MigrationKeepsMemory(Facts facts, Cluster cluster)
    {
        var notepad = cluster.Grain<INotepad>(facts.Name);
        await notepad.Jot("unsaved");
        var (origin, _) = await notepad.Look();
        var target = cluster.Silos
            .Select(silo => silo.GetRequiredService<ILocalSiloDetails>().SiloAddress).First(silo => !silo.Equals(origin));
        await notepad.MoveTo(target);
        await Wait.For("the migration", async () => target.Equals((await notepad.Look()).Silo));
        facts.Note("the text", (await notepad.Look()).Text);
    }

    [GrainDirectory("raft")]
    public sealed class Notepad([PersistentState("lines")] IPersistentState<List<string>> lines) : Grain, INotepad, IRemindable
    {
        public async Task<string> WriteCancelled(string text)
        {
            lines.State = [text];
            await IgnoreCancellationAsync(lines.WriteStateAsync(new CancellationToken(canceled: true)));
            await lines.ReadStateAsync();
            return string.Concat(lines.State);
        }

        public async Task<string> CancelAndOverwrite(string cancelled, string text)
        {
            using var patience = new CancellationTokenSource(TimeSpan.FromMilliseconds(1));
            lines.State = [cancelled];
            await IgnoreCancellationAsync(lines.WriteStateAsync(patience.Token));
            while (!await TryOverwriteAsync(text))
                await Task.Yield();
            await lines.ReadStateAsync();
            return string.Concat(lines.State);
        }

        public async Task<bool> RemindAndForget()
        {
            using var patience = new CancellationTokenSource();
            var reminder = await this.RegisterOrUpdateReminder("daily", TimeSpan.FromDays(1), TimeSpan.FromDays(1), patience.Token);
            await this.UnregisterReminder(reminder, patience.Token);
            return await this.GetReminder("daily") is null;
        }

        public Task Jot(string text)
        {
            lines.State.Add(text);
            return Task.CompletedTask;
        }

        public Task MoveTo(SiloAddress silo)
        {
            RequestContext.Set(IPlacementDirector.PlacementHintKey, silo);
            MigrateOnIdle();
            return Task.CompletedTask;
        }

        public Task<(SiloAddress Silo, string Text)> Look() =>
            Task.FromResult((GrainContext.Address.SiloAddress!, string.Concat(lines.State)));

        public Task ReceiveReminder(string reminderName, TickStatus status) => Task.CompletedTask;

        private static async Task IgnoreCancellationAsync(Task write)
        {
            try
            {
                await write;
            }
            catch (OperationCanceledException)
            {
                // The outcome is unknown, so the caller reads again.
            }
        }

        private async Task<bool> TryOverwriteAsync(string text)
        {
            try
            {
                await lines.ReadStateAsync();
                lines.State = [text];
                await lines.WriteStateAsync();
                return true;
            }
            catch (Orleans.Storage.InconsistentStateException)
            {
                return false;
            }
        }
    }
}
