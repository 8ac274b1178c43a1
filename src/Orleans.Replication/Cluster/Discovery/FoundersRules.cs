namespace Orleans.Replication.Cluster.Discovery;

/// <summary>Silos that want to found a cluster together: the first voters of its groups.</summary>
/// <param name="Number">The number of the attempt. A silo replaces its list only by a later one: with a higher number, or with the same number and greater members.</param>
/// <param name="Members">Their peer ids, sorted.</param>
internal sealed record FounderList(long Number, IReadOnlyList<string> Members) : IComparable<FounderList>
{
    /// <summary>The <see cref="NewDisk"/> of each member. Empty if one of them has data, or older software.</summary>
    public IReadOnlyList<string> Disks { get; init; } = [];

    /// <summary>The disks that must write this list in place of its members (<see cref="WitnessRules"/>), sorted.</summary>
    public IReadOnlyList<string> Witnesses { get; init; } = [];

    /// <summary>The disks of the members of all lists that the silo with this list has written. Lists are compared without them.</summary>
    public IReadOnlyList<string> Partners { get; init; } = [];

    /// <summary>The peer ids of the silos that must write this list.</summary>
    public IEnumerable<string> Signers => Witnesses.Count > 0 ? Witnesses.Select(NewDisk.PeerOf) : Members;

    /// <remarks>Older software drops the disks from a list. So the list without them is the later one.</remarks>
    private string Text =>
        $"{string.Join(' ', Members)}\t{(Disks.Count == 0 ? "~" : string.Join(' ', Disks))}\t{string.Join(' ', Witnesses)}";

    public int CompareTo(FounderList? other) =>
        other is null ? 1 : Number != other.Number ? Number.CompareTo(other.Number) : string.CompareOrdinal(Text, other.Text);

    public bool Equals(FounderList? other) => CompareTo(other) == 0;

    public override int GetHashCode() => HashCode.Combine(Number, Text);

    public override string ToString() => string.Join(", ", Members);
}

/// <summary>The last report of another silo, which has proven that it knows the cluster's secret.</summary>
/// <param name="Peer">Its peer id.</param>
/// <param name="List">The list of founders that it has written to disk; null for none.</param>
/// <param name="IsSettled">Whether that list is final.</param>
internal sealed record FounderOffer(string Peer, FounderList? List, bool IsSettled)
{
    /// <summary>False if the silo has sent nothing since the previous decision. It may have been replaced by another one.</summary>
    public bool IsRecent { get; init; } = true;

    /// <summary>Its <see cref="NewDisk"/>; empty if it has none.</summary>
    public string Disk { get; init; } = string.Empty;
}

/// <summary>The next step of a silo that has no cluster yet.</summary>
internal enum FoundersAction
{
    /// <summary>Do nothing now, and ask the other silos again later.</summary>
    Wait,

    /// <summary>Write the list to disk in place of the previous one. Then report it to the other silos.</summary>
    Write,

    /// <summary>The list is final. Found the cluster with its members.</summary>
    Settle,

    /// <summary>Other silos found the cluster. Join it.</summary>
    Join,
}

/// <param name="Action">The next step.</param>
/// <param name="List">The list to write, the final list, or the founders of the cluster to join.</param>
/// <param name="Reason">What the silo waits for, in a sentence.</param>
internal readonly record struct FoundersStep(FoundersAction Action, FounderList? List = null, string Reason = "");

