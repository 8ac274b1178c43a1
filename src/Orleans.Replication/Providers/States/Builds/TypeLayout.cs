using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Tables;

namespace Orleans.Replication.Providers.States.Builds;

/// <summary>One type as the caller's build serializes it. A list of these follows an operation, and is never stored.</summary>
/// <param name="Name">The name by which Orleans finds the type; empty if it is only found as a member of another one.</param>
internal sealed record TypeLayout(string Name, WireKind Kind, int Sections, MemberLayout[] Members)
{
    /// <summary>Writes <c>format | number of types | types</c>. A later release may append more.</summary>
    public static byte[] Encode(IReadOnlyList<TypeLayout> types)
    {
        var writer = FieldWriter.Record().Count(types.Count);
        foreach (var type in types)
        {
            writer.Text(type.Name).Byte((byte)type.Kind).Byte(checked((byte)type.Sections)).Count(type.Members.Length);
            foreach (var ((section, id), name, index, blank, isObsolete) in type.Members)
                writer.Byte((byte)section).UInt32(id).Text(name).UInt32((uint)index).UInt32(blank).Byte(isObsolete ? (byte)1 : (byte)0);
        }

        return writer.ToArray();
    }

    /// <exception cref="UnreadableStateException">The bytes are malformed, or have another format.</exception>
    public static TypeLayout[] Decode(ReadOnlyMemory<byte> bytes)
    {
        var reader = FieldReader.Record(bytes);
        var types = new TypeLayout[reader.Count()];
        for (var i = 0; i < types.Length; i++)
        {
            types[i] = new(reader.Text(), (WireKind)reader.Byte(), reader.Byte(), new MemberLayout[reader.Count()]);
            foreach (ref var member in types[i].Members.AsSpan())
            {
                member = new((reader.Byte(), reader.UInt32()), reader.Text(), (int)reader.UInt32(), reader.UInt32(), reader.Byte() == 1);
                if ((uint)member.Type >= types.Length)
                    throw new UnreadableStateException("A member in the layout of an operation has no type.");
            }
        }

        return types;
    }
}

/// <param name="Place">See <see cref="WireShape.Members"/>.</param>
/// <param name="Name">Empty for the items of a collection or a tuple.</param>
/// <param name="Type">The index of its <see cref="TypeLayout"/>.</param>
/// <param name="Blank">
/// The <see cref="WireField.Digest"/> of the value that the caller reads if the member is missing; 0 if that is not known.
/// </param>
/// <param name="IsObsolete">True if it may be lost. A removed member looks like a new one, so a release marks it first.</param>
internal readonly record struct MemberLayout((int Section, uint Id) Place, string Name, int Type, uint Blank, bool IsObsolete);
