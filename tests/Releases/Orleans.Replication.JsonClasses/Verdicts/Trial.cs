using Orleans.Replication.JsonClasses.Classes;
using Orleans.Replication.JsonClasses.Runs;

namespace Orleans.Replication.JsonClasses.Verdicts;

/// <summary>A promise: if one of the earlier pairs is right for a class, the promised pair is right too.</summary>
internal sealed record Rule(string Violation, Job Promised, params Job[] Earlier)
{
    public static readonly Rule[] All =
    [
        ForRecordsOf(Build.Plain, "A record of 0.4.0 is read worse than by a release"),
        ForRecordsOf(Build.Frozen, "A record of 0.5.0 is read worse than by a release"),
        new("A new record is read worse than by plain Orleans", Own(Build.Current), new Job(Build.Current, Build.Plain)),
        new("The round trip is worse than in a release", Own(Build.Current), Own(Build.Plain), Own(Build.Frozen)),
        new("Plain Orleans reads a new record worse than its own", new(Build.Current, Build.Plain), Own(Build.Plain)),
    ];

    private static Job Own(Build build) => new(build, build);

    private static Rule ForRecordsOf(Build writer, string violation) =>
        new(violation, new(writer, Build.Current), new(writer, Build.Plain), new(writer, Build.Frozen));
}

/// <param name="Limit">The documented limit that allows it; null for a failure.</param>
internal sealed record Finding(Trial Trial, Rule Rule, string? Limit);

/// <summary>What all writers and readers did with one class.</summary>
/// <param name="StoredRight">The pairs that were not run, and are right according to the stored results.</param>
internal sealed record Trial(StateClass Class, Dictionary<Job, Outcome> Outcomes, Job[] StoredRight)
{
    public Outcome WrittenBy(Build writer) => Outcomes[new(writer)];

    public bool IsRight(Job pair)
    {
        if (!Outcomes.TryGetValue(pair, out var read))
            return StoredRight.Contains(pair);
        return ErrorOf(pair) is null && read.Seen.SequenceEqual(WrittenBy(pair.Writer).Seen);
    }

    /// <summary>A write that damages statics spoils only its own round trip: other readers just get the record.</summary>
    public string? ErrorOf(Job pair) =>
        Outcomes[pair].Error ?? (pair.Reader == pair.Writer ? WrittenBy(pair.Writer).Error : null);

    /// <summary>Returns the members that behave wrongly; all members if the fault cannot be assigned.</summary>
    public Member[] Suspects(Job pair)
    {
        var seen = Outcomes[pair].Seen;
        var expected = WrittenBy(pair.Writer).Seen;
        var wrong = Array.FindAll(Class.Members, member => seen.ElementAtOrDefault(member.Position) != expected[member.Position]);
        return wrong.Length > 0 ? wrong : Class.Members;
    }

    public IEnumerable<Finding> Judge() => Rule.All
        .Where(rule => !IsRight(rule.Promised) && rule.Earlier.Any(IsRight))
        .Select(rule => new Finding(this, rule, Limits.Find(this, rule.Promised)));
}
