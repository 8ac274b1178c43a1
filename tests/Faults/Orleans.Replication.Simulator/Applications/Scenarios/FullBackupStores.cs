using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>The store of the scheduled backups has room for fewer backups than the settings keep.</summary>
internal static class FullBackupStores
{
    private const string Often = "*/5 * * * * *";
    private const string Rarely = "17 4 29 2 *";

    [Scenario]
    public static async Task A_lower_retention_makes_room_in_a_full_store_and_spares_the_last_backup(Simulation sim)
    {
        var store = new SmallStore { Capacity = 4 };
        var world = new ApplicationWorld(sim, SettingsOf(Often, keepLast: 7), []);
        await world.StartAsync();
        await WaitAsync(Seconds(120), () => store.Refusals >= 6);
        var before = store.Names;
        sim.Require(before.Count == 4, $"Failed attempts have left {before.Count} backups.");

        // After six failures, the usual delay is more than five minutes.
        await world.Deployment.RestartAsync(SettingsOf(Rarely, keepLast: 2));
        await WaitAsync(Seconds(60), () => store.Names is [var older, var newer] && older == before[^1] && newer != older);

        (store.Capacity, var last, var refusals) = (1, store.Names[^1], store.Refusals);
        await world.Deployment.RestartAsync(SettingsOf(Often, keepLast: 1));
        await WaitAsync(Seconds(120), () => store.Refusals >= refusals + 4);
        sim.Require(store.Names.SequenceEqual([last]), $"The store has [{string.Join(' ', store.Names)}], and not {last}.");

        Settings SettingsOf(string schedule, int keepLast) => Settings.Default(sim) with
        {
            Silos = 1,
            More = silo => silo.Services.AddSingleton<IBackupStore>(store).Configure<RaftReplicationOptions>(
                options => (options.Backups.Schedule, options.Backups.KeepLast) = (schedule, keepLast)),
        };

        async Task WaitAsync(TimeSpan limit, Func<bool> holds)
        {
            for (var end = sim.Now + limit; !holds(); await sim.Delay(Ms(500)))
                sim.Require(
                    sim.Now < end, $"After {store.Refusals} refusals, the store has [{string.Join(' ', store.Names)}].");
        }
    }

    private sealed class SmallStore : IBackupStore
    {
        private readonly OrderedDictionary<string, byte[]> _backups = [];

        public int Capacity { get; set; }

        public int Refusals { get; private set; }

        /// <summary>The oldest first.</summary>
        public List<string> Names => [.. _backups.Keys];

        public string Location => "small";

        public async Task WriteAsync(string name, Stream source, CancellationToken cancellationToken)
        {
            using var bytes = new MemoryStream();
            await source.CopyToAsync(bytes, cancellationToken);
            if (_backups.Count >= Capacity)
                throw new IOException($"The store is full. This is refusal {++Refusals}.");
            _backups[name] = bytes.ToArray();
        }

        public Task ReadAsync(string name, Stream destination, CancellationToken cancellationToken) =>
            destination.WriteAsync(_backups[name], cancellationToken).AsTask();

        public Task DeleteAsync(string name, CancellationToken cancellationToken) => Task.FromResult(_backups.Remove(name));
    }
}
