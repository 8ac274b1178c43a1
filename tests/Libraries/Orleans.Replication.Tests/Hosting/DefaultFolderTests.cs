using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Hosting;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Tests.Providers.States;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Hosting;

/// <summary>The default folder is relative, so a deployment into another folder or container starts without the data.</summary>
public sealed class DefaultFolderTests
{
    [Theory]
    [InlineData(true, "DOTNET_RUNNING_IN_CONTAINER=true")]
    [InlineData(true, "KUBERNETES_SERVICE_HOST=127.0.0.1")]
    [InlineData(true, "Orleans:Replication:Discovery=127.0.0.1:1", "Orleans:Replication:ClusterSecret=what the silos of this test share")]
    [InlineData(false, "DOTNET_RUNNING_IN_CONTAINER=true", "Orleans:Replication:DataDirectory=chosen")]
    [InlineData(false)]
    public async Task A_deployed_silo_that_starts_empty_in_the_default_folder_warns(bool warns, params string[] settings)
    {
        var log = new OrdinaryCodeTests.Entries();
        string[] all = [.. settings, "DOTNET_RUNNING_IN_CONTAINER=false", "KUBERNETES_SERVICE_HOST="];
        await using var silo = TestSilo.Create(
            builder => builder.UseRaftClustering().AddRaftReplication().ConfigureLogging(logging => logging.AddProvider(log)),
            [.. all.Select(setting => setting.Split('=', 2)).DistinctBy(pair => pair[0]).Select(pair => (pair[0], pair[1]))]);

        silo.Services.GetRequiredService<SettingDoubts>().ValidateConfiguration();

        Assert.Equal(warns ? 1 : 0, log.Of(LogLevel.Warning, "Set DataDirectory").Count());
    }
}
