using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Shapes;

namespace Orleans.Replication.Serialization.Contracts;

// The members of one class, and the values of one enum.
internal sealed partial class ContractComparison
{
    private static bool HaveOneName(MemberContract one, MemberContract other) =>
        one.Name.Equals(other.Name, StringComparison.OrdinalIgnoreCase);

    /// <summary>Returns a class and its inner classes in the form that the check of each read has of them.</summary>
    private static WireShape ShapeOf(TypeContract type, Func<StoredType, TypeContract?> find, bool isInner = false)
    {
        var shape = WireShape.OfClass(type.Sections);
        foreach (var member in type.LiveMembers)
        {
            var stored = member.Type.WithoutNull;
            var inner = find(stored) switch
            {
                { Kind: TypeKind.Class or TypeKind.Struct } found => isInner ? new(WireKind.Object) : ShapeOf(found, find, isInner: true),
                { Kind: TypeKind.Enum } found => new(FrameworkTypes.KindOf(found.Numbers)),
                _ => new WireShape(FrameworkTypes.KindOf(stored)),
            };
            shape.Members[member.Place] = new(inner, member.Name, member.HasId);
        }

        return shape;
    }

    private MemberContract? FindByName(IEnumerable<MemberContract> members, string name) => members
        .Where(member => member.Name.Equals(name, _now.IgnoresCase ? StringComparison.OrdinalIgnoreCase : StringComparison.Ordinal))
        .OrderBy(member => member.Name != name).FirstOrDefault();

    private void CompareMembers(TypeContract former, TypeContract now, MemberPath path)
    {
        if (IsBinary)
            CompareByPlace(former, now, path);
        else
            CompareByName(former, now, path);
        CompareIdMembers(former, now, path);
    }

    /// <summary>Earlier records do not give their values to these members. So none of them is the successor of another kind.</summary>
    private void CompareIdMembers(TypeContract former, TypeContract now, MemberPath path)
    {
        var read = now.IdMembers.Concat(now.Members.Where(member => !member.Type.IsComputed)).ToList();
        foreach (var stored in former.IdMembers)
        {
            if (FindByName(read, stored.Name) is { } member)
                Compare(stored.Type, member.Type, path.To(member.Name), isNamed: false);
            else
                Vanish(stored, now, path);
        }

        // Release 0.8.0 has listed none of them, so they only look new.
        foreach (var member in now.IdMembers.Where(member => FindByName(former.IdMembers, member.Name) is null && _formerSet.HasIdMembers))
            Gain(member, retired: null, now, path);
    }

    private void CompareByPlace(TypeContract former, TypeContract now, MemberPath path)
    {
        var places = now.Members.DistinctBy(member => member.Place).ToDictionary(member => member.Place);
        var classes = new ClassComparison(ShapeOf(former, FindFormer), ShapeOf(now, Find));

        // Nothing follows the state itself, so it can gain one section at its end: all members move into a new base class.
        var hasGrown = path.Parent is null && classes is { AddedSections: 1, KeepsPlaces: true };
        if (classes.AddedSections != 0 && !hasGrown)
        {
            Break(path, "has changed between a class and a record, or has other base classes, so Orleans fails or reads other "
                + $"values. Give it its former base classes and kind again. {Misreading.RecordRemedy}");
            return;
        }

        foreach (var removed in former.Members.Where(member => !places.ContainsKey(member.Place)))
            Retire(removed, now);
        var added = now.Members.FindAll(member => !classes.Stored.Members.ContainsKey(member.Place));
        if ((!classes.KeepsPlaces || added.Count > 0) && MovedMembers.Judge(classes) is { } moved)
        {
            Break(moved.Path is null ? path : path.To(moved.Path), moved.Problem);
            return;
        }

        foreach (var stored in former.Members)
        {
            if (places.TryGetValue(stored.Place, out var member))
                FollowDrop(stored, member, now, path);
            if (member is not null)
                CompareInPlace(stored, member, path.To(member.Name));
            else if (stored is { IsRetired: false, IsObsolete: false } && added.Exists(other => HaveOneName(other, stored)))
                Break(path.To(stored.Name), $"has another [Id], and loses its stored value. Give it [Id({stored.Place.Id})] again.");
            else
                Vanish(stored, now, path);
        }

        foreach (var member in added)
            Gain(member, former.Members.Find(stored => stored.Place == member.Place), now, path);

        foreach (var member in added.Where(member => now.SkippedInitializers?.Value.Contains(MemberNames.Loose(member.Name)) == true))
        {
            var attribute = now.Kind == TypeKind.Struct ? " and [UseActivator]" : "";
            Break(path.To(member.Name), "is new, and a stored value would read it as 0 or null, and not as its initial value. Give "
                + $"{ShortNameOf(now.Type)} a public constructor without parameters{attribute}, or remove the initial value.");
        }
    }

    private void CompareInPlace(MemberContract stored, MemberContract member, MemberPath path)
    {
        if (stored.IsRetired && !HaveOneName(stored, member))
        {
            Break(path, $"has the place of the removed member '{stored.Name}', and would read its stored values. "
                + $"{(member.HasId ? "Give it an [Id] that was never used" : "Keep that parameter, and add the new one after it")}.");
            return;
        }

        if (!HaveOneName(stored, member))
            Note(path, $"was '{stored.Name}', and keeps its stored value. If it is another member, give it a new [Id].");
        Compare(stored.Type, member.Type, path, isNamed: false);
    }

