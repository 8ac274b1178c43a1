using Orleans.Replication.Serialization.Classes;
using static Orleans.Replication.Serialization.Classes.MemberNames;
using Place = (int Section, uint Id);

namespace Orleans.Replication.Serialization.Shapes;

/// <summary>How sure a <see cref="Misreading"/> is. The surest one comes last.</summary>
internal enum Certainty
{
    /// <summary>Only a name suggests it. It is a warning, also with <see cref="Classes.Strictness"/>.</summary>
    Hint,

    /// <summary>A right program can look the same. <see cref="Classes.Strictness"/> decides.</summary>
    Doubt,

    /// <summary>The read is refused.</summary>
    Certain,
}

/// <summary>Why a class would read another value than was stored.</summary>
/// <param name="Path">The member; null for the value itself.</param>
/// <param name="Problem">Continues the sentence "The member 'X'", and ends with the remedy.</param>
/// <param name="Certainty">Decides between a refusal and a warning.</param>
internal sealed record Misreading(string? Path, string Problem, Certainty Certainty = Certainty.Certain)
{
    /// <summary>A record has a section for its parameters, even if it has none. A class does not.</summary>
    public const string RecordRemedy =
        "If a class has become a record, give it [GenerateSerializer(IncludePrimaryConstructorParameters = false)].";

    /// <summary>True if a right program can look the same.</summary>
    public bool IsDoubt => Certainty != Certainty.Certain;

    /// <summary>Returns the first one, unless the second one is surer.</summary>
    public static Misreading? Graver(Misreading? first, Misreading? second) =>
        first is null || second?.Certainty > first.Certainty ? second : first;

    public Misreading In(string? member) =>
        member is null ? this : this with { Path = Path is null ? member : $"{member}.{Path}" };

    public override string ToString() => $"{(Path is null ? "The value" : $"The member '{Path}'")} {Problem}";
}

/// <summary>
/// Judges the moves that a <see cref="ClassComparison"/> finds, for a read and for the start. Orleans reads by place, so after
/// <c>(Available, Sold)</c> has become <c>(Available, Reserved, Sold)</c>, it would give the value of Sold to Reserved.
/// </summary>
internal static class MovedMembers
{
    private const string Remedy =
        "Give it its former position, [Id] and class again. Add a new parameter at the end, and a "
        + "new property with a new [Id].";

    /// <param name="written">The stored object, with its <see cref="WireShape.Named"/>.</param>
    /// <param name="read">The class that reads it.</param>
    public static Misreading? Find(WireShape written, WireShape read)
    {
        if (!read.HasNames || written.Members.Count == 0)
            return null;
        if (written.Named.Count == 0)
            return FindOtherSection(written, read);

        // Several builds can have one shape. Those with the most names in common are the likely ancestors, and one that
        // fits is enough.
        var shared = written.Named.ToLookup(named => named.Members.Values.Count(member => Has(read, member.Name)));
        return shared.MaxBy(same => same.Key)!.Select(named => Judge(new(named, read))).OrderBy(one => one?.Certainty).First();
    }

    /// <returns>The gravest move; null if there is none.</returns>
    public static Misreading? Judge(ClassComparison classes)
    {
        var found = classes.Fates().OfType<MovedMember>().Select(move => Judge(move, classes.Read)?.In(move.NewName))
            .Aggregate(default(Misreading), Misreading.Graver);
        return found is { Certainty: > Certainty.Hint } ? found : Misreading.Graver(found, FindOtherObject(classes.Stored, classes.Read));
    }

    private static bool Has(WireShape shape, string? name) => shape.Members.Values.Any(member => AreSame(name, member.Name));

    /// <summary>Decides whether the member in a new place is the stored one, or a new one with its name.</summary>
    private static Misreading? Judge(MovedMember move, WireShape read)
    {
        var name = move.Name;
        var successor = Plain(move.Successor);
        var taken = move.Predecessor;
        var renamed = $"was stored in the place of '{successor}', which reads its value. If that is "
            + $"meant, name the latter 'Old{name}'. If not: {Remedy}";
        if (!move.KeepsIds)
        {
            var remedy = move.NewPlace.Section > move.Place.Section ? $"{Remedy} {Misreading.RecordRemedy}" : Remedy;
            return taken is null && IsAkin(successor)
                ? Doubt(renamed)
                : new(null, $"was stored in another place, so Orleans would read another value. {remedy}");
        }

        // Another [Id] resets a member on purpose. But if values go to unrelated members, the ids were probably counted anew.
        var inherited = $"has the [Id] that '{taken}' was stored with, and reads its value. {Remedy}";
        if (taken is not null && (!IsAkin(taken) || Has(read, taken)))
            return Doubt(inherited);
        if (successor.Length > 0 && !IsAkin(successor))
            return Doubt(renamed);

        // A longer name may be the former member, as "NetPrice" beside a new "Price". Or it is a new one, as "MaxHealth".
        if (successor.Length > 0 && !IsFormerName(successor, name, keepsIds: true))
            return new(null, renamed, Certainty.Hint);
        return taken is not null ? new(null, inherited, Certainty.Hint) : null;

        bool IsAkin(string other) => other.Contains(name, StringComparison.OrdinalIgnoreCase);

        static Misreading Doubt(string problem) => new(null, problem, Certainty.Doubt);
    }

    /// <summary>
    /// Without names, a move is assumed only if no stored member is read, and another section has room for them all.
    /// </summary>
    private static Misreading? FindOtherSection(WireShape written, WireShape read)
    {
        var sections = read.Members.Keys.Select(place => place.Section).ToHashSet();
        var kinds = read.Members.Values.ToLookup(member => member.Shape.Kind);
        var stored = written.Members.Values.CountBy(member => member.Shape.Kind).ToList();
        return written.Members.Keys.Any(place => sections.Contains(place.Section))
            || stored.Exists(kind => kinds[kind.Key].Count() < kind.Value)
            ? null
            : new(kinds[stored[0].Key].First().Name,
                "and all others have moved between parameters, properties with [Id] or base classes, "
                + $"so Orleans would read none of their values. {Remedy} {Misreading.RecordRemedy}");
    }

    /// <summary>Finds a member that has moved into an object inside this one, or out of it. It may also be a new one.</summary>
    private static Misreading? FindOtherObject(WireShape written, WireShape read)
    {
        var before = Flatten(written);
        var now = Flatten(read);
        var lost = before.ExceptBy(now.Select(one => one.Path), one => one.Path);
        var added = now.ExceptBy(before.Select(one => one.Path), one => one.Path).ToList();
        return (from stored in lost
                from member in added
                where AreSame(stored.Name, member.Name) && stored.Kind == member.Kind && stored.IsInner != member.IsInner
                where !Has(stored.IsInner ? written : read, stored.Name)
                select new Misreading(member.Name,
                    "was stored in another object, and does not get that value. Keep the former "
                    + "member, and fill the new one from it.",
                    Certainty.Doubt)).FirstOrDefault();
    }

    /// <summary>Returns the members of an object, and their members.</summary>
    private static List<Nested> Flatten(WireShape outer) =>
    [
        .. outer.Members.Select(member => new Nested((member.Key, null), member.Value.Name, member.Value.Shape.Kind)),
        .. from member in outer.Members
           from inner in member.Value.Shape.Members
           select new Nested((member.Key, inner.Key), inner.Value.Name, inner.Value.Shape.Kind),
    ];

    private sealed record Nested((Place Outer, Place? Inner) Path, string? Name, WireKind Kind)
    {
        public bool IsInner => Path.Inner is not null;
    }
}
