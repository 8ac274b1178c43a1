using Orleans.Replication.Benchmarks.Load;

namespace Orleans.Replication.Benchmarks.Storage;

/// <summary>
/// The calls of ordinary grains on silos with the Raft directory as default, as in the README. A new grain activates,
/// writes an order of three lines, and deactivates.
/// </summary>
/// <param name="builds">The silos of this build, and perhaps those of another one.</param>
/// <param name="redis">The silos with their states in Redis; null for none.</param>
/// <param name="load">The settings of all other measurements.</param>
internal sealed class OrdinaryGrainCalls(IReadOnlyList<(string Name, SiloCluster Silos)> builds, SiloCluster? redis, LoadSettings load)
{
    private const int Lines = 3;
    private const int MaxCallers = 64;

    /// <param name="isWanted">The part "new-grains" selects the new grains, and "reads" the writes and reads of active ones.</param>
    public IEnumerable<StorageComparison> Compare(Func<string, bool> isWanted)
    {
        if (isWanted("new-grains"))
        {
            yield return CompareNew<IOrderGrain, IRedisOrderGrain>(
                "JSON", grain => grain.Edit(Lines, thenDeactivate: true), grain => grain.Edit(Lines, thenDeactivate: true));
            yield return CompareNew<IBinaryOrderGrain, IRedisBinaryOrderGrain>(
                "binary", grain => grain.Edit(Lines, thenDeactivate: true), grain => grain.Edit(Lines, thenDeactivate: true));
        }

        if (!isWanted("reads"))
            yield break;
        yield return CompareActive("write of an active grain", (grain, value) => grain.Put(value));
        yield return CompareActive("read of an active grain", (grain, _) => grain.Load()) with { Writes = false };
    }

    private static ILoadTarget NewGrains<TGrain>(string name, SiloCluster silos, Func<TGrain, Task> call)
        where TGrain : IGrainWithIntegerKey =>
        silos.Target(name, (grains, _) => call(grains.GetGrain<TGrain>(Random.Shared.NextInt64())));

    private StorageComparison CompareNew<TGrain, TRedisGrain>(string format, Func<TGrain, Task> call, Func<TRedisGrain, Task> redisCall)
        where TGrain : IGrainWithIntegerKey
        where TRedisGrain : IGrainWithIntegerKey
    {
        var targets = builds.Select(build => NewGrains(build.Name, build.Silos, call)).ToList();
        if (redis is not null)
        {
            targets.Add(NewGrains("Redis, Orleans' directory", redis, call));
            targets.Add(NewGrains("Redis, Redis directory", redis, redisCall));
        }

        return Compare($"new grain, {format}", targets);
    }

    /// <summary>The directory plays no part here, so Redis is left out.</summary>
    private StorageComparison CompareActive(string operation, Func<IStoredGrain, byte[], Task> call) =>
        Compare(operation, builds.Select(build => build.Silos.Target(build.Name, load.Keys, call)));

    private StorageComparison Compare(string operation, IEnumerable<ILoadTarget> targets) =>
        new(operation, [.. targets.Select(target => new ClosedLoop(target, load))], MaxCallers);
}
