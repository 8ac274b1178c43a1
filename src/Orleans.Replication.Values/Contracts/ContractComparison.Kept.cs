using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.Contracts;

// The rules for members that a save keeps although its class lacks them (docs/internals/kept-members.md).
internal sealed partial class ContractComparison
{
    /// <summary>The classes within the items of lists and sets that must be replaced to be changed.</summary>
    private HashSet<TypeContract> InCopiedItems => field ??=
    [
        .. from type in _set.TypesIn(_now.Format, _now.Type).SelectMany(one => one.Contents).Concat(_now.Type.Parts)
           where FrameworkTypes.IsSequence(type) && Find(type.Arguments[0].WithoutNull) is not null
           let declared = Find(type.Arguments[0].WithoutNull)!
           from item in declared.Subclasses.Select(Find).Prepend(declared)
           where item is { IsChangedByCopy: true, Kind: TypeKind.Class or TypeKind.Struct }
           from inner in _set.TypesIn(_now.Format, item.Type)
           select inner,
    ];

    /// <summary>A new build that does this has a break. If that is accepted, the team has given the value up.</summary>
    private bool IsGivenUp(MemberContract member, TypeContract now) =>
        !_retired.IsRollback && (now.DeclaredNames.Contains(MemberNames.Loose(member.Name)) || InCopiedItems.Contains(now));

    private void Retire(MemberContract member, TypeContract now)
    {
        var retired = member.IsRetired ? member : member with
        {
            IsKept = member is { IsObsolete: false, IsFilled: false } && !IsGivenUp(member, now),
            WasDropped = member.IsObsolete,
        };
        _retired.Add(now, retired, _formerSet, _former.Format);
    }

    /// <summary>Records have the results of former getters too. Nobody reads them, so no save needs to keep them.</summary>
    private void RetireGetters(TypeContract former, TypeContract now)
    {
        var getters = former.Members.Where(member => member.Type.IsComputed).Select(member => member.Name).Concat(former.Computed);
        foreach (var name in getters.Where(name => FindByName(now.Members, name) is null))
            _retired.AddGetter(now, name);
    }

    /// <summary>Call it for each member that both builds have, also if the former one has it only as a retired one.</summary>
    private void FollowDrop(MemberContract stored, MemberContract member, TypeContract now, MemberPath path)
    {
        if (stored.WasDropped && member.IsObsolete)
            _retired.MarkDropped(now, member);
        else if (stored.WasDropped && !member.Type.IsComputed)
            _found.Dropped.Add($"{path.To(member.Name)}");
    }

    private void NoteIfMayBeFilled(MemberContract member, MemberPath path)
    {
        if ((member.MayBeNull || member.Type.IsNullable) && !member.IsFilled)
        {
            Note(path.To(member.Name), "is new, and may be null. If it is filled from another member, give it [FilledFrom]. "
                + "Otherwise the former build keeps its value, also when it changes that other member.");
        }
    }

    /// <returns>Null if saves can keep the removed member.</returns>
    private string? FindHindrance(PlacedMember lost) => lost.Member.IsFilled || !InCopiedItems.Contains(lost.Owner)
        ? null
        : "is gone, but saves would keep its value. It is in the items of a collection that are changed by copying them, so a save "
            + "could not always tell to which item the value belongs, and would be refused.";
}
