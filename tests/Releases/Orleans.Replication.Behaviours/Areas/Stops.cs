using Microsoft.Extensions.Hosting;

namespace Behaviours.Areas;

/// <summary>
/// Programs that start or stop their silos in an unusual order. Votes follow both, but nothing may wait without an end.
/// </summary>
public static class Stops
{
    private const string DefaultWait = "PeerShutdownTimeout=20s";

    /// <summary>Ctrl+C reaches all hosts of a process at once. The program then stops one after the other.</summary>
    [Behaviour]
    public static async Task HostsStopInOrder(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(silos: 3, settings: [DefaultWait]);
        await cluster.Grain<ICartGrain>("ann").Add("tea");
        foreach (var silo in cluster.Silos)
            silo.GetRequiredService<IHostApplicationLifetime>().StopApplication();

        for (var keep = 2; keep >= 0; keep--)
            await cluster.StopAsync(keep);

        await cluster.RestartAsync();
        facts.Note("the cart after the next start", await cluster.Grain<ICartGrain>("ann").Items());
    }

    /// <summary>Nothing waits for the shutdown of the first host, so its silo keeps running.</summary>
    [Behaviour]
    public static async Task StopApplicationWithoutStop(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(silos: 3, settings: [DefaultWait]);
        cluster.Get<IHostApplicationLifetime>().StopApplication();

        await cluster.StopAsync(keep: 2);

        await cluster.Grain<ICartGrain>("ann").Add("tea");
        facts.Note("the cart through the other silo", await cluster.Grain<ICartGrain>("ann", silo: 1).Items());
    }

    /// <summary>One silo founds the cluster, and the others become voters after they have joined.</summary>
    [Behaviour]
    public static async Task StartupTaskWaitsForVote(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(
            silo => silo.AddStartupTask((services, _) => Wait.For("this silo votes", () => HasVote(services))),
            ["Voters=1", "MaxVoters=3"],
            silos: 3);

        facts.Note("the voters", cluster.Silos.Count(HasVote));
    }

    private static bool HasVote(IServiceProvider silo) =>
        $"{silo.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default).GetStatus().Role}" is "Follower" or "Leader";
}
