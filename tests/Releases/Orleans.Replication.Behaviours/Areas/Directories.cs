using System.Net;
using Microsoft.Extensions.Hosting;
using Orleans.GrainDirectory;
using Orleans.Runtime.Placement;
using Orleans.Storage;

namespace Behaviours.Areas;

/// <summary>The Raft grain directory: its entries, and the grains of a silo that stops.</summary>
public static class Directories
{
    /// <summary>Removals that arrive together share a command. Each one still removes only its own activation.</summary>
    [Behaviour]
    public static async Task RemovalsAtOnce(Facts facts, Cluster cluster)
    {
        var directory = DirectoryOf(cluster);
        var silo = cluster.Get<ILocalSiloDetails>().SiloAddress;
        var addresses = Enumerable.Range(0, 60).Select(i => AddressOf($"{facts.Name}-{i}-{new string('x', 10 * i)}", silo)).ToList();
        await Task.WhenAll(addresses.Select(address => directory.Register(address)));

        await Task.WhenAll(addresses.Select((address, i) =>
            directory.Unregister(i % 3 == 0 ? AddressOf($"{address.GrainId.Key}", silo) : address)));

        var found = await Task.WhenAll(addresses.Select(address => directory.Lookup(address.GrainId)));
        facts.Note("only the entries of other activations stay", found.Select((entry, i) => entry is not null == (i % 3 == 0)).Distinct());
        await facts.Try("a repeated removal", () => directory.Unregister(addresses[1]));
        await facts.Try("a removal with a huge key", () => directory.Unregister(AddressOf(new string('x', 100_000), silo)));
    }

    /// <summary>Addresses are read as they were written, also if there are more than a cache holds.</summary>
    [Behaviour]
    public static async Task ManyAddresses(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(settings: ["ActivationLease=00:00:00"]);
        var directory = DirectoryOf(cluster);
        IPAddress[] hosts = [IPAddress.Loopback, IPAddress.IPv6Loopback, IPAddress.Loopback.MapToIPv6()];
        var addresses = Enumerable.Range(0, 600).Select(i => AddressOf($"{i}", SiloAddress.New(hosts[i % 3], 1 + (i % 5), i))).ToList();
        var registered = await Task.WhenAll(addresses.Select(address => directory.Register(address)));
        facts.Note("the same addresses", addresses.Zip(registered).Count(pair => pair.First.Matches(pair.Second)));

        await directory.UnregisterSilos([.. addresses.Take(100).Select(address => address.SiloAddress!)]);
        var found = await Task.WhenAll(addresses.Select(address => directory.Lookup(address.GrainId)));
        facts.Note("the entries of the other silos", addresses.Zip(found).Count(pair => pair.First.Matches(pair.Second)));
    }

    /// <summary>A token that is cancelled before the call prevents the removal.</summary>
    [Behaviour]
    public static async Task CancelledRemoval(Facts facts, Cluster cluster)
    {
        var directory = DirectoryOf(cluster);
        var silo = cluster.Get<ILocalSiloDetails>().SiloAddress;
        var (address, other) = (AddressOf(facts.Name, silo), AddressOf($"{facts.Name}-other", silo));
        await directory.Register(address);
        await facts.Try("the removal", () => directory.Unregister(address, new CancellationToken(canceled: true)));

        // These commands follow any command that the cancelled call has sent.
        await directory.Register(other);
        await directory.Unregister(other);
        facts.Note("the entry stays", await directory.Lookup(address.GrainId) is not null);
    }

    /// <summary>Each call ends its activation, and the next call comes at once through another silo.</summary>
    [Behaviour]
    public static async Task GrainsEndAfterEachCall(Facts facts, Cluster cluster)
    {
        var counts = await Task.WhenAll(Enumerable.Range(0, 8).Select(async key =>
        {
            var count = 0;
            for (var call = 0; call < 6; call++)
                count = await cluster.Grain<IVisitsGrain>($"{facts.Name}-{key}", call % 3).VisitAndEnd();
            return count;
        }));
        facts.Note("the visits", counts);
    }

    [Behaviour]
    public static async Task MigrationKeepsMemory(Facts facts, Cluster cluster)
    {
        var grain = cluster.Grain<IVisitsGrain>(facts.Name);
        var first = await grain.Visit();
        var target = cluster.Silos.Select(AddressOf).First(silo => !silo.Equals(first));
        await grain.MoveTo(target);
        await Wait.For("the grain has moved", async () => target.Equals(await grain.Silo()));
        facts.Note("the visits", await grain.Count());
    }

    /// <summary>Grains save at their deactivation. The application has a clock that stands still, as in its tests.</summary>
    [Behaviour]
    public static async Task StopWithFrozenClock(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(
            silo => silo.Services.AddSingleton<TimeProvider>(new FrozenClock()), ["ShutdownTimeout=20s"], silos: 3);
        var grains = await VisitOnAsync(cluster, silo: 2);
        facts.Note("the stop is prompt", await Restarts.StopAsync(cluster, 2));
        facts.Note("the visits", await Task.WhenAll(grains.Select(grain => grain.Count())));
    }

