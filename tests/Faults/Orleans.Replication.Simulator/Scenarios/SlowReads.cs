namespace Orleans.Replication.Simulator.Scenarios;

/// <summary>Writes of records that are only on a slow disk.</summary>
internal static class SlowReads
{
    private const int Records = 64;

    private static readonly TimeSpan ReadTime = Ms(50);

    [Scenario]
    public static Task Slow_reads_for_writes_overlap(Simulation sim) => RewriteAsync(sim, before: 100, after: 100);

    [Scenario]
    public static Task Slow_reads_for_differences_overlap_on_followers(Simulation sim) => RewriteAsync(sim, before: 5000, after: 5001);

    [Scenario]
    public static Task Slow_reads_for_deletions_overlap_on_followers(Simulation sim) => RewriteAsync(sim, before: 100, after: 0);

    [Scenario]
    public static async Task Slow_reads_that_hang_do_not_keep_a_leader(Simulation sim)
    {
        var cluster = await StartAsync(sim, bytes: 100);
        cluster.Leader.Machine.Disk.Fault = DiskFault.Hangs;
        await cluster.RequireWriteAsync(cluster.Followers, Seconds(40));
    }

    [Scenario]
    public static async Task Slow_reads_do_not_keep_a_member_from_stopping(Simulation sim)
    {
        var cluster = await StartAsync(sim, bytes: 100);
        var (leader, began) = (cluster.Leader, sim.Now);
        var writes = WriteAllAsync(sim, leader, bytes: 100);
        await sim.Delay(ReadTime / 2);
        await leader.StopAsync();
        await writes.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        sim.Require(sim.Now - began < Seconds(5), $"The stop took {sim.Now - began}.");
        await leader.StartAsync();
        await cluster.RequireWriteAsync([leader], Seconds(20));
    }

    private static async Task RewriteAsync(Simulation sim, int before, int after)
    {
        var cluster = await StartAsync(sim, before);
        var began = sim.Now;
        await WriteAllAsync(sim, cluster.Followers[0], after);
        var reads = (sim.Now - began) / ReadTime;
        var blocking = sim.Machines.Sum(machine => machine.Disk.Cache.BlockingReads.GetValueOrDefault(ValueTable.TableName));
        sim.Require(blocking == 0, $"{blocking} records were read one at a time.");
        sim.Require(reads is > 0.8 and < Records / 5, $"{Records} writes took as long as {reads:F1} reads.");
    }

    private static async Task<Cluster> StartAsync(Simulation sim, int bytes)
    {
        var cluster = await Cluster.StartAsync(sim, new() { MoreTables = [new ValueTable()] });
        await WriteAllAsync(sim, cluster.Leader, bytes);
        await sim.Delay(Seconds(1));
        foreach (var member in cluster.Members)
        {
            await member.CallAsync(group => group.TakeSnapshotAsync());
            member.Machine.Disk.ReadTime = ReadTime;
        }

        return cluster;
    }

    /// <summary>Starts all writes at once. They must run in that order, although their reads end in another.</summary>
    private static Task WriteAllAsync(Simulation sim, Member member, int bytes) => member.CallAsync(async group =>
    {
        var results = await Task.WhenAll(Enumerable.Range(0, Records).Select(key =>
            group.ProposeAsync(new Command(ValueTable.TableName, new[] { (byte)key }, new byte[bytes])).AsTask()));
        var indexes = results.Select(result => BitConverter.ToInt64(result.Payload.Span)).ToList();
        sim.Require(member.IsStopping || indexes.SequenceEqual(indexes.Order()), $"The order was {string.Join(' ', indexes)}.");
    });

    private sealed class ValueTable : IReplicatedTable
    {
        public const string TableName = "values";

        public string Name => TableName;

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
        {
            if (context.Payload.IsEmpty)
                state.Delete(context.Key);
            else
                state.Put(context.Key, context.Payload.Span);
            return CommandOutcome.Ok(BitConverter.GetBytes(context.Index));
        }
    }
}
