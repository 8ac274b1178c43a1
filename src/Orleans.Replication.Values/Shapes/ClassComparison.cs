using Orleans.Replication.Serialization.Classes;
using Place = (int Section, uint Id);

namespace Orleans.Replication.Serialization.Shapes;

/// <summary>What another build does with one stored member.</summary>
internal closed record MemberFate(Place Place);

/// <summary>The member in the same place reads the value. It may have another name.</summary>
internal sealed record SamePlace(Place Place, ShapeMember Reader) : MemberFate(Place);

/// <summary>No member reads the value.</summary>
internal sealed record RemovedMember(Place Place) : MemberFate(Place);

/// <summary>A member with the same name and kind has another place.</summary>
/// <param name="Successor">The member that reads the former place; null if there is none.</param>
/// <param name="Predecessor">The member that was stored in the new place; null if there was none.</param>
/// <param name="KeepsIds">True if the member has an [Id] in the same section. Then the move may be meant, to reset it.</param>
internal sealed record MovedMember(Place Place, string Name, Place NewPlace, string NewName, string? Successor, string? Predecessor, bool KeepsIds)
    : MemberFate(Place);

/// <summary>
/// Compares one class of two builds, as Orleans' binary serializer reads it: by the places of its members. Three policies decide
/// what follows: <see cref="Contracts.ContractComparison"/> at the start, <see cref="MovedMembers"/> at a read, and
/// <see cref="Builds.BuildDifferences"/> at an operation.
/// </summary>
/// <param name="Stored">The class that has written, with the names of its members.</param>
/// <param name="HasExactNames">False if the stored names are only known in their <see cref="MemberNames.Plain"/> form.</param>
internal sealed record ClassComparison(WireShape Stored, WireShape Read, bool HasExactNames = false)
{
    /// <summary>True if each stored member has its place and its name.</summary>
    public bool KeepsPlaces => Stored.Members.All(member => Read.Members.GetValueOrDefault(member.Key).Name == member.Value.Name);

    /// <summary>The sections that only the reader has. A class gains one if its members move into a new base class.</summary>
    public int AddedSections => Read.Sections - Stored.Sections;

    /// <summary>Returns the fate of each stored member. A member can seem to have moved to several places.</summary>
    public IEnumerable<MemberFate> Fates() => Stored.Members.SelectMany(member => MovesOf(member.Key, member.Value).DefaultIfEmpty(
        Read.Members.TryGetValue(member.Key, out var reader) ? new SamePlace(member.Key, reader) : new RemovedMember(member.Key)));

    private bool AreSame(string name, string? other) => HasExactNames ? name == other : MemberNames.AreSame(name, other);

    /// <summary>For example, a parameter that is inserted into a record moves those after it. Another name alone is a rename.</summary>
    private IEnumerable<MemberFate> MovesOf(Place place, ShapeMember stored)
    {
        var successor = Read.Members.GetValueOrDefault(place).Name;
        if (stored.Name is not [_, ..] name || AreSame(name, successor))
            yield break;
        foreach (var (now, member) in Read.Members.Where(one => AreSame(name, one.Value.Name) && one.Value.Shape.Kind == stored.Shape.Kind))
        {
            // A base class can have a member with the same name. And "Price" may have become "OldPrice", beside a new one.
            var predecessor = Stored.Members.GetValueOrDefault(now).Name;
            var keepsIds = now.Section == place.Section && member.HasId;
            if (!AreSame(name, predecessor) && !MemberNames.IsFormerName(predecessor ?? successor, name, keepsIds))
                yield return new MovedMember(place, name, now, member.Name!, successor, predecessor, keepsIds);
        }
    }
}
