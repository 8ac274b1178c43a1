using Orleans.Replication.Benchmarks.Load;

namespace Orleans.Replication.Benchmarks.Storage;

/// <summary>The calls that an application feels most: reads of a few hot grains, new grains, and orders.</summary>
/// <param name="systems">The silos that are compared. The first have this library.</param>
/// <param name="load">The settings of all other measurements.</param>
internal sealed class ApplicationCalls(IReadOnlyList<(string Name, SiloCluster Silos)> systems, LoadSettings load)
{
    public static readonly string[] Parts = ["hot-reads", "new-grains", "orders"];

    private const int HotGrains = 16;
    private const int MaxCallers = 16;

    /// <summary>False for a build from before these grains.</summary>
    public static bool AreIn(SiloCluster silos)
    {
        try
        {
            silos.Grains.GetGrain<IOrderGrain>(0);
            return true;
        }
        catch (ArgumentException)
        {
            return false;
        }
    }

    /// <summary>A leased state beside all other ways to read, and the price that its writers pay.</summary>
    public async Task<IEnumerable<StorageComparison>> CompareHotReadsAsync(CancellationToken cancellationToken)
    {
        var (own, hot) = (systems[0].Silos, load with { Keys = HotGrains });
        ILoadTarget[] writes =
        [
            own.Target<ILeasedGrain>("", HotGrains), own.Target<IRememberingGrain>("", HotGrains),
            own.Target<IUnleasedGrain>("", HotGrains),
            .. systems.Select(other => other.Silos.Target<IStoredGrain>("", HotGrains)),
        ];
        foreach (var target in writes)
            await new ClosedLoop(target, hot).FillAsync(cancellationToken);
        ILoadTarget[] reads =
        [
            Reading<ILeasedGrain>("ReadLease"), Reading<IRememberingGrain>("ordinary grain"), Reading<IUnleasedGrain>(
                "no lease"),
            .. systems.Skip(1).Select(
                other => other.Silos.Target<IStoredGrain>(other.Name, HotGrains, (grain, _) => grain.Load())),
        ];

        // Only a state that is read keeps its lease.
        var change = own.Target<ILeasedGrain>("ReadLease of 250 ms", keys: 1, firstKey: HotGrains, call: async (grain, value) =>
        {
            await grain.Read();
            await grain.Read();
            await grain.Put(value);
        });
        return
        [
            new($"read of {HotGrains} grains", [.. reads.Select(read => new ClosedLoop(read, hot))], MaxCallers, Writes: false),
            new("two reads and an operation", [new ClosedLoop(change, load with { Keys = 1 })], MaxCallers, Writes: false),
        ];

        ILoadTarget Reading<TGrain>(string name)
            where TGrain : IHotGrain => own.Target<TGrain>(name, HotGrains, (grain, _) => grain.Read().AsTask());
    }

    public IEnumerable<StorageComparison> CompareWrites(Func<string, bool> isWanted)
    {
        foreach (var isBinary in (bool[])[false, true])
        {
            var format = isBinary ? "binary" : "JSON";
            if (isWanted("new-grains"))
                yield return Compare(
                    $"new grain, {format}", (grains, _) => EditAsync(grains, Random.Shared.NextInt64(), 3, true));
            foreach (var lines in isWanted("orders") ? (int[])[20, 300] : [])
                yield return Compare($"order of {lines}, {format}", (grains, key) =>
                    EditAsync(grains, (lines * load.Keys) + key, lines, false));

            Task EditAsync(IGrainFactory grains, long key, int lines, bool thenDeactivate) => isBinary
                ? grains.GetGrain<IBinaryOrderGrain>(key).Edit(lines, thenDeactivate)
                : grains.GetGrain<IOrderGrain>(key).Edit(lines, thenDeactivate);
        }
    }

    private StorageComparison Compare(string operation, Func<IGrainFactory, int, Task> call) =>
        new(operation, [.. systems.Select(one => new ClosedLoop(one.Silos.Target(one.Name, call), load))], MaxCallers);
}
