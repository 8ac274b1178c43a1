using System.IO.Hashing;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Text;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Records;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Serialization.Session;
using Orleans.Serialization.WireProtocol;

namespace Orleans.Replication.Serialization.Builds;

/// <summary>What a comparison of builds needs to know of the fields of a binary value.</summary>
internal static class WireField
{
    private const uint Null = 1;
    private const uint Cycle = 2;
    private const uint ItemId = 1;

    /// <summary>
    /// Reads the value at the start of some bytes, with the <see cref="RecordField.Digest"/> of each field. That hash is never 0. It
    /// is the same in every process, and for a reference to an equal value. Silos compare these hashes, so they must not change.
    /// </summary>
    public static RecordField Read(ReadOnlyMemory<byte> value, SerializerSessionPool sessions)
    {
        var root = BinaryNodes.Read(value, sessions);
        root.Digest = DigestOf(root, []);
        return root;
    }

    /// <summary>
    /// Returns the type of the items of a <c>T[,]</c> or an <c>ArraySegment</c>; null for other types. Their shapes have no
    /// members, and must stay so, because records contain them.
    /// </summary>
    public static Type? ItemOf(WireShape? shape) => shape is { Kind: WireKind.Unknown, Type: { } type }
        && (type.IsArray || type.Definition == typeof(ArraySegment<>))
            ? type.Parts[0]
            : null;

    private static uint Mix(uint before, ReadOnlySpan<byte> bytes) =>
        Math.Max(Cycle + 1, XxHash32.HashToUInt32(bytes, unchecked((int)before)));

    /// <param name="shared">The digests of the complete nodes that a later field refers to.</param>
    private static uint DigestOf(RecordField field, Dictionary<RecordNode, uint> shared)
    {
        RuntimeHelpers.EnsureSufficientExecutionStack();
        var node = field.Node;
        if (field.IsReference)
            return shared.GetValueOrDefault(node, Cycle);
        if (node.Form == (byte)WireType.Reference)
            return Null;

        // The name counts, whether or not this build has that type. But members of the types string and object can share one text.
        var name = field.Header is [_, .. var stored] && node.NamedType != typeof(string) ? Mix(0, Encoding.Latin1.GetBytes(stored)) : 0;
        var digest = Mix(name, [node.Form]);
        if (node is ScalarNode)
            digest = Mix(digest, node.Bytes.Span);
        foreach (var inner in node.Fields ?? [])
        {
            inner.Digest = DigestOf(inner, shared);
            digest = Mix(digest, MemoryMarshal.AsBytes([(uint)inner.Key.Section, inner.Key.Id, inner.Digest]));
        }

        if (node.Uses > 1)
            shared[node] = digest;
        return digest;
    }

    extension(RecordField wire)
    {
        /// <summary>Its section and id in the object that has it.</summary>
        public (int Section, uint Id) Place => (wire.Key.Section, wire.Key.Id);

        /// <summary>Its type, if that is not the declared one.</summary>
        public Type? Type => wire.Node.NamedType;

        /// <summary>True if it names a type that this build lacks.</summary>
        public bool HasUnknownType => wire is { Header: not null, Node.NamedType: null };

        /// <summary>Null for a scalar and for a reference.</summary>
        public List<RecordField>? Members => wire.IsReference ? null : wire.Node.Fields;

        /// <summary>Returns each member with its place in the shape of this object, and with its declared shape if it has one.</summary>
        public IEnumerable<(RecordField Field, (int Section, uint Id) Place, WireShape? Declared)> MembersWith(
            WireShape? shape, Func<Type, WireShape> shapeOf)
        {
            var (count, item) = (0u, ItemOf(shape) is { } type ? shapeOf(type) : null);
            foreach (var inner in wire.Members ?? [])
            {
                var (section, id) = inner.Place;
                var place = (section, shape?.HasPairs == true && id == WireShape.PairId ? id + (count++ % 2) : id);
                yield return (inner, place, shape?.Members.GetValueOrDefault(place).Shape ?? (id == ItemId ? item : null));
            }
        }
    }
}