    private void CompareByName(TypeContract former, TypeContract now, MemberPath path)
    {
        RetireGetters(former, now);
        foreach (var member in former.Members.Where(member => !member.Type.IsComputed && FindByName(now.Members, member.Name) is null))
        {
            Retire(member, now);
            Vanish(member, now, path);
        }

        foreach (var member in now.Members)
        {
            var stored = FindByName(former.Members, member.Name);
            var inner = path.To(member.Name);

            // A member that only computes its value has vanished too.
            if (stored is { IsRetired: true } or { IsObsolete: true } && member.Type.IsComputed)
            {
                if (!stored.Type.IsComputed)
                    Vanish(stored, now, path);
                continue;
            }

            if (member.IsRequired && stored is not { IsRequired: true, IsRetired: false })
                Break(inner, "is required, so a record without it cannot be read. Make it optional.");
            if (!member.Type.IsComputed && stored is null or { IsRetired: true } or { Type.IsComputed: true })
                Gain(member, stored is { IsRetired: true } ? stored : null, now, path);
            if (stored is null)
                continue;
            FollowDrop(stored, member, now, path);
            Compare(stored.Type, member.Type, inner, isNamed: false);
        }
    }

    private void CompareValues(TypeContract former, bool wasByName, TypeContract now, bool isByName, MemberPath path)
    {
        // JSON reads both forms. But the records keep theirs, also after the converter was added or removed.
        var hasNumbers = !wasByName || former.Marks.Contains(ContractMarks.RetiredNumbers);
        var hasNames = wasByName || former.Marks.Contains(ContractMarks.RetiredNames);
        if (hasNumbers && (isByName || former.Marks.Contains(ContractMarks.RetiredNumbers)))
            _retired.Mark(now, ContractMarks.RetiredNumbers);
        if (hasNames && (!isByName || former.Marks.Contains(ContractMarks.RetiredNames)))
            _retired.Mark(now, ContractMarks.RetiredNames);
        if (hasNames && IsFirst(former, now, Visit.Names))
            CompareNames(former, now, path);
        if (hasNumbers && IsFirst(former, now, Visit.Numbers))
            CompareNumbers(former, now, path);

        // A smaller type is enough if it holds all values. But the binary format has another encoding without a sign.
        if (hasNumbers && IsBinary && FrameworkTypes.KindOf(former.Numbers) != FrameworkTypes.KindOf(now.Numbers))
        {
            Break(path, $"was stored as an enum of {former.Numbers}, and is now one of {now.Numbers}, which has another encoding. "
                + "Give the enum its former integer type again.");
        }
    }

    private void CompareNames(TypeContract former, TypeContract now, MemberPath path)
    {
        var names = now.Values.SelectMany(value => (string[])[_now.IsTextJson ? value.StoredName : value.Name, value.StoredName])
            .ToHashSet(StringComparer.OrdinalIgnoreCase);
        var live = former.Values.FindAll(value => !value.IsRetired);
        var lacking = live.Concat(former.RetiredByName).Where(value => !names.Contains(value.StoredName)).ToList();
        foreach (var value in lacking.Where(value => value.IsRetired || _retired.IsRollback))
            _retired.AddByName(now, value);

        // A retired name may stay absent. But a new name with its number is probably meant to read its records.
        var newNumbers = now.Values.ExceptBy(live.Select(value => value.Name), value => value.Name).Select(value => value.Number).ToHashSet();
        if (lacking.Find(value => !value.IsRetired || newNumbers.Contains(value.Number)) is { } lost)
        {
            var attribute = _now.IsTextJson ? "System.Text.Json.Serialization.JsonStringEnumMemberName(" : "EnumMember(Value = ";
            Break(path, $"stores {ShortNameOf(former.Type)}.{lost.Name} by its name, which no longer exists, so the record "
                + $"cannot be read. Keep that value, or give its successor [{attribute}\"{lost.StoredName}\")].");
        }
    }

    private void CompareNumbers(TypeContract former, TypeContract now, MemberPath path)
    {
        var name = ShortNameOf(former.Type);
        var live = former.Values.FindAll(value => !value.IsRetired);
        var meanings = now.Values.DistinctBy(value => value.Number).ToDictionary(value => value.Number, value => value.Name);
        var names = now.Values.Select(value => value.Name).ToHashSet();
        foreach (var value in former.Values.Where(value => !meanings.ContainsKey(value.Number) && !names.Contains(value.Name)))
        {
            _retired.Add(now, value);
            if (!value.IsRetired)
                Note(path, $"no longer has {name}.{value.Name}. A stored one reads as the number {value.Number}.");
        }

        var moved = EnumValues.FindMoved(
            live.ConvertAll(value => (value.Name, value.Number)),
            now.Values.ConvertAll(value => (value.Name, value.Number)),
            now.Marks.Contains(ContractMarks.Flags));
        var misread = live.Find(value => value.Name == moved)
            ?? former.Values.Find(value => value.IsRetired && meanings.GetValueOrDefault(value.Number, value.Name) != value.Name);
        if (misread is not null)
        {
            var meaning = meanings.TryGetValue(misread.Number, out var other) ? $"now means {other}" : "now has no name";
            var remedy = misread.IsRetired ? "Give the new value an unused number" : "Give the values their former numbers";
            Break(path, $"would change: {name}.{misread.Name} was stored as {misread.Number}, which {meaning}. {remedy}.");
            return;
        }

        foreach (var value in live.Where(value => !names.Contains(value.Name) && meanings.ContainsKey(value.Number)))
            Note(path, $"reads a stored {name}.{value.Name} as {meanings[value.Number]}, which has its number.");
    }
}
