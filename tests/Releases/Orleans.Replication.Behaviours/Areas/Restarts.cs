using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Orleans.Replication.Raft;

namespace Behaviours.Areas;

/// <summary>Silos that stop, return, or change their own membership. Votes must stay where the program expects them.</summary>
public static class Restarts
{
    /// <summary>So long that a stop which waits for this limit is not prompt.</summary>
    private const string LongWait = "PeerShutdownTimeout=2min";

    private static readonly TimeSpan PromptStop = TimeSpan.FromSeconds(25);

    /// <summary>The cluster starts with one voter, and may grow. The second silo gets a vote, and a restart does not change that.</summary>
    [Behaviour]
    public static async Task GrowingClusterKeepsItsVoters(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(silos: 2, settings: ["Voters=1", "MaxVoters=3", LongWait]);
        var voter = (await WaitForVotersAsync(cluster, 2))[0];
        await StopAsync(cluster, voter);
        await cluster.StartAgainAsync(voter);
        facts.Note("the voters after the restart", CountVoters(cluster.Silos[voter]));
    }

    /// <summary>With one voter as the limit, the learner is only a copy.</summary>
    [Behaviour]
    public static async Task OnlyVoterKeepsItsVote(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(silos: 2, settings: ["Voters=1", "MaxVoters=1", LongWait]);
        var voter = (await WaitForVotersAsync(cluster, 1))[0];
        facts.Note("the stop is prompt", await StopAsync(cluster, voter));
        await cluster.StartAgainAsync(voter);
        facts.Note("the same silo votes", VotersOf(cluster).SequenceEqual([voter]));
    }

    /// <summary>One voter restarts. Then a script stops the learner, and the voters one after the other.</summary>
    [Behaviour]
    public static async Task LearnerStopsFirst(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(silos: 4, settings: ["Voters=3", "MaxVoters=3", LongWait]);
        var voters = await WaitForVotersAsync(cluster, 3);
        facts.Note("the stop of one voter is prompt", await StopAsync(cluster, voters[0]));
        await cluster.StartAgainAsync(voters[0]);
        facts.Note("its restart moves no vote", VotersOf(cluster).SequenceEqual(voters));

        List<bool> arePrompt = [];
        foreach (var silo in Enumerable.Range(0, 4).OrderBy(voters.Contains))
            arePrompt.Add(await StopAsync(cluster, silo));
        facts.Note("the stops in order are prompt", arePrompt);
    }

    /// <summary>All silos stop together. The next morning, only the voters start.</summary>
    [Behaviour]
    public static async Task OnlyVotersReturn(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(silos: 4, settings: ["Voters=3", "MaxVoters=3", LongWait]);
        var voters = await WaitForVotersAsync(cluster, 3);
        await cluster.Grain<ICartGrain>("ann").Add("tea");
        facts.Note("the stops are prompt", await Task.WhenAll(Enumerable.Range(0, 4).Select(silo => StopAsync(cluster, silo))));
        await Task.WhenAll(voters.Select(cluster.StartAgainAsync));
        facts.Note("the cart", await cluster.Grain<ICartGrain>("ann", voters[0]).Items());
        facts.Note("the same silos vote", voters.All(silo => HasVote(cluster.Silos[silo])));
    }

    /// <summary>The application promotes its silo in a startup task, and does not wait for the automatic vote.</summary>
    [Behaviour]
    public static async Task StartupTaskPromotesItsSilo(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(
            silo => silo.AddStartupTask(async (services, token) =>
            {
                if (HasVote(services))
                    return;
                await facts.Try("the promotion", () => GroupOf(services).PromoteAsync(IdOf(services), token));
            }),
            ["Voters=1", "MaxVoters=3", "ReplaceDeadVoters=false"],
            silos: 2);
        facts.Note("the voters", (await WaitForVotersAsync(cluster, 2)).Count);
    }

    /// <summary>A cluster shrinks. Each silo removes itself after the signal to stop: first the learner, then the leader.</summary>
    [Behaviour]
    public static async Task SilosRemoveThemselves(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(silos: 4, settings: ["Voters=3", "MaxVoters=3", LongWait]);
        var voters = await WaitForVotersAsync(cluster, 3);
        var leader = voters.OrderBy(silo => StatusOf(cluster.Silos[silo]).Role != RaftRole.Leader).First();
        var staying = cluster.Silos[voters.First(silo => silo != leader)];
        await LeaveAsync("the learner", Enumerable.Range(0, 4).Except(voters).Single());
        await LeaveAsync("the leader", leader);
        await staying.GetRequiredService<IReplicationGroup>().State<int>(facts).WriteAsync(1);
        facts.Note("the members", StatusOf(staying).Members.Count);

        async Task LeaveAsync(string who, int silo)
        {
            var group = GroupOf(cluster.Silos[silo]);
            cluster.Silos[silo].GetRequiredService<IHostApplicationLifetime>().StopApplication();
            var id = IdOf(cluster.Silos[silo]);
            await facts.Try($"{who} removes itself", () => group.RemoveAsync(id));
            facts.Note($"the stop of {who} is prompt", await StopAsync(cluster, silo));
        }
    }

