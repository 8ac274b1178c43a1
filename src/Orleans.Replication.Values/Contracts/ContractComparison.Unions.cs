namespace Orleans.Replication.Serialization.Contracts;

// The cases of a union. Those that are classes are compared as the subclasses of an abstract class are.
internal sealed partial class ContractComparison
{
    /// <summary>Returns the enums, numbers, texts and collections among the cases.</summary>
    private static List<StoredType> OtherCasesOf(TypeContract union, Func<StoredType, TypeContract?> find) =>
        union.Subclasses.FindAll(one => !one.IsOpaque && !IsClass(find(one)));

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
            var gainsScalar = cases.Exists(one => one.Arguments is [] && !stored.Exists(old => old.Text == one.Text));
            if (now.Obstacles is [var obstacle, ..] && now.Subclasses.Count > former.Subclasses.Count)
                Break(path, $"has a new case, so stored values may be unreadable. {obstacle}");
            else if (NamesObjects && gainsScalar && !_retired.IsRollback && stored.Exists(one => one.Arguments is []))
                Break(path, "has a new case that may take the stored numbers or texts of another one. Wrap the new case in a record.");
        }

        CompareClasses(former, now, path);
        return true;
    }

    private void CompareCase(StoredType stored, List<StoredType> cases, MemberPath path)
    {
        if ((cases.Find(one => one.Text == stored.Text) ?? cases.Find(one => one.Name == stored.Name)) is { } successor)
            Compare(stored, successor, path.ToSubclass(ShortNameOf(stored)), isNamed: !_now.IsTextJson);
        else
            Break(path, $"can hold a stored {stored}, which is no longer a case of its union. Keep that case.");
    }
}
