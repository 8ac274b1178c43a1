using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Records;

namespace Orleans.Replication.Serialization.Kept;

/// <summary>The value of a member in an object of a class.</summary>
internal readonly record struct MemberValue(ClassModel Class, string Member, ulong Digest);

/// <summary>Compares a new object with a former one of its class. A member is <em>set</em> unless it is blank or has its initial value.</summary>
internal static class Resemblance
{
    extension(RecordNode node)
    {
        public IEnumerable<BoundMember> SetMembers => node.Members!.Values.Where(member => IsSet(member.Node));

        public IEnumerable<MemberValue> SetValues => node.SetMembers.Select(one => new MemberValue(node.Class!, one.Declared.Name, one.Node.Digest));

        /// <summary>The value of a Guid that is named <c>Id</c>; null without one, or if it is empty.</summary>
        public MemberValue? GuidId => node.SetMembers.FirstOrDefault(one => one.Declared is { IsGuid: true, IsOwnId: true }) is { } id
            ? new(node.Class!, id.Declared.Name, id.Node.Digest)
            : null;

        /// <summary>True if several members are set, and one has a text or a Guid. A copy seldom changes all of these.</summary>
        public bool IsDistinctive => node.SetMembers.Count() > 1
            && node.SetMembers.Any(one => one.Declared.IsText || one.Node.Value is string || one.Node.TextDigest != 0);

        /// <summary>The texts and objects in each member, and the items of its collection.</summary>
        public IEnumerable<(string Member, RecordNode Node)> Parts =>
            from member in node.Members!
            from part in member.Value.Node is { Items: not null, Uses: 1 } list ? list.Children.Append(list) : [member.Value.Node]
            where part.Type is not null
            select (member.Key, part);

        public bool HasDecodedPartOf(RecordNode former) =>
            former.SetMembers.Any(one => one.Node.IsDecoded && ReferenceEquals(one.Node.Value, node.NodeOf(one)?.Value));

        public bool Resets(RecordNode former) => former.SetMembers.Any(one => !IsSet(node.NodeOf(one)));

        public bool Changes(BoundMember former) => (node.NodeOf(former)?.Digest ?? 0) != former.Node.Digest;

        /// <summary>True if it resets no member, and changes no text, no Guid and no id.</summary>
        public bool OnlyAdjusts(RecordNode former) => node.TextDigest == former.TextDigest && !node.Resets(former)
            && !former.Members!.Values.Any(one => one.Declared.IsId && node.Changes(one))
            && !node.Members!.Values.Any(one => one.Declared.IsId && former.Changes(one));

        /// <summary>JSON may leave out a blank member.</summary>
        private RecordNode? NodeOf(BoundMember other) => node.Members!.GetValueOrDefault(other.Declared.Name)?.Node;
    }

    private static bool IsSet(RecordNode? value) => value is { IsInitial: false, Digest: not 0 };
}
