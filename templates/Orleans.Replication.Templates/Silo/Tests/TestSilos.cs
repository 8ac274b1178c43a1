using Orleans.TestingHost;
using Xunit;

public static class TestSilos
{
    // Three silos in this process, with the providers of the application, temporary folders and free ports.
    public static async Task<InProcessTestCluster> StartAsync()
    {
        // Without KeepGrainDirectory(), Orleans would replace the Raft directory with one in memory.
        var builder = new InProcessTestClusterBuilder(3).AddRaftReplication().KeepGrainDirectory();
        builder.ConfigureSilo((_, silo) => Silo.Configure(silo));
        var cluster = builder.Build();
        await cluster.DeployAsync(TestContext.Current.CancellationToken);
        return cluster;
    }
}
