using Orleans.Replication.RowChecks;

namespace Orleans.Replication.BinaryClasses.Runs;

/// <summary>Checks that each member has the same value in <c>orleans-replication sql</c> as in a grain that reads the record.</summary>
internal static class RowTrials
{
    /// <summary>The objects in each value. Only the first may have cycles, because most such values have no row.</summary>
    private static readonly int[] Sizes = [3, 5, 12, 30];

    /// <summary>Adds its failures to the trials.</summary>
    public static async Task RunAsync(Trial[] trials, Build build)
    {
        using var check = new RowCheck();
        foreach (var trial in trials)
        {
            var random = new Random(trial.Pair.Seed);
            var store = build.StoreOf(trial.Pair);
            foreach (var objects in Sizes)
            {
                var maker = new ValueMaker(random, build.CommonTypes, build.ClassOf(trial.Pair), objects, hasExtremes: random.Next(3) == 0)
                {
                    MayHaveCycles = objects == Sizes[0],
                };
                var value = maker.Make(store.Type);
                var way = random.Next(2) == 0 ? Way.GrainStorage : Way.ReplicatedState;
                var read = await store.ReadAsync(await store.WriteAsync(value, way), way);
                if (await check.FindFaultAsync(read!, store.Type, build.Manifest, json: null) is { } fault)
                    trial.Failures.Add(new($"SQL reads {objects} objects as {way}", fault));
            }
        }

        Console.WriteLine(check.Summary);
    }
}
