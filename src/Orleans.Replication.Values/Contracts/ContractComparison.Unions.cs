namespace Orleans.Replication.Serialization.Contracts;

// The cases of a union. Those that are classes are compared as the subclasses of an abstract class are.
internal sealed partial class ContractComparison
{
    /// <summary>Returns the enums, numbers, texts and collections among the cases.</summary>
    private static List<StoredType> OtherCasesOf(TypeContract union, Func<StoredType, TypeContract?> find) =>
        union.Subclasses.FindAll(one => !one.IsOpaque && !IsClass(find(one)));

    private static bool HaveOneLabel(StoredType opaque, StoredType other) =>
        opaque.Arguments[0].Name == (other.IsOpaque ? other.Arguments[0] : other).Name;

    /// <returns>False if only one of the types is a union.</returns>
    private bool TryCompareUnions(TypeContract former, TypeContract now, MemberPath path)
    {
        // An earlier release has described a union as a struct of which nothing is read.
        if (former.IsUnion != now.IsUnion)
            return (former.IsUnion ? now : former) is { Kind: TypeKind.Struct } other && other.Type.Text == (former.IsUnion ? former : now).Type.Text
                && other.Members.TrueForAll(member => member.Type.IsComputed);
        if (NamesObjects)
            RequireName(former, now, path);
        var cases = OtherCasesOf(now, Find);
        var stored = OtherCasesOf(former, FindFormer);
        if (!_visited.Contains((former.Type.Text, now.Type.Text, Visit.Subclasses)))
        {
            foreach (var one in stored)
                CompareCase(one, cases, path);
            foreach (var one in former.Subclasses.Where(one => one.IsOpaque && !now.Subclasses.Exists(other => HaveOneLabel(one, other))))
                CompareCase(one, [], path);
            if (now.FindsCaseByNames)
                CompareNamesOfCases(former, now, path);
            var gainsScalar = cases.Exists(one => one.Arguments is [] && !stored.Exists(old => old.Text == one.Text));
            if (now.Obstacles is [var obstacle, ..] && now.Subclasses.Count > former.Subclasses.Count)
                Break(path, $"has a new case, so stored values may be unreadable. {obstacle}");
            else if (NamesObjects && gainsScalar && !_retired.IsRollback && stored.Exists(one => one.Arguments is []))
                Break(path, "has a new case that may take the stored numbers or texts of another one. Wrap the new case in a record.");
        }

        CompareClasses(former, now, path);
        return true;
    }

    /// <summary>The structural classifier needs exactly one case that has each stored name. It skips the names that no case has.</summary>
    private void CompareNamesOfCases(TypeContract former, TypeContract now, MemberPath path)
    {
        var stored = former.Subclasses.Select(FindFormer).Where(IsClass).OfType<TypeContract>().ToList();
        var cases = now.Subclasses.Select(Find).Where(IsClass).OfType<TypeContract>().ToList();
        var pairs = from was in stored
                    join own in cases on was.Type.Text equals own.Type.Text
                    from other in cases
                    where other.Type.Text != own.Type.Text
                    select (was, own, other);
        foreach (var (was, own, other) in pairs)
        {
            var before = stored.Find(one => one.Type.Text == other.Type.Text);

            // A null is left out, so only a member without null is in each record.
            var isDistinct = was.LiveMembers.Any(
                one => Namesake(own, one) is { MayBeNull: false, Type.IsNullable: false } && Namesake(other, one) is null);
            var taken = was.Members.Find(one => Namesake(other, one) is not null && Namesake(own, one) is null)
                ?? was.LiveMembers.FirstOrDefault(one => !isDistinct && Namesake(before, one) is null
                    && (stored.Count == 1 || Namesake(other, one) is not null || Namesake(own, one) is null));
            if (taken is not null)
            {
                Break(path.ToSubclass(ShortNameOf(was.Type)), $"may be unreadable, because '{taken.Name}' no longer tells it from the case "
                    + $"{ShortNameOf(other.Type)}. Keep that member, and use its name in no other case.");
            }
        }
    }

    private MemberContract? Namesake(TypeContract? owner, MemberContract member) => FindByName(owner?.LiveMembers ?? [], member.Name);

    private void CompareCase(StoredType stored, List<StoredType> cases, MemberPath path)
    {
        if ((cases.Find(one => one.Text == stored.Text) ?? cases.Find(one => one.Name == stored.Name)) is { } successor)
            Compare(stored, successor, path.ToSubclass(ShortNameOf(stored)), isNamed: !_now.IsTextJson);
        else
            Break(path, $"can hold a stored {stored}, which is no longer a case of its union. Keep that case.");
    }
}
