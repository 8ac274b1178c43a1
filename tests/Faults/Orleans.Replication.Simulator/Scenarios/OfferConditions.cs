namespace Orleans.Replication.Simulator.Scenarios;

/// <summary>When an entry must not be offered, or an offer must not be taken (SAFETY 26).</summary>
internal static class OfferConditions
{
    private const int Large = 2 * Link.PacketBytes;

    /// <summary>Figure 8 of the Raft paper: the entry reaches two of three disks, and is replaced all the same.</summary>
    [Scenario]
    public static async Task An_old_offer_commits_no_entry_that_a_later_leader_has_copied(Simulation sim)
    {
        const int MessageBytes = 64 << 10;
        var cluster = await RoundTrips.StartAsync(sim, new() { Configure = options => options.MaxBatchBytes = MessageBytes });
        var (leader, writer, third) = (cluster.Leader, cluster.Followers[0], cluster.Followers[1]);
        var (toWriter, toThird) = (sim.Network[leader.Machine, writer.Machine], sim.Network[leader.Machine, third.Machine]);

        // The writer falls behind, so it wins no election. Then it gets an offer for an entry that only the leader has.
        toWriter.Fault = LinkFault.DropsLarge;
        sim.Require(await leader.Client().WriteAsync(Large), "A write has failed.");
        toThird.Fault = LinkFault.DropsLarge;
        var offered = LastIndexOf(leader) + 1;
        sim.Spawn(() => writer.Client().WriteAsync(Large));
        await ReachAsync(sim, "the append", () => LastIndexOf(leader) == offered);

        // This entry keeps those of later terms out of the message with the offered one.
        sim.Spawn(() => leader.Client().WriteAsync(MessageBytes));
        await sim.Delay(RoundTrips.Length);
        leader.Machine.LosePower();

        // The third voter writes another entry at that index, which the writer cannot append yet.
        await ReachAsync(sim, "the second term", () => LastIndexOf(third) == offered);
        await sim.Delay(Ms(10));
        third.Machine.LosePower();

        (toWriter.Fault, toThird.Fault, toWriter.Megabits) = (LinkFault.None, LinkFault.None, 1);
        await leader.StartAsync();
        await ReachAsync(sim, "the copy", () => LastIndexOf(writer) == offered);
        leader.Machine.LosePower();
        await third.StartAsync();
        await cluster.RequireWriteAsync([writer], cluster.Bound());
    }

    [Scenario]
    public static async Task An_offer_commits_no_entry_of_another_term(Simulation sim)
    {
        var cluster = await RoundTrips.StartAsync(sim);
        var old = await EntriesUnderWay.StrandEntriesAsync(cluster);
        old.Machine.LosePower();
        await cluster.RequireWriteAsync([cluster.Leader], cluster.Bound(), Large);

        // Offers reach the old leader, but not the entries that replace its own.
        var (leader, link) = (cluster.Leader, sim.Network[cluster.Leader.Machine, old.Machine]);
        EntriesUnderWay.SetLinks(sim, old, LinkFault.None);
        link.Fault = LinkFault.DropsLarge;
        await old.StartAsync();
        await ReachAsync(sim, "the new term", () => old.Status.Leader == leader.Id);
        sim.Spawn(() => old.Client().WriteAsync());
        await sim.Delay(Seconds(1));
        link.Fault = LinkFault.None;
        await cluster.RequireWriteAsync([old], cluster.Bound());
    }

    [Scenario]
    public static async Task A_wiped_voter_takes_no_offer(Simulation sim)
    {
        var (_, leader, writer, _) = await Offers.WriteUnnoticedAsync(sim);
        writer.Machine.LosePower();
        writer.Wipe();

        // With a slow disk, the read index for its admission arrives before the entry is flushed.
        writer.Machine.Disk.FlushTime = 4 * RoundTrips.Length;
        sim.Network[writer.Machine, leader.Machine].Fault = LinkFault.None;
        var offered = LastIndexOf(leader);
        await writer.StartAsync();
        await ReachAsync(sim, "the commit", () => writer.Status.CommitIndex >= offered);
        sim.Require(leader.Status.CommitIndex >= offered, "The wiped voter has committed before the leader.");
    }

    [Scenario]
    public static async Task Nothing_is_offered_until_the_configuration_is_committed(Simulation sim)
    {
        var cluster = await RoundTrips.StartAsync(sim, new() { Spares = 1 });
        var (leader, last) = (cluster.Leader, LastIndexOf(cluster.Leader));
        var adding = leader.CallAsync(group => group.AddLearnerAsync(cluster.Members[^1].Peer));
        await ReachAsync(sim, "the configuration", () => LastIndexOf(leader) > last);
        await RequireNoOfferAsync(cluster);
        await adding;
    }

    private static async Task RequireNoOfferAsync(Cluster cluster)
    {
        var (leader, writer) = (cluster.Leader, cluster.Followers[0]);
        cluster.Sim.Require(await writer.Client().WriteAsync(), "A write has failed.");
        cluster.Sim.Require(writer.Status.CommitIndex <= leader.Status.CommitIndex, "The follower has committed before the leader.");
    }

    private static long LastIndexOf(Member member) => member.Read(group => group.Started!.Engine.LastIndex);

    private static async Task ReachAsync(Simulation sim, string what, Func<bool> condition) =>
        sim.Require(await sim.UntilAsync(Seconds(60), condition, Ms(2)), $"The scenario has not reached {what}.");
}
