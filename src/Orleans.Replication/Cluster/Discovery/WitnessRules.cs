namespace Orleans.Replication.Cluster.Discovery;

/// <summary>
/// Makes a list of founders final although a silo that had to write it is gone. All silos that are still there, the witnesses,
/// write the list in its place. The founders stay the same, so the missing silo takes part if it returns.
/// <list type="number">
/// <item>A silo names witnesses only when all silos in the settings have answered, and none of them has data.</item>
/// <item>A witness writes the list only if the witnesses are a majority of every list that it has ever written.</item>
/// <item>From then on, it accepts other founders only from one of the witnesses.</item>
/// </list>
/// So if all witnesses have written their list, every other list lacks a majority for good. It may be final on a silo that is
/// gone, but its groups have never had a leader, and never will. No step depends on time.
/// </summary>
internal static class WitnessRules
{
    /// <summary>True if a silo may take over the final list of another one.</summary>
    public static bool MayFollow(FounderList? own, FounderOffer final) =>
        own is not { Witnesses.Count: > 0 } || own.Signers.Contains(final.Peer) || final.List!.Disks.SequenceEqual(own.Disks);

    /// <summary>Returns the list with witnesses that this silo should write now; null if there is none.</summary>
    /// <param name="disk">This silo's <see cref="NewDisk"/>; empty if it has none.</param>
    /// <param name="own">The list that this silo has on disk; null for none.</param>
    /// <param name="offers">The last report of each other silo.</param>
    /// <param name="silent">The addresses without an answer.</param>
    public static FounderList? FindList(
        string disk, FounderList? own, IReadOnlyCollection<FounderOffer> offers, IReadOnlyCollection<string> silent)
    {
        var lists = offers.Select(offer => offer.List).OfType<FounderList>().ToList();
        if (lists.Where(list => list.Witnesses.Contains(disk) && MayWrite(own, list)).Max() is { } later && later.CompareTo(own) > 0)
            return later;
        if (own is not { Disks.Count: > 0 } || silent.Count > 0 || offers.Any(offer => offer.IsSettled))
            return null;
        string[] present =
            [.. offers.Where(offer => offer.IsRecent).Select(offer => offer.Disk).Append(disk).Order(StringComparer.Ordinal)];
        if (present.Contains(string.Empty) || (own.Witnesses.Count > 0 ? own.Witnesses : own.Disks).All(present.Contains))
            return null;
        var next = own with { Number = lists.Append(own).Max(list => list.Number) + 1, Witnesses = present };
        return MayWrite(own, next) ? next : null;
    }

    private static bool MayWrite(FounderList? own, FounderList list) =>
        2 * list.Disks.Union(own?.Partners ?? []).Except(list.Witnesses).Count() < list.Disks.Count;
}
