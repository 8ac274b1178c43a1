using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.GrainDirectory;
using Orleans.Replication.Groups;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Runtime.Placement;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>The steps of the scenarios in which all grains use the Raft directory.</summary>
internal static class DirectoryCluster
{
    public static Settings ForAllGrains(Simulation sim, Action<RaftReplicationOptions>? configure = null) =>
        Settings.Default(sim) with
        {
            HasOrdinaryGrains = true,
            More = silo => silo.Configure<RaftReplicationOptions>(options => configure?.Invoke(options)),
        };

    public static async Task<Deployment> StartAsync(Simulation sim, Settings settings)
    {
        var cluster = new Deployment(sim, settings);
        await cluster.StartAsync();
        await sim.Delay(Seconds(2));
        return cluster;
    }

    /// <summary>Calls some grains at once. Those that are not active are activated on the calling node.</summary>
    /// <remarks>The keys are long, so that few entries fill a command.</remarks>
    public static Task CallAllAsync(Node node, int grains, Func<IOrdinary, Task> call) => node.CallAsync(async services =>
    {
        RequestContext.Set(IPlacementDirector.PlacementHintKey, services.GetRequiredService<ILocalSiloDetails>().SiloAddress);
        var factory = services.GetRequiredService<IGrainFactory>();
        await Task.WhenAll(Enumerable.Range(0, grains).Select(i => call(factory.GetGrain<IOrdinary>($"{i:D100}"))));
        return true;
    });

    public static Task RequireNumbersAsync(Node node, int grains, params int[] expected) =>
        CallAllAsync(node, grains, async grain =>
        {
            var numbers = await grain.Read();
            node.Sim.Require(numbers.SequenceEqual(expected), $"{grain} has [{string.Join(' ', numbers)}].");
        });

    public static Task<SiloAddress> AddressOfAsync(Node node) =>
        node.CallAsync(services => Task.FromResult(services.GetRequiredService<ILocalSiloDetails>().SiloAddress));

    /// <summary>Activates grains on a node, and returns its address.</summary>
    public static async Task<SiloAddress> FillAsync(Node node, int grains)
    {
        await CallAllAsync(node, grains, grain => grain.Read());
        var address = await AddressOfAsync(node);
        node.Sim.Require(await CountEntriesAsync(node, address) >= grains, $"The grains are not on {node}.");
        return address;
    }

    public static Task<int> CountEntriesAsync(Node reader, SiloAddress silo) => reader.CallAsync(async services =>
    {
        var directory = DirectoryStateTable.Directory(GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY);
        var list = RecordRange.Prefix(DirectoryStateTable.OnSilo(directory, silo));
        var group = services.GetRequiredKeyedService<IGroupClient>(ReplicationGroups.Default);
        using var snapshot = await group.ReadAsync(DirectoryStateTable.TableName, [list], CancellationToken.None);
        return snapshot.ScanRange(list.First, list.End).Count();
    });

    public static async Task RequireCleanupAsync(Node reader, SiloAddress silo)
    {
        var end = reader.Sim.Now + Seconds(120);
        while (await CountEntriesAsync(reader, silo) is > 0 and var left)
        {
            reader.Sim.Require(reader.Sim.Now < end, $"{left} entries of {silo} stay.");
            await reader.Sim.Delay(Seconds(2));
        }
    }
}