/// <summary>
/// Decides which silos found a cluster. The settings do not name the founders: all silos have the same settings, and find each other by DNS name.
/// <list type="number">
/// <item>A silo that knows enough other silos writes a list of founders to disk. If another silo has written a list that contains this silo, it writes the same list.</item>
/// <item>A silo replaces its list by a later one only after another member of the list has written a later one.</item>
/// <item>A list is final when all its members have written it.</item>
/// </list>
/// Two lists with a common member cannot both become final. The first member that replaces its list does so because another member has written a later list without writing this one. So this one was
/// never written by all members, and never will be. Two lists without a common member cannot both become final either: a silo creates a list only after all silos in the settings have answered.
/// <para>
/// A final list with disks founds the groups without a further agreement, also if a member is lost afterwards. But the only silo
/// that knew of another list may be lost too. So all silos must answer once more before such a list is final. If a member is
/// lost earlier, <see cref="WitnessRules"/> apply.
/// </para>
/// </summary>
internal static class FoundersRules
{
    /// <param name="self">This silo's peer id.</param>
    /// <param name="voters">The number of founders.</param>
    /// <param name="own">The list that this silo has on disk; null for none.</param>
    /// <param name="offers">The last report of each other silo.</param>
    /// <param name="silent">The addresses without an answer, or whose answer did not prove the secret.</param>
    /// <param name="disk">This silo's <see cref="NewDisk"/>; empty if it has none.</param>
    public static FoundersStep Next(
        string self, int voters, FounderList? own, IReadOnlyCollection<FounderOffer> offers, IReadOnlyCollection<string> silent,
        string disk = "")
    {
        var finals = offers.Where(offer => offer.IsSettled && WitnessRules.MayFollow(own, offer)).Select(offer => offer.List!).ToList();
        if (finals.Find(list => list.Members.Contains(self)) is { } final)
            return new(FoundersAction.Settle, final);
        if (own is { Disks.Count: > 0 } && finals.Count > 0)
            return new(FoundersAction.Join, finals[0]);
        var step = own is not null && (own.Witnesses.Count > 0 || !offers.Any(offer => IsPast(offer, own)))
            ? Count(self, own, offers, silent)
            : Choose(new(self, own, IsSettled: false) { Disk = disk }, voters, offers, silent);
        if (step.Action == FoundersAction.Wait && WitnessRules.FindList(disk, own, offers, silent) is { } next)
            step = new(FoundersAction.Write, next);
        return step is { Action: FoundersAction.Write, List: { } list }
            ? step with { List = list with { Partners = [.. list.Disks.Union(own?.Partners ?? [])] } }
            : step;
    }

    /// <summary>A standby writes no list. It joins the cluster that others have founded.</summary>
    public static FoundersStep NextOfStandby(IEnumerable<FounderOffer> offers, IReadOnlyCollection<string> silent) =>
        offers.FirstOrDefault(offer => offer.IsSettled) is { } member
            ? new(FoundersAction.Join, member.List)
            : new(FoundersAction.Wait, Reason: "This silo is a standby, so it waits for a cluster that silos without Standby have founded."
                + (silent.Count == 0 ? "" : $" {AbsentSilos.Describe(silent)}."));

    /// <summary>
    /// A silo that may not found a cluster joins one. It also signs a list without disks that names it, as after a restore on
    /// most voters. Such a list founds nothing by itself: the voters still have to agree, and this silo refuses an empty group then.
    /// </summary>
    public static FoundersStep NextWithoutPermit(
        string self, IReadOnlyCollection<FounderOffer> offers, IReadOnlyCollection<string> silent, string reason)
    {
        if (offers.FirstOrDefault(offer => offer.IsSettled) is { } member)
            return new(FoundersAction.Join, member.List);
        if (offers.Select(offer => offer.List).Where(list => list is { Disks.Count: 0 } && list.Members.Contains(self)).Max() is { } named)
            return new(FoundersAction.Write, named);
        var absent = silent.Count == 0 ? "" : $"{AbsentSilos.Describe(silent)}. ";
        return new(FoundersAction.Wait, Reason: $"No silo of an existing cluster has answered. {absent}{reason}");
    }

    /// <summary>Decides whether this silo's own list is final.</summary>
    private static FoundersStep Count(
        string self, FounderList own, IReadOnlyCollection<FounderOffer> offers, IReadOnlyCollection<string> silent)
    {
        var missing = own.Signers.Where(peer => peer != self && !offers.Any(offer => offer.Peer == peer && own.Equals(offer.List)))
            .ToList();
        if (own is { Disks.Count: > 0, Witnesses.Count: 0 } && missing.Count == 0)
            missing = [.. silent, .. offers.Where(offer => offer.IsRecent && IsApart(offer.List, own)).Select(offer => offer.Peer)];
        if (missing.Count == 0)
            return new(own.Members.Contains(self) ? FoundersAction.Settle : FoundersAction.Join, own);
        var advice = own.Disks.Count == 0
            ? "If one of them has lost its data folder, delete those of the others: there is nothing in them yet."
            : "Start each silo that the settings name, also one that has lost its data folder. "
                + "If most of the founders have lost theirs, delete those of the others: there is nothing in them yet.";
        return new(
            FoundersAction.Wait,
            Reason: $"This silo has agreed to found the cluster with {own}, and waits for {string.Join(", ", missing)}. "
                + $"That is normal while they start. {advice}");
    }

