namespace Orleans.Replication.Simulator;

/// <summary>Checks that queues and buffers keep their limits under faults and bursts, and are empty again afterwards.</summary>
internal static class Bounds
{
    private const int MaxStreamsOfPair = 40;
    private const long MaxUnsentBytes = 200 << 20;

    /// <summary>A write has its result a moment before its caller continues, and may free its place even earlier.</summary>
    private const int Handover = 2;

    /// <summary>Checks the limits that hold at any time.</summary>
    public static void Check(Cluster cluster)
    {
        var sim = cluster.Sim;
        if (sim.Network.OpenStreams > MaxStreamsOfPair * cluster.Members.Count * cluster.Members.Count)
            sim.Fail(Rules.Bounded, $"{sim.Network.OpenStreams} streams are open.");
        if (sim.Network.Links.FirstOrDefault(link => link.WaitingBytes > MaxUnsentBytes) is { } link)
            sim.Fail(Rules.Bounded, $"{link.WaitingBytes} bytes wait on the link from {link.From} to {link.To}.");
        foreach (var member in cluster.Members.Where(member => member.IsUp))
        {
            if ((FindTimers(cluster, member) ?? FindInGroups(cluster, member, FindTooManyWrites)) is { } excess)
                sim.Fail(Rules.Bounded, $"{member}: {excess}");
        }
    }

    /// <summary>Requires that a healed cluster without new calls finishes all old ones, and keeps nothing of them.</summary>
    public static async Task RequireRestAsync(Cluster cluster)
    {
        if (!await cluster.Sim.UntilAsync(cluster.Bound(), () => FindAny() is null))
            cluster.Sim.Fail(Rules.Bounded, $"Long after the last call: {FindAny()}");

        string? FindAny() => cluster.Members.Where(member => member.IsUp)
            .Select(member => FindInGroups(cluster, member, FindLeftOver) is { } left ? $"{member}: {left}" : null)
            .FirstOrDefault(left => left is not null);
    }

    private static string? FindInGroups(Cluster cluster, Member member, Func<GroupReplica, Client, string?> find) => cluster.Groups.Keys
        .Select(name => member.Read(group => group.Started is { } replica ? find(replica, member.Client(name)) : null, name))
        .FirstOrDefault(found => found is not null);

    private static string? FindTimers(Cluster cluster, Member member)
    {
        const int OfPeer = 20;
        const int OfCall = 2;
        var calls = cluster.Groups.Keys.Sum(name => member.Client(name).Calls);
        var timers = RuntimeHooks.CountTimers(member.Machine.Process!.Timers);
        return timers > (OfPeer * cluster.Groups.Count * (1 + cluster.Members.Count)) + (OfCall * calls)
            ? $"{timers} timers run for {calls} calls."
            : null;
    }

    /// <summary>The client counts for itself, so a wrong count in the product is found too.</summary>
    private static string? FindTooManyWrites(GroupReplica replica, Client client)
    {
        var (options, (count, bytes), led) = (replica.Options, client.Writes, replica.Queue.Waiting);
        if (count > Handover * options.MaxQueuedProposals || bytes > Handover * options.MaxQueuedBytes)
            return $"{count} writes with {bytes} bytes wait, and {options.MaxQueuedProposals} are allowed.";
        return led.Commands > 2 * options.MaxQueuedProposals || led.Bytes > 3 * options.MaxQueuedBytes
            ? $"{led.Commands} commands with {led.Bytes} bytes wait for the leader's next entry."
            : null;
    }

    private static string? FindLeftOver(GroupReplica replica, Client client)
    {
        if (client.Calls > 0)
            return $"{client.Calls} reads or writes have not ended.";

        // Without a leader, finished commands stay in the outbox, and count against its limits.
        if (replica.Engine.Leader is null)
            return null;
        if (Array.Find([replica.Proposer.Waiting, replica.Queue.Waiting], space => space.Commands != 0 || space.Bytes != 0) is { } used)
            return $"{used.Commands} commands with {used.Bytes} bytes are still counted as waiting.";

        // A start counts the entries until the next snapshot anew, and applies some of them twice. The empty entry that
        // begins each term does not count.
        var entries = replica.Engine.AppliedIndex - (replica.Snapshots.Current?.Index ?? 0);
        var allowed = (2 * replica.Options.SnapshotEntries) + replica.Engine.Term;
        return entries > allowed ? $"the log has {entries} entries after the last snapshot." : null;
    }
}
