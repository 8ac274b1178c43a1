using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Providers.GrainDirectories;
using static Orleans.Replication.Simulator.Applications.DirectoryCluster;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A restarted silo ends the lease of its former process, but only with the proof of its lock (SAFETY 37).</summary>
internal static class FormerLeases
{
    private const int Grains = 8;

    /// <summary>Far longer than a restart.</summary>
    private static readonly TimeSpan Length = Seconds(120);

    public enum Killed
    {
        TheOnlySilo,
        OneOfThree,
        AllThree,
        AllThreeWithNearlyFullDisks,
    }

    public enum Doubt
    {
        Reboot,
        MissingNote,
        FailedRelease,
    }

    [Scenario]
    public static async Task After_a_kill_the_grains_answer_without_a_wait(Simulation sim, Killed killed)
    {
        var cluster = await StartAsync(sim, WithLongLease(sim) with { Silos = killed == Killed.TheOnlySilo ? 1 : 3 });
        var silo = cluster.Silos[0];
        await CallAllAsync(silo, Grains, grain => grain.Add(1));
        var former = await FillAsync(silo, Grains);
        if (killed == Killed.AllThreeWithNearlyFullDisks)
        {
            foreach (var each in cluster.Silos)
                each.Machine.Disk.Fault = DiskFault.NearlyFull;
        }

        // A start kills the running process.
        var victims = killed == Killed.OneOfThree ? [silo] : cluster.Silos;
        await Task.WhenAll(victims.Select(victim => victim.StartAsync()));

        var ready = sim.Now;
        await RequireNumbersAsync(silo, Grains, 1);
        sim.Require(sim.Now - ready < Seconds(1), $"The first calls have taken {sim.Now - ready}.");
        await RequireNumbersAsync(cluster.Silos[^1], Grains, 1);
        await RequireCleanupAsync(silo, former);
    }

    [Scenario]
    public static async Task The_silo_gets_its_own_lease_and_waits_for_the_former_one(Simulation sim, Doubt doubt)
    {
        var settings = WithLongLease(sim) with { Silos = 1 };
        var cluster = await StartAsync(sim, settings);
        var silo = cluster.Silos[0];
        await CallAllAsync(silo, Grains, grain => grain.Add(1));
        var former = await FillAsync(silo, Grains);
        if (doubt == Doubt.Reboot)
            silo.Machine.LosePower();
        else if (doubt == Doubt.MissingNote)
            File.Delete(Path.Combine(silo.Machine.Folder, HolderNote.FileName));
        else
            cluster.Settings = settings with { More = settings.More + RefuseReleases };

        await cluster.StartAsync();

        await sim.Delay(Length * 0.75);
        var lease = await LeaseOfAsync(silo);
        sim.Require(await silo.CallAsync(_ => Task.FromResult(lease.IsValid)), "The silo has no lease.");
        sim.Require(!lease.HasEnded(former, 0), "The former lease has ended early.");
        sim.Require(await sim.UntilAsync(Length, () => lease.HasEnded(former, 0)), "The former lease does not end.");
        await RequireNumbersAsync(silo, Grains, 1);

        static void RefuseReleases(ISiloBuilder silo) =>
            silo.Services.AddSingleton<LeaseClient>().AddSingleton<ILeaseClient, WithoutReleases>();
    }

    /// <summary>A volume is cloned to another machine. The original silo is only cut off, and still answers its own callers.</summary>
    [Scenario]
    public static async Task Calls_stay_linearizable_when_a_silo_starts_on_a_copy_of_a_running_one(Simulation sim)
    {
        var cluster = await StartAsync(sim, WithLongLease(sim));
        var holder = cluster.Silos[2];
        var copy = new Node(cluster, "D", Role.Silo) { PeerId = holder.PeerId };
        var grain = new OrdinaryHistory(cluster, "0", isHeir: false);
        sim.Require(await grain.TryCheckAsync(writes: true, on: holder) is null, "The first write has failed.");
        foreach (var link in sim.Network.LinksOf(holder.Machine))
            link.Fault = LinkFault.Cut;

        DiskCopies.Copy(holder.Machine.Folder, copy.Machine.Folder);
        await copy.StartAsync();

        sim.Require(copy.IsServing, $"The copy does not start: {copy.LastExit}");
        sim.Require(await grain.TryCheckAsync(writes: false, on: holder) is null, "The holder does not answer any more.");
        var failure = await Patience.RetryAsync(sim, () => grain.TryCheckAsync(writes: true, on: cluster.Silos[0]));
        sim.Require(failure is null, $"The other silos do not get the grain: {failure}");

        // An answer of the old activation would miss that write.
        await grain.TryCheckAsync(writes: false, on: holder);
    }

    private static Settings WithLongLease(Simulation sim) => ForAllGrains(sim, options => options.ActivationLease = Length);

    private static Task<SiloLease> LeaseOfAsync(Node silo) =>
        silo.CallAsync(services => Task.FromResult(services.GetRequiredService<SiloLease>()));

    private sealed class WithoutReleases(LeaseClient inner) : ILeaseClient
    {
        public ValueTask<LeaseAnswer> AskAsync(LeaseRequest request, CancellationToken cancellationToken) =>
            request.Wish == LeaseWish.Release
                ? throw new ReplicationUnavailableException("Releases are refused.")
                : inner.AskAsync(request, cancellationToken);
    }
}
