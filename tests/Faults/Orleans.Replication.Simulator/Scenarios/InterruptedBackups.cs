using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Simulator.Scenarios;

/// <summary>A member stops while a backup copies its state.</summary>
internal static class InterruptedBackups
{
    /// <summary>After the stop, the application may delete the data folder, or start another node with it.</summary>
    [Scenario]
    public static async Task A_stopped_member_has_ended_and_deleted_the_copy_of_a_cancelled_backup(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim, new() { Voters = 1 });
        var member = cluster.Leader;
        var copies = Path.Combine(member.Machine.Folder, BackupCopies.FolderName);
        member.Machine.Disk.FlushTime = Seconds(2);
        var sealing = member.Read(group =>
        {
            using var pinned = group.PinBackup();
            return pinned.SealAsync();
        });
        await sim.Delay(Ms(10));
        member.Machine.Disk.FlushTime = Ms(1);
        sim.Require(!sealing.IsCompleted, "The copy has ended before the stop.");

        await member.StopAsync();

        sim.Require(sealing.IsCompleted, "The copy goes on after the stop.");
        sim.Require(Directory.GetDirectories(copies) is [], "The copy is left.");
    }
}