    /// <summary>Ctrl+C reaches all hosts. They stop in order, and their limit is shorter than the wait for other silos.</summary>
    [Behaviour]
    public static async Task HostsWithShortLimitStopInOrder(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(
            silo => silo.Configure<HostOptions>(options => options.ShutdownTimeout = TimeSpan.FromSeconds(15)),
            ["PeerShutdownTimeout=20s"],
            silos: 3);
        await cluster.Grain<ICartGrain>("ann").Add("tea");
        var hosts = cluster.Silos.Select(silo => silo.GetRequiredService<IHost>()).ToList();
        foreach (var silo in cluster.Silos)
            silo.GetRequiredService<IHostApplicationLifetime>().StopApplication();

        await facts.Try("the first stop", () => hosts[0].StopAsync());
        await Task.WhenAll(hosts.Skip(1).Select(Cluster.StopAsync));
        await cluster.RestartAsync();
        facts.Note("the cart after the next start", await cluster.Grain<ICartGrain>("ann").Items());
    }

    /// <summary>The data folder is the root of a volume, so scripts keep their own files there.</summary>
    [Behaviour]
    public static async Task OtherFilesInDataFolder(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync();
        var folder = cluster.DataDirectory(0);
        await cluster.StopAsync();
        await File.WriteAllTextAsync(Path.Combine(folder, "removed"), "customer 17");
        await cluster.RestartAsync();
        facts.Note("a file with the name 'removed' stays", File.Exists(Path.Combine(folder, "removed")));

        await cluster.StopAsync();
        var former = Path.Combine(cluster.Folder, "former");
        Directory.Move(folder, former);
        Directory.CreateDirectory(folder);
        Directory.Move(former, Path.Combine(folder, "set-aside-20260131"));
        await facts.Try("a new cluster starts beside the former files", cluster.RestartAsync);
    }

    /// <summary>Probes also arrive while the silo starts and stops.</summary>
    [Behaviour]
    public static async Task ProbesAroundStartAndStop(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(silo => silo.AddStartupTask(
            (services, _) => NoteAsync("before the replicas start", services), ServiceLifecycleStage.First));
        var services = cluster.Silos[0];
        await cluster.Grain<ICartGrain>("ann").Add("tea");
        services.GetRequiredService<IHostApplicationLifetime>().StopApplication();
        await NoteAsync("after the signal to stop", services);
        await StopAsync(cluster, 0);
        await NoteAsync("after the stop", services);

        async Task NoteAsync(string when, IServiceProvider silo)
        {
            var report = await silo.GetRequiredService<HealthCheckService>().CheckHealthAsync();
            var failed = report.Entries.Where(check => check.Value.Status == HealthStatus.Unhealthy).Select(check => check.Key);
            facts.Note($"the failed checks {when}", failed.Order(StringComparer.Ordinal));
            facts.Note($"a check throws {when}", report.Entries.Values.Any(check => check.Exception is not null));
        }
    }

    /// <returns>False if the stop has waited until it was cancelled.</returns>
    internal static async Task<bool> StopAsync(Cluster cluster, int silo)
    {
        using var limit = new CancellationTokenSource(PromptStop);
        await cluster.Silos[silo].GetRequiredService<IHost>().StopAsync(limit.Token)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return !limit.IsCancellationRequested;
    }

    /// <summary>Waits until each silo knows all members and this many voters. Returns the silos that vote.</summary>
    private static async Task<List<int>> WaitForVotersAsync(Cluster cluster, int count)
    {
        await Wait.For($"{count} silos vote", () => VotersOf(cluster).Count == count
            && cluster.Silos.All(silo => StatusOf(silo).Members.Count == cluster.Silos.Count && CountVoters(silo) == count));
        return VotersOf(cluster);
    }

    private static List<int> VotersOf(Cluster cluster) =>
        [.. Enumerable.Range(0, cluster.Silos.Count).Where(silo => HasVote(cluster.Silos[silo]))];

    private static int CountVoters(IServiceProvider silo) => StatusOf(silo).Members.Count(member => member.Role == RaftMemberRole.Voter);

    private static bool HasVote(IServiceProvider silo) => StatusOf(silo).Role is not (RaftRole.Learner or RaftRole.Removed);

    private static string IdOf(IServiceProvider silo) => silo.GetRequiredService<IReplicationHost>().PeerId;

    private static RaftGroupStatus StatusOf(IServiceProvider silo) => GroupOf(silo).GetStatus();

    private static RaftGroup GroupOf(IServiceProvider silo) =>
        silo.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default);
}
