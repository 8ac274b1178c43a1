using System.Diagnostics;
using Microsoft.Extensions.DependencyInjection;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests;

/// <summary>States with a read lease, with real threads. The simulator has the faults and the timing.</summary>
public sealed class ReadLeaseTests
{
    [Fact]
    [Trait("Takes", "medium")]
    public async Task Code_outside_grains_reads_an_immutable_value_from_memory_and_sees_each_change()
    {
        var builder = new InProcessTestClusterBuilder(1).AddRaftReplication();
        builder.Options.ConfigureFileLogging = false;
        await using var cluster = builder.Build();
        await cluster.DeployAsync();
        var grain = cluster.Client.GetGrain<IFlagGrain>("a");
        var group = cluster.Silos[0].ServiceProvider.GetRequiredService<IReplicationGroup>();
        var flag = group.GetState(group.ReferenceOf<Flag>(grain));
        for (var number = 1; number <= 2; number++)
        {
            await grain.Set(number);
            Assert.Equal(number, (await flag.ReadAsync()).Number);
            await WaitForLocalReadsAsync(flag);
            Assert.Same(await flag.ReadAsync(), await group.GetState(flag.Reference).ReadAsync());
        }
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task The_sample_admits_no_request_after_its_revocation()
    {
        var folder = AppContext.BaseDirectory.Replace(
            Path.Combine("tests", "Libraries", "Orleans.Replication.Testing.Tests"), Path.Combine("samples", "Permissions"),
                StringComparison.Ordinal);
        using var sample = Process.Start(
            new ProcessStartInfo("dotnet", [Path.Combine(folder, "Permissions.dll")]) { RedirectStandardOutput = true })!;
        var output = await sample.StandardOutput.ReadToEndAsync();
        await sample.WaitForExitAsync();

        Assert.True(sample.ExitCode == 0, output);
        Assert.Contains("after the revocation, 0 were admitted", output, StringComparison.Ordinal);
    }

    /// <summary>Ends when a thousand reads in a row have completed at once, and have allocated nothing.</summary>
    private static async Task WaitForLocalReadsAsync(IReplicatedState<Flag> flag)
    {
        // Without optimization, each call of an asynchronous method allocates.
        var isOptimized = typeof(ReplicatedStateAttribute).Assembly.GetCustomAttributes(typeof(DebuggableAttribute), false)
            is not [DebuggableAttribute { IsJITOptimizerDisabled: true }];
        for (var began = Stopwatch.GetTimestamp(); ; await Task.Delay(10))
        {
            var (before, isLocal) = (GC.GetAllocatedBytesForCurrentThread(), true);
            for (var i = 0; i < 1000 && isLocal; i++)
            {
                var reading = flag.ReadAsync();
                isLocal = reading.IsCompletedSuccessfully;
                await reading;
            }

            var bytes = GC.GetAllocatedBytesForCurrentThread() - before;
            if (isLocal && (bytes == 0 || !isOptimized))
                return;
            Assert.True(Stopwatch.GetElapsedTime(began) < TimeSpan.FromMinutes(1), $"Local: {isLocal}, with {bytes} bytes.");
        }
    }
}

[GenerateSerializer, Immutable, Alias("Flag")]
public sealed record Flag([property: Id(0)] int Number = 0);

public interface IFlagGrain : IGrainWithStringKey
{
    Task Set(int number);
}

[Replicated]
public sealed class FlagGrain([ReplicatedState("flag", ReadLease = "00:00:01")] IReplicatedState<Flag> flag) : Grain, IFlagGrain
{
    public async Task Set(int number) => await flag.OverwriteAsync(new(number));
}
