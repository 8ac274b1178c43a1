using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Runtime.Placement;

namespace Orleans.Replication.Tests.Providers.GrainDirectories;

/// <summary>A silo's way to the table of leases, which a test can cut. Orleans and the directory's entries stay reachable.</summary>
internal sealed class LeaseLink(LeaseClient inner, IServiceProvider services) : ILeaseClient
{
    private int _refused;

    public bool IsCut { get; set; }

    public SiloLease Lease => services.GetRequiredService<SiloLease>();

    public static LeaseLink Of(IServiceProvider silo) => (LeaseLink)silo.GetRequiredService<ILeaseClient>();

    /// <summary>Adds the directory with a short lease, and reminders.</summary>
    public static void AddTo(ISiloBuilder silo) => silo
        .ConfigureServices(services => services.AddSingleton<LeaseClient>().AddSingleton<ILeaseClient, LeaseLink>())
        .Configure<RaftReplicationOptions>(options => options.ActivationLease = TimeSpan.FromSeconds(2))
        .Configure<ReminderOptions>(options => options.MinimumReminderPeriod = LeasedGrain.Period)
        .AddRaftGrainDirectory(PreciousGrain.DirectoryName)
        .UseRaftReminderService();

    /// <summary>Activates a new grain on a silo, through that silo.</summary>
    public static async Task<(ILeasedGrain Grain, long Token)> ActivateAsync(IServiceProvider silo)
    {
        var address = silo.GetRequiredService<ILocalSiloDetails>().SiloAddress;
        (ILeasedGrain Grain, long Token) result = default;

        // The hint counts when Orleans has the manifest of the silo, and the silo has a lease.
        await Wait.UntilAsync($"a grain is activated on {address}", async () =>
        {
            RequestContext.Set(IPlacementDirector.PlacementHintKey, address);
            result.Grain = silo.GetRequiredService<IGrainFactory>().GetGrain<ILeasedGrain>(Guid.NewGuid());
            (var placed, result.Token) = await result.Grain.WhoAsync();
            return placed.Equals(address);
        });
        return result;
    }

    public ValueTask<LeaseAnswer> AskAsync(LeaseRequest request, CancellationToken cancellationToken)
    {
        if (!IsCut)
            return inner.AskAsync(request, cancellationToken);
        Interlocked.Increment(ref _refused);
        throw new ReplicationUnavailableException("The test has cut the link.");
    }

    /// <summary>Cuts the link, and waits until no earlier request is under way. A silo sends one at a time.</summary>
    public Task CutAsync()
    {
        IsCut = true;
        return WaitForRefusalsAsync(1);
    }

    /// <summary>Waits until the lease has lapsed, and three more requests have failed.</summary>
    public async Task WaitInLapseAsync()
    {
        // A late answer to a request from before the cut could end the lapse.
        await WaitForRefusalsAsync(1);
        await Wait.UntilAsync("the lease lapses", () => Task.FromResult(!Lease.IsValid));
        await WaitForRefusalsAsync(3);
    }

    private Task WaitForRefusalsAsync(int count)
    {
        var goal = Volatile.Read(ref _refused) + count;
        return Wait.UntilAsync($"{count} more requests fail", () => Task.FromResult(Volatile.Read(ref _refused) >= goal));
    }
}
