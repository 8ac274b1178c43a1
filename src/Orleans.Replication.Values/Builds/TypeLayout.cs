using System.IO.Hashing;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Replication.Tables;

namespace Orleans.Replication.Serialization.Builds;

/// <summary>The types of one operation, as the caller's build serializes them. It is never stored.</summary>
/// <param name="Types">First those that the operation and its result can contain, and then the others of the state.</param>
/// <param name="Sent">The number of types in the first part.</param>
/// <param name="Result">The index of the result's type.</param>
/// <param name="State">The index of the type of the state, or of the items of a dictionary.</param>
internal sealed record OperationLayout(TypeLayout[] Types, int Sent, int Result, int State)
{
    public static long HashOf(ReadOnlySpan<byte> encoded) => unchecked((long)XxHash64.HashToUInt64(encoded));

    /// <summary>
    /// Writes <c>format | number of types | types | sent | result | state</c>. A later release may append more.
    /// </summary>
    public byte[] Encode()
    {
        var writer = FieldWriter.Record().Count(Types.Length);
        foreach (var type in Types)
        {
            writer.Text(type.Name).Byte((byte)type.Kind).Byte(checked((byte)type.Sections)).Count(type.Members.Length);
            foreach (var ((section, id), name, index, blank, isObsolete) in type.Members)
                writer.Byte((byte)section).UInt32(id).Text(name).UInt32((uint)index).UInt32(blank)
                    .Byte(isObsolete ? (byte)1 : (byte)0);
        }

        return writer.UInt32((uint)Sent).UInt32((uint)Result).UInt32((uint)State).ToArray();
    }

    /// <exception cref="UnreadableStateException">The bytes are malformed, or have another format.</exception>
    public static OperationLayout Decode(ReadOnlyMemory<byte> bytes)
    {
        var reader = FieldReader.Record(bytes);
        var types = new TypeLayout[reader.Count()];
        for (var i = 0; i < types.Length; i++)
        {
            types[i] = new(reader.Text(), (WireKind)reader.Byte(), reader.Byte(), new MemberLayout[reader.Count()]);
            foreach (ref var member in types[i].Members.AsSpan())
                member = new((reader.Byte(), reader.UInt32()), reader.Text(), Index(reader.UInt32()),
                    reader.UInt32(), reader.Byte() == 1);
        }

        return new(types, (int)reader.UInt32(), Index(reader.UInt32()), Index(reader.UInt32()));

        int Index(uint index) =>
            index < types.Length
                ? (int)index : throw new UnreadableStateException("The layout of an operation lacks one of its types.");
    }
}

/// <summary>One type of an <see cref="OperationLayout"/>.</summary>
/// <param name="Name">The name by which Orleans finds the type; empty if it is only found as a member of another one.</param>
internal sealed record TypeLayout(string Name, WireKind Kind, int Sections, MemberLayout[] Members)
{
    /// <summary>Returns this type with the names and kinds of its members.</summary>
    /// <param name="types">All types of its operation.</param>
    public WireShape ToShape(TypeLayout[] types)
    {
        var shape = WireShape.OfClass(Sections);
        foreach (var member in Members)
            shape.Members[member.Place] = new(new(types[member.Type].Kind), member.Name is "" ? null : member.Name);
        return shape;
    }
}

/// <param name="Place">See <see cref="WireShape.Members"/>.</param>
/// <param name="Name">Empty for the items of a collection or a tuple.</param>
/// <param name="Type">The index of its <see cref="TypeLayout"/>.</param>
/// <param name="Blank">
/// The <see cref="Records.RecordField.Digest"/> of the value that the caller reads if the member is missing; 0 if that is not known.
/// </param>
/// <param name="IsObsolete">True if it may be lost. A removed member looks like a new one, so a release marks it first.</param>
internal readonly record struct MemberLayout((int Section, uint Id) Place, string Name, int Type, uint Blank, bool IsObsolete);
