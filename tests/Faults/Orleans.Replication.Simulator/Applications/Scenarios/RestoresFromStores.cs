using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>New silos fetch their backup from the store of the scheduled backups.</summary>
internal static class RestoresFromStores
{
    private const string Name = "monday.backup";

    [Scenario]
    public static async Task Silos_wait_for_the_slowest_download_and_a_later_one_needs_no_backup(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim), [Kind.Named("stored")]);
        await world.StartAsync();
        var backup = world.Terminal.NewFile();
        await world.Users.CopyAsync(() => world.Terminal.RequireAsync($"backup {backup}"));
        var store = new SlowStore(new() { [Name] = File.ReadAllBytes(backup) }, new([Seconds(1), Seconds(90), Seconds(20)]));

        var began = sim.Now;
        await world.Deployment.ReplaceAllAsync(world.Settings with
        {
            RestoreFrom = $"{store.Location}{Name}",
            More = silo => silo.Services.AddSingleton<IBackupStore>(store),
        });
        sim.Require(sim.Now - began > Seconds(90), "The cluster has started without its slowest silo.");
        await world.Users.CheckAsync(wakesAll: true);

        // From now on, the store does not answer a request for that backup.
        var replaced = world.Deployment.Silos[0];
        var lost = replaced.PeerId;
        replaced.Wipe();
        await world.Terminal.RequireAsync($"members remove {lost}");
        await replaced.StartAsync();
        await world.Deployment.WaitForAsync([replaced], "ready");
        await world.Users.CheckAsync(wakesAll: true);
    }

    /// <summary>A founder ends with the failure, and is started again. The other silos keep running, and must try again.</summary>
    [Scenario]
    public static async Task A_restore_goes_on_after_an_outage_of_the_store(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim) with { Silos = 5 }, [Kind.Named("stored")]);
        await world.StartAsync();
        var backup = world.Terminal.NewFile();
        await world.Users.CopyAsync(() => world.Terminal.RequireAsync($"backup {backup}"));
        var back = sim.Now + Seconds(20);
        var store = new SlowStore(new() { [Name] = File.ReadAllBytes(backup) }, new(Enumerable.Repeat(Seconds(1), 5)))
        {
            IsDown = () => sim.Now < back,
        };

        await world.Deployment.ReplaceAllAsync(world.Settings with
        {
            RestoreFrom = $"{store.Location}{Name}",
            More = silo => silo.Services.AddSingleton<IBackupStore>(store),
        });
        await world.Users.CheckAsync(wakesAll: true);
    }

    private sealed class SlowStore(Dictionary<string, byte[]> backups, Queue<TimeSpan> delays) : IBackupStore
    {
        public string Location => "slow://backups/";

        public Func<bool> IsDown { get; init; } = () => false;

        public async Task WriteAsync(string name, Stream source, CancellationToken cancellationToken)
        {
            using var bytes = new MemoryStream();
            await source.CopyToAsync(bytes, cancellationToken);
            backups[name] = bytes.ToArray();
        }

        public async Task ReadAsync(string name, Stream destination, CancellationToken cancellationToken)
        {
            if (IsDown())
                throw new IOException("The store is down.");
            if (name == Name)
                await Task.Delay(delays.TryDequeue(out var delay) ? delay : Timeout.InfiniteTimeSpan, cancellationToken);
            await destination.WriteAsync(backups[name], cancellationToken);
        }

        public Task DeleteAsync(string name, CancellationToken cancellationToken) => Task.FromResult(backups.Remove(name));
    }
}
