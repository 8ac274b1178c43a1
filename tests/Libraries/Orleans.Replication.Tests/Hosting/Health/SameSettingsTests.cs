using Microsoft.Extensions.DependencyInjection;
using Orleans.Hosting;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Hosting.Health;

public sealed class SameSettingsTests
{
    [Fact]
    [Trait("Takes", "long")]
    public async Task Options_that_differ_for_longer_than_a_rollout_are_reported()
    {
        var started = 0;
        await using var cluster = await TestSilos.CreateAsync(2, silo =>
        {
            var isOdd = Interlocked.Increment(ref started) == 2;
            silo.AddRaftReplication(options => options.MaxMembers = isOdd ? 8 : 9)
                .AddRaftGrainStorage("PubSubStore")
                .AddRaftStreams("changes", options => options.Queues = isOdd ? 2 : 1);
        });
        var check = cluster.Services(0).GetRequiredService<SameSettings>();
        await Wait.UntilAsync("the silo has both manifests", () => Task.FromResult(
            cluster.Services(0).GetRequiredService<IClusterManifestProvider>().Current.Silos.Count == 2));

        check.Compare(TimeProvider.System.GetTimestamp());
        Assert.Null(check.Problem);
        check.Compare(TimeProvider.System.GetTimestamp() + (long)(SameSettings.Patience.TotalSeconds * TimeProvider.System.TimestampFrequency));
        var problem = check.Problem;
        Assert.Contains("MaxMembers is '", problem, StringComparison.Ordinal);
        Assert.Contains("Streaming:changes:Queues is '", problem, StringComparison.Ordinal);
        Assert.DoesNotContain("AutoAdmit", problem, StringComparison.Ordinal);
    }
}
