namespace Orleans.Replication.Raft.Model;

/// <summary>
/// Spreads the votes of a group over zones: as few pairs of voters as possible share one. A planner may move a vote for its
/// own reasons only if that adds no such pair. So no planner undoes the work of another, and all of them come to rest.
/// </summary>
/// <remarks>A member without a zone shares it with nobody. So it can always take a vote.</remarks>
/// <param name="zones">The zone of each member that has one.</param>
internal sealed class ZoneRule(IReadOnlyDictionary<string, string> zones)
{
    /// <summary>The rule without zones. It prefers nothing.</summary>
    public static ZoneRule None { get; } = new(new Dictionary<string, string>());

    public bool HasZones => zones.Count > 0;

    public string? ZoneOf(string member) => zones.GetValueOrDefault(member);

    /// <summary>The number of other voters in the zone of a member. Add the member with the fewest; remove that with the most.</summary>
    public int Neighbours(string member, IEnumerable<string> voters) =>
        ZoneOf(member) is { } zone ? voters.Count(voter => voter != member && ZoneOf(voter) == zone) : 0;

    /// <summary>How many pairs fewer share a zone if a vote moves; negative for more.</summary>
    public int Gain(IReadOnlyCollection<string> voters, string from, string to) =>
        Neighbours(from, voters) - Neighbours(to, voters.Where(voter => voter != from));

    /// <summary>The zones without which the voters may have no majority. A voter without a zone may be in any of them.</summary>
    public IEnumerable<string> FindNeeded(IReadOnlyCollection<string> voters) => zones.Values.Distinct()
        .Where(zone => voters.Count(voter => (ZoneOf(voter) ?? zone) != zone) <= voters.Count / 2);
}