    /// <summary>Chooses a list for a silo that has none, or whose list will never be final.</summary>
    private static FoundersStep Choose(
        FounderOffer self, int voters, IReadOnlyCollection<FounderOffer> offers, IReadOnlyCollection<string> silent)
    {
        if (offers.FirstOrDefault(offer => offer.IsSettled) is { } founder)
            return new(FoundersAction.Join, founder.List);
        if (offers.Select(offer => offer.List).Where(list => IsFor(self, list)).Max() is { } later && later.CompareTo(self.List) > 0)
            return new(FoundersAction.Write, later);

        // The only silo with a list may be gone.
        if (self.List is null && silent.Count == 0)
            offers = [.. offers.Where(offer => offer.IsRecent || offer.List is null)];
        if (offers.Select(offer => offer.List).Max() is { } others)
            return new(FoundersAction.Wait, Reason: $"{others} found the cluster; this silo joins it then.");
        return Begin(self, voters, offers, silent);
    }

    /// <summary>True if a silo is a member of a list, and has not lost the disk with which it became one.</summary>
    private static bool IsFor(FounderOffer silo, FounderList? list) => list is { Witnesses.Count: 0 } && list.Members.Contains(silo.Peer)
        && (list.Disks.Count == 0 || silo.Disk.Length == 0 || list.Disks.Contains(silo.Disk));

    /// <summary>True if no silo is in both lists, so that all members of both could write their list.</summary>
    private static bool IsApart(FounderList? other, FounderList own) =>
        other is not null && !(other.Disks.Count == 0 ? other.Members.Intersect(own.Members) : other.Disks.Intersect(own.Disks)).Any();

    /// <summary>True if a silo is a member of a list but will never write it, because it has a later or a final list.</summary>
    private static bool IsPast(FounderOffer offer, FounderList list) => IsFor(offer, list) && offer.List is { } other
        && !other.Equals(list) && (offer.IsSettled || (other.Witnesses.Count == 0 && other.CompareTo(list) > 0));

    private static FoundersStep Begin(
        FounderOffer own, int voters, IReadOnlyCollection<FounderOffer> offers, IReadOnlyCollection<string> silent)
    {
        if (offers.Count + 1 < voters)
        {
            return new(
                FoundersAction.Wait,
                Reason: $"{voters} silos are needed to found the cluster, and {offers.Count + 1} "
                    + $"{(offers.Count == 0 ? "is" : "are")} here"
                    + $"{(silent.Count == 0 ? "" : $"; {AbsentSilos.Describe(silent, "no answer from")}")}.");
        }

        // A silo that does not answer may have the data of an existing cluster.
        if (silent.Count > 0)
            return new(FoundersAction.Wait,
                Reason: $"{AbsentSilos.Describe(silent)}. A cluster is founded when all silos answer that the settings name.");
        var first = offers.Append(own).OrderBy(offer => offer.Peer, StringComparer.Ordinal).Take(voters).ToList();
        string[] founders = [.. first.Select(offer => offer.Peer)];
        string[] disks = first.Exists(offer => offer.Disk.Length == 0) ? [] : [.. first.Select(offer => offer.Disk)];

        // A list with a silo that is gone would need witnesses.
        if (founders.Contains(own.Peer) && offers.FirstOrDefault(offer => !offer.IsRecent && founders.Contains(offer.Peer)) is { } quiet)
            return new(FoundersAction.Wait, Reason: $"{quiet.Peer} no longer answers. This silo waits a moment for it.");
        return founders.Contains(own.Peer)
            ? new(FoundersAction.Write, new FounderList((own.List?.Number ?? 0) + 1, founders) { Disks = disks })
            : new(FoundersAction.Wait, Reason: $"{string.Join(", ", founders)} found the cluster; this silo joins it then.");
    }
}
