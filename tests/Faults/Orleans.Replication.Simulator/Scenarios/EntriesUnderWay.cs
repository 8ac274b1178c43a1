using Orleans.Replication.Raft.Proposals;

namespace Orleans.Replication.Simulator.Scenarios;

/// <summary>The leader runs commands, and sends their entries, before the earlier ones are applied (SAFETY 25).</summary>
internal static class EntriesUnderWay
{
    /// <summary>Longer than a flush, so each command gets its own entry. Much shorter than a round trip.</summary>
    private static readonly TimeSpan Gap = Ms(10);

    [Scenario]
    public static async Task A_repeated_command_gets_the_result_of_an_entry_under_way(Simulation sim)
    {
        var cluster = await RoundTrips.StartAsync(sim);
        var (leader, history, session) = (cluster.Leader, cluster.Groups[cluster.FirstGroup].History, 0UL);
        await leader.CallAsync(async group => session = await group.OpenSessionAsync(default));
        var (command, number) = (LedgerTable.Write(history.BeginWrite(0), 0), history.Last + 1);
        var first = ProposeAsync(leader);
        var second = ProposeAsync(cluster.Followers[0]);
        await sim.Delay(RoundTrips.Length * 0.75);
        var underWay = CountOn(leader);
        await Task.WhenAll(first, second, sim.Delay(Seconds(1)));
        sim.Require(underWay == 2, "The leader has not answered the repetition from the entry under way.");

        Task ProposeAsync(Member member) => member.CallAsync(async group =>
        {
            var result = await group.ProposeAsync(command, new CallerNumber(session, 1, 1, 0), default);
            sim.Require(BitConverter.ToInt64(result.Payload.Span) == number, "A repetition has another result.");
        });
    }

    [Scenario]
    public static async Task A_scan_sees_the_entries_under_way(Simulation sim)
    {
        var table = new CountingTable();
        var cluster = await RoundTrips.StartAsync(sim, new() { MoreTables = [table] });
        await Task.WhenAll(Enumerable.Range(0, 10).Select(async i =>
        {
            await sim.Delay(i * Gap);
            await cluster.Leader.CallAsync(async group =>
            {
                var found = (await group.ProposeAsync(new(table.Name, new[] { (byte)i }, default))).Payload.Span[0];
                sim.Require(found == i, $"A scan has found {found} of {i} records.");
            });
        }));
    }

    [Scenario]
    public static async Task A_leader_that_returns_has_forgotten_its_replaced_entries(Simulation sim)
    {
        var cluster = await RoundTrips.StartAsync(sim);
        var old = await StrandEntriesAsync(cluster);
        SetLinks(sim, old, LinkFault.None);
        await cluster.RequireWriteAsync([old], cluster.Bound());
        await sim.Delay(Seconds(3));
        await cluster.Leader.CallAsync(group => group.TransferLeadershipAsync(old.Id));
        await cluster.RequireWriteAsync([old], cluster.Bound());
    }

    [Scenario]
    public static async Task Their_number_and_their_size_are_limited(Simulation sim)
    {
        const int MaxBytes = 64 << 10;
        var cluster = await RoundTrips.StartAsync(sim, new() { Configure = options => options.MaxBatchBytes = MaxBytes });
        var (leader, disks) = (cluster.Leader, cluster.Followers.Select(one => one.Machine.Disk).ToList());
        foreach (var (bytes, limit) in new[] { (0, Overlap.MaxDepth), (MaxBytes / 4, 4) })
        {
            disks.ForEach(disk => disk.Fault = DiskFault.Hangs);
            List<Task<bool>> writes = [];
            for (; writes.Count < 2 * limit; await sim.Delay(Ms(2)))
                writes.Add(leader.Client().WriteAsync(bytes));
            sim.Require(CountOn(leader) <= limit, $"{CountOn(leader)} entries of {bytes} bytes are under way.");
            disks.ForEach(disk => disk.Fault = DiskFault.None);
            sim.Require((await Task.WhenAll(writes)).All(isWritten => isWritten), "A write has failed.");
        }
    }

    /// <summary>Messages that went ahead of a refused one are refused too. So they must stop, although new entries come.</summary>
    [Scenario]
    public static async Task A_voter_that_has_refused_entries_catches_up_during_writes(Simulation sim)
    {
        var cluster = await RoundTrips.StartAsync(sim);
        var (leader, old, behind) = (cluster.Leader, cluster.Followers[0], cluster.Followers[1]);
        var far = 3 * RoundTrips.Length;
        sim.Network[leader.Machine, behind.Machine].RoundTrip = sim.Network[behind.Machine, leader.Machine].RoundTrip = far;
        await cluster.RequireWriteAsync([leader], cluster.Bound());
        await sim.Delay(Seconds(1));
        await leader.CallAsync(group => group.TransferLeadershipAsync(old.Id));

        // When the leader returns, it knows the link, but not what the voter has missed. It has new entries before the refusal.
        sim.Network[old.Machine, behind.Machine].Fault = LinkFault.DropsLarge;
        await cluster.RequireWriteAsync([old], cluster.Bound(), 2 * Link.PacketBytes);
        var committed = old.Status.CommitIndex;
        sim.Spawn(async () =>
        {
            for (; ; await sim.Delay(Gap))
                sim.Spawn(() => leader.Client().WriteAsync());
        });
        await old.CallAsync(group => group.TransferLeadershipAsync(leader.Id));
        var began = sim.Now;
        await sim.UntilAsync(cluster.Bound(), () => behind.Status.CommitIndex >= committed, Gap);
        var trips = (sim.Now - began) / far;
        sim.Require(trips <= 4, $"The voter has needed {trips:F1} round trips to catch up.");
    }

    /// <summary>Cuts the leader off with several entries that only it has, and waits for a write of the next one.</summary>
    /// <returns>The old leader.</returns>
    public static async Task<Member> StrandEntriesAsync(Cluster cluster)
    {
        var (sim, old, others) = (cluster.Sim, cluster.Leader, cluster.Followers);
        SetLinks(sim, old, LinkFault.Cut);
        for (var i = 0; i < 3; i++, await sim.Delay(Gap))
            sim.Spawn(() => old.Client().WriteAsync());
        await cluster.RequireWriteAsync(others, cluster.Bound());
        return old;
    }

    public static void SetLinks(Simulation sim, Member member, LinkFault fault)
    {
        foreach (var link in sim.Network.LinksOf(member.Machine))
            link.Fault = fault;
    }

    private static int CountOn(Member leader) => leader.Read(group => group.Started!.Queue.Pipeline.Count);

    /// <summary>Adds a record, and answers with the number of earlier ones.</summary>
    private sealed class CountingTable : IReplicatedTable, IPipelinedTable
    {
        public string Name => "counting";

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
        {
            var count = (byte)state.Scan(default).Count();
            state.Put(context.Key, [1]);
            return CommandOutcome.Ok(new[] { count });
        }
    }
}
