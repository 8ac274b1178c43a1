using Orleans.Replication.Serialization.Records;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Serialization.Session;
using Place = (int Section, uint Id);

namespace Orleans.Replication.Serialization.Builds;

/// <summary>
/// Finds out whether this build would add a member to a record of another build. An operation may have assigned such a
/// member the value that it had already, for example from a getter with a fallback. Only a write keeps that value.
/// </summary>
internal sealed class AddedMembers(SerializerSessionPool sessions)
{
    private readonly RecordedTypes _types = new(sessions);

    /// <summary>True if the stored value lacks a member of the rewritten one, at any depth. Obsolete ones do not count.</summary>
    public bool Exist(Type declared, ReadOnlyMemory<byte> stored, ReadOnlyMemory<byte> rewritten) =>
        !MembersIn(declared, rewritten).IsSubsetOf(MembersIn(declared, stored));

    private HashSet<Member> MembersIn(Type declared, ReadOnlyMemory<byte> value)
    {
        HashSet<Member> found = [];
        Collect(BinaryNodes.Read(value, sessions), _types.ShapeOf(declared), holder: null, found);
        return found;
    }

    private void Collect(RecordField field, WireShape? shape, Member? holder, HashSet<Member> found)
    {
        if (field.Members is null)
            return;
        shape = field.Type is { } named ? _types.ShapeOf(named) : shape;
        foreach (var (inner, place, declared) in field.MembersWith(shape, _types.ShapeOf))
        {
            if (shape?.Members.GetValueOrDefault(place).IsObsolete == true)
                continue;
            var member = new Member((object?)shape?.Type ?? holder, place);
            found.Add(member);
            Collect(inner, declared, member, found);
        }
    }

    /// <param name="Owner">The type of its object. If that is unknown, the member that holds the object.</param>
    private sealed record Member(object? Owner, Place Place);
}
