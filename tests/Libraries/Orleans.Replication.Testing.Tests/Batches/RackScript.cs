namespace Orleans.Replication.Testing.Tests.Batches;

/// <summary>The calls that end before the next one starts.</summary>
internal enum WaitFor
{
    Nothing,

    /// <summary>Writes and clears. Each is a request of its own, and the requests of a client have no order.</summary>
    Writes,
    EachCall,
}

/// <summary>The calls that a seed draws: operations, and some writes and clears between them.</summary>
internal static class RackScript
{
    /// <summary>Returns the outcome of each call, and then the last value.</summary>
    public static async Task<string[]> RunAsync<TRack>(IReplicatedState<TRack> state, int seed, WaitFor wait)
        where TRack : Rack, new()
    {
        var random = new Random(seed);
        var unusualPercent = 15 * (seed % 3);
        List<Task<string>> calls = [];
        for (var left = random.Next(20, 60); left > 0; left--)
        {
            var isUnusual = random.Next(100) < unusualPercent;
            var isWrite = isUnusual && random.Next(3) == 0;
            var item = random.Next(100);
            calls.Add(isWrite ? WriteOrClearAsync(state, item) : ApplyAsync(state, DrawAction(random, isUnusual), item));
            if (wait == WaitFor.EachCall || (isWrite && wait == WaitFor.Writes))
                await calls[^1];
        }

        var outcomes = await Task.WhenAll(calls);
        var last = await state.ReadAsync();
        return [.. outcomes.Append(string.Join(' ', last.Items)).Select(outcome => $"seed {seed}: {outcome}")];
    }

    /// <summary>Counts the stored versions of a state, after it has written one more.</summary>
    public static async Task<int> CountVersionsAsync<TRack>(IReplicatedState<TRack> state)
        where TRack : Rack, new()
    {
        var last = await state.OverwriteAsync(new());
        return await state.WatchAsync(0).TakeWhile(change => change.Version < last).CountAsync();
    }

    private static RackAction DrawAction(Random random, bool isUnusual)
    {
        if (!isUnusual)
            return (RackAction)random.Next((int)RackAction.ThrowHalfway);
        return random.Next(3) == 0 ? RackAction.Delete : RackAction.ThrowHalfway;
    }

    private static async Task<string> WriteOrClearAsync<TRack>(IReplicatedState<TRack> state, int item)
        where TRack : Rack, new()
    {
        if (item % 2 == 0)
            return $"cleared: {await state.ClearAsync()}";
        await state.OverwriteAsync(new() { Items = [item] });
        return "written";
    }

    private static async Task<string> ApplyAsync<TRack>(IReplicatedState<TRack> state, RackAction action, int item)
        where TRack : Rack, new()
    {
        try
        {
            return $"{action}: {string.Join(' ', await state.ApplyAsync(new RackOperation<TRack>(action, item)))}";
        }
        catch (OperationRejectedException error)
        {
            return $"{action} is rejected: {error.InnerException?.Message}";
        }
    }
}
