namespace Orleans.Replication.Cluster.Discovery;

/// <summary>Silos that want to found a cluster together: the first voters of its groups.</summary>
/// <param name="Number">The number of the attempt. A silo replaces its list only by a later one: with a higher number, or with the same number and greater members.</param>
/// <param name="Members">Their peer ids, sorted.</param>
internal sealed record FounderList(long Number, IReadOnlyList<string> Members) : IComparable<FounderList>
{
    private string Text => string.Join(' ', Members);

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
/// </summary>
internal static class FoundersRules
{
    /// <param name="self">This silo's peer id.</param>
    /// <param name="voters">The number of founders.</param>
    /// <param name="own">The list that this silo has on disk; null for none.</param>
    /// <param name="offers">The last report of each other silo.</param>
    /// <param name="silent">The addresses without an answer, or whose answer did not prove the secret.</param>
    public static FoundersStep Next(string self, int voters, FounderList? own, IReadOnlyCollection<FounderOffer> offers, IReadOnlyCollection<string> silent)
    {
        if (offers.FirstOrDefault(offer => offer.IsSettled && offer.List!.Members.Contains(self)) is { } settled)
            return new(FoundersAction.Settle, settled.List);
        if (own is not null && own.Members.All(member => member == self || offers.Any(offer => offer.Peer == member && own.Equals(offer.List))))
            return new(FoundersAction.Settle, own);
        if (own is not null && !offers.Any(offer => IsPast(offer, own)))
        {
            var missing = own.Members.Where(member => member != self && !offers.Any(offer => offer.Peer == member && own.Equals(offer.List)));
            return new(
                FoundersAction.Wait,
                Reason: $"This silo has agreed to found the cluster with {own}, and waits for {string.Join(", ", missing)}. If one of them has lost its data folder, delete those of the others: there is nothing in them yet.");
        }

        if (offers.FirstOrDefault(offer => offer.IsSettled) is { } founder)
            return new(FoundersAction.Join, founder.List);
        if (offers.Select(offer => offer.List).Where(list => list is not null && list.Members.Contains(self)).Max() is { } later && later.CompareTo(own) > 0)
            return new(FoundersAction.Write, later);
        if (offers.Select(offer => offer.List).Max() is { } others)
            return new(FoundersAction.Wait, Reason: $"{others} found the cluster; this silo joins it then.");
        return Begin(self, voters, own, offers, silent);
    }

    /// <summary>True if a silo is a member of a list but will never write it, because it has a later or a final list.</summary>
    private static bool IsPast(FounderOffer offer, FounderList list) =>
        list.Members.Contains(offer.Peer) && offer.List is { } other && !other.Equals(list) && (offer.IsSettled || other.CompareTo(list) > 0);

    private static FoundersStep Begin(string self, int voters, FounderList? own, IReadOnlyCollection<FounderOffer> offers, IReadOnlyCollection<string> silent)
    {
        if (offers.Count + 1 < voters)
        {
            return new(
                FoundersAction.Wait,
                Reason: $"{voters} silos are needed to found the cluster, and {offers.Count + 1} {(offers.Count == 0 ? "is" : "are")} here{(silent.Count == 0 ? "" : $"; no answer from {string.Join(", ", silent)}")}.");
        }

        // A silo that does not answer may have the data of an existing cluster.
        if (silent.Count > 0)
            return new(FoundersAction.Wait, Reason: $"No answer from {string.Join(", ", silent)}. A cluster is founded when all silos answer that the settings name.");
        string[] founders = [.. offers.Select(offer => offer.Peer).Append(self).Order(StringComparer.Ordinal).Take(voters)];

        // A list with a silo that is gone would never become final.
        if (founders.Contains(self) && offers.FirstOrDefault(offer => !offer.IsRecent && founders.Contains(offer.Peer)) is { } quiet)
            return new(FoundersAction.Wait, Reason: $"{quiet.Peer} no longer answers. This silo waits a moment for it.");
        return founders.Contains(self)
            ? new(FoundersAction.Write, new FounderList((own?.Number ?? 0) + 1, founders))
            : new(FoundersAction.Wait, Reason: $"{string.Join(", ", founders)} found the cluster; this silo joins it then.");
    }
}
