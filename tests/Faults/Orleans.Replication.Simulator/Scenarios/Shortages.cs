namespace Orleans.Replication.Simulator.Scenarios;

/// <summary>A disk or a queue has no room.</summary>
internal static class Shortages
{
    /// <summary>A snapshot first writes the changes that wait in memory, so it can be the first to meet the error.</summary>
    [Scenario]
    public static async Task A_snapshot_on_a_failing_disk_is_refused_with_the_documented_exception(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        var leader = cluster.Leader;
        await cluster.RequireWriteAsync([leader], Seconds(5));
        leader.Machine.Disk.Fault = DiskFault.Off;

        var opening = leader.CallAsync(async group =>
        {
            using var snapshot = group.OpenSnapshot(LedgerTable.TableName);
            await Task.Yield();
        });

        await Task.WhenAny(opening);
        var error = opening.Exception?.InnerException;
        sim.Require(error is GroupUnavailableException, $"The caller got {error?.GetType().Name ?? "no error"}.");
    }

    /// <summary>The only voter has nobody to repair it, and the log before its snapshot is gone.</summary>
    [Scenario]
    public static async Task A_power_loss_at_any_step_of_giving_up_a_snapshot_loses_nothing(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim, new() { Voters = 1 });
        var (member, disk) = (cluster.Leader, cluster.Leader.Machine.Disk);
        var (flushesLeft, withoutSnapshot) = (0, 0);
        disk.Flushing += () =>
        {
            if (--flushesLeft != 0)
                return;
            disk.Fault = DiskFault.Off;
            member.Machine.Process!.Pause();
        };
        var snapshots = Path.Combine(member.Read(group => group.Started!.FolderPath), "snapshots");

        // With so little space, no log stays behind a snapshot.
        disk.FreeBytes = 1900L << 20;
        for (var step = 1; flushesLeft <= 0; step++)
        {
            await cluster.RequireWriteAsync([member], Seconds(30), bytes: 100_000);
            var head = Head();
            flushesLeft = step;
            var merging = member.CallAsync(group => group.CompactAsync(CancellationToken.None));
            sim.Require(await sim.UntilAsync(Seconds(30), () => merging.IsCompleted || flushesLeft <= 0), "The merge does not end.");
            if (flushesLeft > 0)
            {
                await merging;
                break;
            }

            member.Machine.LosePower();
            withoutSnapshot += Directory.GetDirectories(snapshots, "0*").Length == 0
                && Directory.GetDirectories(snapshots, "given-up-*").Length > 0 ? 1 : 0;
            disk.Fault = DiskFault.None;
            await member.StartAsync();
            await member.CallAsync(group => group.ReadBarrierAsync().AsTask());
            sim.Require(Head() == head, $"After flush {step}, the state has {Head()} of {head} writes.");
            await member.CallAsync(group => group.TakeSnapshotAsync());
            member.Read(group => group.Started!.Snapshots.Current!).Verify();
        }

        sim.Require(withoutSnapshot > 0, "The power never failed between two snapshots.");

        long Head() => member.Read(group => LedgerTable.ReadHead(group.GetReader(LedgerTable.TableName)));
    }

    [Scenario]
    public static Task A_full_queue_refuses_only_the_callers_that_fill_it(Simulation sim) =>
        WriteBesideCrowdAsync(sim, options => options.MaxQueuedProposals = 32, flush: Ms(20), callers: 64);

    [Scenario]
    public static Task A_slow_queue_refuses_only_the_callers_that_fill_it(Simulation sim) =>
        WriteBesideCrowdAsync(sim, options => options.MaxBatchBytes = 64 << 10, flush: Ms(150), callers: 200);

    private static async Task WriteBesideCrowdAsync(Simulation sim, Action<RaftGroupOptions> configure, TimeSpan flush, int callers)
    {
        var cluster = await Cluster.StartAsync(sim, new() { MoreTables = [new LargeTable()], Configure = configure });
        foreach (var machine in sim.Machines)
            machine.Disk.FlushTime = flush;
        foreach (var member in new[] { cluster.Leader, cluster.Followers[0] })
        {
            var (refused, hasEnded) = (0, false);
            var crowd = Task.WhenAll(Enumerable.Range(0, callers).Select(async _ =>
            {
                for (; !hasEnded; await sim.Delay(flush / 2))
                {
                    var call = await Task.WhenAny(member.CallAsync(group => group.ProposeAsync(LargeTable.Change).AsTask()));
                    refused += call.Exception?.InnerException is GroupBusyException ? 1 : 0;
                }
            }));
            for (var i = 0; i < 3; i++)
            {
                var before = refused;
                sim.Require(await sim.UntilAsync(Seconds(60), () => refused > before, Ms(1)), $"{member} refuses nobody.");
                sim.Require(await member.Client().WriteAsync(), $"A small write through {member} has failed.");
            }

            hasEnded = true;
            await crowd;
        }
    }

    /// <summary>Each small command rewrites one large record.</summary>
    private sealed class LargeTable : IReplicatedTable
    {
        public static Command Change => new("large", "one"u8.ToArray(), default);

        public string Name => Change.Table;

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
        {
            var value = new byte[130 << 10];
            Array.Fill(value, (byte)context.Index);
            state.Put(context.Key, value);
            return CommandOutcome.Ok();
        }
    }

    /// <summary>
    /// A pause does not count for the time limit of a write. A write that begins after it gets no more time.
    /// </summary>
    [Scenario]
    public static async Task A_write_after_a_long_pause_ends_at_its_time_limit(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        var (writer, process) = (cluster.Followers[0], cluster.Followers[0].Machine.Process!);
        foreach (var link in sim.Network.LinksOf(writer.Machine))
            link.Fault = LinkFault.Cut;
        var before = writer.Client().WriteAsync();
        await sim.Delay(Seconds(4));
        process.Pause();
        await sim.Delay(Seconds(60));

        // It begins before the late timers of the process have run.
        var after = writer.Read(group => group.ProposeAsync(LedgerTable.Write(id: -1, bytes: 0)).AsTask());
        process.Resume();

        await sim.Delay(Seconds(5));
        sim.Require(!before.IsCompleted, "The pause has counted for the earlier write.");
        await sim.Delay(Seconds(6));
        sim.Require(before.IsCompleted && after.IsFaulted, "A write has not ended at its time limit.");
    }
}
