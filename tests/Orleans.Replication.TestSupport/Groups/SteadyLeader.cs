namespace Orleans.Replication.Raft.Tests.Cluster;

/// <summary>Keeps a busy machine from replacing the leader in a test that is not about elections.</summary>
internal static class SteadyLeader
{
    /// <summary>Gives a running group long election timeouts. In the options, they would delay its first election.</summary>
    public static async Task KeepAsync(IEnumerable<RaftGroup> replicas)
    {
        List<RaftGroup> all = [.. replicas];
        var longer = await all[0].ChangeSettingsAsync(
            now => now with { MinElectionTimeout = TimeSpan.FromSeconds(2), MaxElectionTimeout = TimeSpan.FromSeconds(3) });
        await Eventually.TrueAsync(
            "the longer election timeouts", () => all.TrueForAll(one => one.Settings == longer && one.GetStatus().Leader is not null));
    }
}