    /// <summary>Without a limit of the host, a silo that was just called still stops, and its grains move.</summary>
    [Behaviour]
    public static async Task StopWithoutLimit(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(
            silo => silo.Configure<HostOptions>(options => options.ShutdownTimeout = Timeout.InfiniteTimeSpan),
            ["ShutdownTimeout=20s"],
            silos: 3);
        var grains = await VisitOnAsync(cluster, silo: 2);
        await cluster.Silos[2].GetRequiredService<IHost>().StopAsync();
        facts.Note("the visits", await Task.WhenAll(grains.Select(grain => grain.Count())));
    }

    /// <summary>Code that starts several calls, and awaits them later, expects each error in its task.</summary>
    [Behaviour]
    public static async Task ErrorsAreInTasks(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync();
        var directory = DirectoryOf(cluster);
        var storage = cluster.Silos[0].GetRequiredKeyedService<IGrainStorage>("Default");
        var (reminders, members) = (cluster.Get<IReminderTable>(), cluster.Get<IMembershipTable>());
        var address = AddressOf("ann", AddressOf(cluster.Silos[0]));
        await NoteAllAsync("with a huge key", AddressOf(new string('x', 5_000_000), address.SiloAddress!));
        await Restarts.StopAsync(cluster, 0);
        await NoteAllAsync("after the stop", address);

        async Task NoteAllAsync(string when, GrainAddress of)
        {
            (string Name, Func<Task> Start)[] calls =
            [
                ("a lookup", () => directory.Lookup(of.GrainId)),
                ("a removal", () => directory.Unregister(of)),
                ("a read", () => storage.ReadStateAsync("count", of.GrainId, new GrainState<Basket>(new()))),
                ("a write", () => storage.WriteStateAsync("other", of.GrainId, new GrainState<Basket>(new()))),
                ("the reminders", () => reminders.ReadRows(of.GrainId)),
                ("the members", () => members.ReadAllAsync(CancellationToken.None)),
            ];

            // During a stop, the first failure changes the error of the later calls. So the calls must not race.
            foreach (var (name, start) in calls)
            {
                var call = start();
                await facts.Try($"{name} {when}", () => call);
            }
        }
    }

    /// <summary>Visits grains on one silo, through the first silo.</summary>
    private static async Task<List<IVisitsGrain>> VisitOnAsync(Cluster cluster, int silo)
    {
        await Wait.For("the first silo knows the others", () =>
            cluster.Get<ISiloStatusOracle>().GetApproximateSiloStatuses(onlyActive: true).Count == cluster.Silos.Count);
        var grains = Enumerable.Range(0, 5).Select(key => cluster.Grain<IVisitsGrain>($"{key}")).ToList();
        RequestContext.Set(IPlacementDirector.PlacementHintKey, AddressOf(cluster.Silos[silo]));
        await Task.WhenAll(grains.Select(grain => grain.Visit()));
        return grains;
    }

    private static IGrainDirectory DirectoryOf(Cluster cluster) => cluster.Silos[0].GetRequiredKeyedService<IGrainDirectory>("raft");

    private static SiloAddress AddressOf(IServiceProvider silo) => silo.GetRequiredService<ILocalSiloDetails>().SiloAddress;

    private static GrainAddress AddressOf(string key, SiloAddress silo) =>
        new() { GrainId = GrainId.Create("owner", key), SiloAddress = silo, ActivationId = ActivationId.NewId() };

    /// <summary>Its timers still run, because Orleans needs them.</summary>
    private sealed class FrozenClock : TimeProvider
    {
        private readonly DateTimeOffset _now = System.GetUtcNow();
        private readonly long _timestamp = System.GetTimestamp();

        public override DateTimeOffset GetUtcNow() => _now;

        public override long GetTimestamp() => _timestamp;
    }
}

public interface IVisitsGrain : IGrainWithStringKey
{
    /// <summary>Counts a visit in memory. The deactivation saves it, and a migration carries it.</summary>
    Task<SiloAddress> Visit();

    Task<int> VisitAndEnd();

    Task<int> Count();

    Task<SiloAddress> Silo();

    Task MoveTo(SiloAddress target);
}

[GrainType("visits"), GrainDirectory("raft")]
public sealed class VisitsGrain([PersistentState("visits")] IPersistentState<Basket> visits, ILocalSiloDetails silo) : Grain, IVisitsGrain
{
    public Task<SiloAddress> Visit()
    {
        visits.State.Items.Add("visit");
        return Silo();
    }

    public Task<int> VisitAndEnd()
    {
        visits.State.Items.Add("visit");
        DeactivateOnIdle();
        return Count();
    }

    public Task<int> Count() => Task.FromResult(visits.State.Items.Count);

    public Task<SiloAddress> Silo() => Task.FromResult(silo.SiloAddress);

    public Task MoveTo(SiloAddress target)
    {
        RequestContext.Set(IPlacementDirector.PlacementHintKey, target);
        MigrateOnIdle();
        return Task.CompletedTask;
    }

    public override Task OnDeactivateAsync(DeactivationReason reason, CancellationToken cancellationToken) =>
        reason.ReasonCode == DeactivationReasonCode.Migrating ? Task.CompletedTask : visits.WriteStateAsync(CancellationToken.None);
}
