using Orleans.Replication.Raft.Runtime;

namespace Orleans.Replication.Serialization.Contracts;

/// <summary>What a comparison has found for one state. Each text names a member.</summary>
/// <param name="Breaks">Why a stored record would be unreadable, or read with another value. Each has its remedy.</param>
/// <param name="Notes">Edits that are safe, but may surprise.</param>
internal sealed record ContractFindings(List<string> Breaks, List<string> Notes)
{
    private const int MaxNamed = 5;

    /// <summary>The members that this build reads, although a build in between had removed them. Records may lack them.</summary>
    public List<string> Returned { get; } = [];

    /// <summary>The members that this build has without <c>[Obsolete]</c>, although a build has removed them after that mark.</summary>
    public List<string> Dropped { get; } = [];

    /// <summary>The members that the former build has stored, and that this one does not. Each may be safe to remove.</summary>
    public List<string> Removed { get; } = [];

    /// <summary>Returns the first breaks as one text.</summary>
    public string Summary => string.Join(' ', Breaks.Take(MaxNamed))
        + (Breaks.Count > MaxNamed ? $" There are {Breaks.Count - MaxNamed} more." : "");
}

/// <summary>The way from a state to one of its members. It is only turned into text for a finding.</summary>
internal sealed record MemberPath(string Step, MemberPath? Parent = null)
{
    private const int MaxSteps = 12;

    public MemberPath To(string member) => new($".{member}", this);

    public MemberPath ToSubclass(string name) => new($"({name})", this);

    public MemberPath ToItems() => new("[]", this);

    public override string ToString()
    {
        var steps = new List<string>();
        for (var path = this; path is not null; path = path.Parent)
            steps.Add(path.Step);
        steps.Reverse();
        if (steps.Count > MaxSteps)
            steps = [steps[0], ".…", .. steps[^(MaxSteps - 2)..]];
        return $"'{string.Concat(steps)}'";
    }
}

/// <summary>
/// Compares the contract of one state in two builds. It answers whether the later build reads the records of the former
/// one. A test and a starting silo use this same comparison.
/// </summary>
/// <remarks>Classes are paired by the members that hold them, because their names can change. Each pair is visited once.</remarks>
internal sealed partial class ContractComparison
{
    private const string KeepType = "Give it its former type again, and add a new member that is filled from it.";

    private readonly ContractSet _formerSet;
    private readonly ContractSet _set;
    private readonly StateContract _former;
    private readonly StateContract _now;
    private readonly Retirements _retired;
    private readonly ContractFindings _found = new([], []);
    private readonly HashSet<(string Former, string Now, Visit Kind)> _visited = [];

    /// <summary>A chain of classes can be longer than the stack is deep.</summary>
    private readonly Queue<(TypeContract Former, TypeContract Now, MemberPath Path)> _waiting = [];

    private ContractComparison(ContractSet formerSet, StateContract former, ContractSet set, StateContract now, Retirements retired)
    {
        _formerSet = formerSet;
        _former = former;
        _set = set;
        _now = now;
        _retired = retired;
    }

    private enum Visit
    {
        Name,
        Subclasses,
        Members,
        RootMembers,
        Numbers,
        Names,
    }

    private bool IsBinary => _now.IsBinary;

    private bool NamesObjects => !IsBinary && _former.Naming >= StoredNaming.Objects;

    /// <param name="retired">Collects what only the former build has.</param>
    public static ContractFindings Compare(
        ContractSet formerSet, StateContract former, ContractSet set, StateContract now, Retirements retired)
    {
        var comparison = new ContractComparison(formerSet, former, set, now, retired);
        comparison.Run();
        return comparison._found;
    }

    private static string ShortNameOf(StoredType type) => Uri.UnescapeDataString(type.Name.Split('.', '+')[^1].Split('`')[0]);

    /// <summary>The case of a union can also be an enum, or a type without a contract.</summary>
    private static bool IsClass(TypeContract? type) => type is { Kind: not TypeKind.Enum };

    private void Run()
    {
        if (_former.Format == StateContract.Other || _now.Format == StateContract.Other)
            return;
        if (_former.IsBinary != _now.IsBinary || _former.IsTextJson != _now.IsTextJson)
        {
            var form = _former.IsBinary ? "in the binary format" : _now.IsBinary ? "as JSON"
                : _former.IsTextJson ? "by System.Text.Json" : "by Newtonsoft.Json";
            _found.Breaks.Add($"It was stored {form}, which the provider's new serializer cannot read. Undo the change of the serializer.");
            return;
        }

        // One class that System.Text.Json refuses makes the whole state opaque, and each of its records unreadable.
        if (_now is { IsTextJson: true, Obstacle: { } obstacle } && _now.Type.Text != _former.Type.Text)
            _found.Breaks.Add($"Its value {obstacle}");
        Compare(_former.Type, _now.Type, new(_now.Type.Arguments is [] ? ShortNameOf(_now.Type) : "state"), isNamed: false);
        var unchanged = _set.SharedWith(_formerSet);
        while (_waiting.TryDequeue(out var next))
        {
            if (!ReferenceEquals(next.Former, next.Now) || !unchanged.Contains(next.Now))
                CompareMembers(next.Former, next.Now, next.Path);
        }

        JudgeVanished();
    }

    private TypeContract? FindFormer(StoredType type) => _formerSet.Find(_former.Format, type);

    private TypeContract? Find(StoredType type) => _set.Find(_now.Format, type);

    private bool IsFirst(TypeContract former, TypeContract now, Visit kind) => _visited.Add((former.Type.Text, now.Type.Text, kind));

    private void Break(MemberPath path, string problem) => _found.Breaks.Add($"{path} {problem}");

    private void Note(MemberPath path, string remark) => _found.Notes.Add($"{path} {remark}");

    private void BreakType(StoredType former, StoredType now, MemberPath path) =>
        Break(path, $"was stored as {former}, and is now {now}, which may fail or read another value. {KeepType}");

    /// <param name="isNamed">True within the name of a class that the records have, such as the <c>int</c> of a list.</param>
    private void Compare(StoredType former, StoredType now, MemberPath path, bool isNamed)
    {
        var (stored, read) = (former.WithoutNull, now.WithoutNull);
        if (stored.IsOpaque || read.IsOpaque || stored.IsComputed || stored.Text == FrameworkTypes.Object)
            return;
        if (read.IsComputed)
        {
            Break(path, "can no longer be set, so its stored value would not be read. Give it a setter, or a parameter of the "
                + "constructor with its name.");
            return;
        }

        var formerClass = FindFormer(stored.IsByName ? stored.Arguments[0] : stored);
        var nowClass = Find(read.IsByName ? read.Arguments[0] : read);
        if (formerClass?.Kind == TypeKind.Opaque || nowClass?.Kind == TypeKind.Opaque)
            return;
        if (read.Text == FrameworkTypes.Object)
        {
            // Without a declared type, only the name of a class says what a value is.
            var hasName = formerClass?.Kind == TypeKind.Abstract || FrameworkTypes.IsInterface(stored.Name)
                || (NamesObjects && (formerClass?.Kind is TypeKind.Class or TypeKind.Struct || stored.Name == "string"));
            if (isNamed || !hasName || _now.IsTextJson)
                BreakType(former, now, path);
            return;
        }

        var wasNull = former.IsNullable || (formerClass?.Kind == TypeKind.Class && path.Parent is not null);
        var holdsNull = now.IsNullable || nowClass?.Kind is TypeKind.Class or TypeKind.Abstract || read.Name == "string";
        if (isNamed && (former.IsNullable != now.IsNullable || (formerClass is null) != (nowClass is null)))
            BreakType(former, now, path);
        else if (wasNull && !holdsNull && (former.IsNullable || nowClass?.Kind == TypeKind.Struct))
            Break(path, $"could be null, and is now {now}, which has no null. {KeepType}");
        else if (!TryCompare(stored, formerClass, read, nowClass, path, isNamed))
            BreakType(former, now, path);
        else if (!IsBinary && !_now.IsTextJson && now.IsNullable && !former.IsNullable)
            Note(path, "has become nullable. JSON usually leaves out 0 and false, so such a stored value reads as null.");
    }

    /// <returns>False if the types themselves do not fit. Differences within them are reported.</returns>
    private bool TryCompare(
        StoredType stored, TypeContract? former, StoredType read, TypeContract? now, MemberPath path, bool isNamed)
    {
        if (former is not null && now is not null && (former.Kind == TypeKind.Enum) == (now.Kind == TypeKind.Enum))
        {
            if (isNamed)
                RequireName(former, now, path);
            if (former.IsUnion || now.IsUnion)
                return TryCompareUnions(former, now, path);
            if (former.Kind == TypeKind.Enum)
                CompareValues(former, stored.IsByName, now, read.IsByName, path);
            else
                CompareClasses(former, now, path);
            return !_now.IsTextJson || !stored.IsByName || read.IsByName;
        }

        if (former?.Kind is not (null or TypeKind.Enum) || now?.Kind is not (null or TypeKind.Enum))
            return false;
        if (stored.IsByName)
            return read.Name == "string";

        // An enum is its number, but not the text of its number.
        if (former is not null)
            return FrameworkTypes.IsInteger(read.Name) && FrameworkTypes.ReadsScalar(former.Numbers.Name, read.Name, IsBinary);
        if (now is not null)
            return FrameworkTypes.ReadsScalar(stored.Name, now.Numbers.Name, IsBinary);
        if (stored.Arguments.Length != read.Arguments.Length)
            return false;
        if (stored.Arguments.Length > 0)
            return TryCompareCollections(stored, read, path, isNamed);
        var fits = _now.IsTextJson
            ? FrameworkTypes.ReadsTextJson(stored.Name, read.Name)
            : FrameworkTypes.ReadsScalar(stored.Name, read.Name, IsBinary);
        if (isNamed ? stored.Name != read.Name : !fits)
            return false;
        if (FrameworkTypes.Rounds(stored.Name, read.Name))
            Note(path, $"was stored as {stored}. As {read}, a large number is rounded.");
        if ((stored.Name, read.Name) is ("DateTime", "DateTimeOffset"))
            Note(path, "was stored as DateTime. A value without a Kind gets the offset of the silo's time zone. UTC stays UTC.");
        if (FrameworkTypes.LimitsRange(stored.Name, read.Name) && IsBinary)
            Break(path, $"was stored as {stored}. As {read}, it gets the error of that type, as in 0.10000000000000000555. {KeepType}");
        else if (FrameworkTypes.LimitsRange(stored.Name, read.Name))
            Note(path, $"was stored as {stored}. As {read}, a record with NaN, infinity or a number beyond ±7.9e28 cannot be read.");
        return true;
    }

    private bool TryCompareCollections(StoredType stored, StoredType read, MemberPath path, bool isNamed)
    {
        // The binary serializer names the class of a value if that is not the declared type.
        var hasName = IsBinary ? FrameworkTypes.IsInterface(stored.Name)
            : FrameworkTypes.IsSequence(stored) ? _former.Naming == StoredNaming.All
            : NamesObjects;
        var fits = isNamed ? stored.Name == read.Name
            : hasName ? FrameworkTypes.Holds(stored.Name, read.Name)
            : IsBinary ? FrameworkTypes.ReadsBinary(stored.Name, read.Name)
            : FrameworkTypes.ReadsJson(stored.Name, read.Name, _now.IsTextJson);

        // A class reads the items of its interface, whatever name the record has for them.
        var isUnwrapped = IsBinary && hasName && !isNamed && !FrameworkTypes.IsInterface(read.Name)
            && stored.Name is not ("IEnumerable" or "ICollection" or "IReadOnlyCollection")
            && FrameworkTypes.ReadsBinary(read.Name, stored.Name);
        if (isUnwrapped)
            Note(path, $"was stored as {stored}. {read} reads it, unless a stored value is a sorted or immutable collection.");
        else if (!fits)
            return false;
        foreach (var (formerItem, item) in stored.Arguments.Zip(read.Arguments))
            Compare(formerItem, item, path.ToItems(), isNamed || (hasName && !isUnwrapped));
        return true;
    }

    /// <summary>Finds the class that reads each class which a member could hold.</summary>
    private void CompareClasses(TypeContract former, TypeContract now, MemberPath path)
    {
        if (!IsFirst(former, now, Visit.Subclasses))
            return;
        var candidates = now.Subclasses.Select(Find).Where(IsClass).OfType<TypeContract>().Prepend(now)
            .Where(one => one.Kind != TypeKind.Abstract).ToList();
        if (former.Kind != TypeKind.Abstract)
        {
            var named = NamesObjects ? candidates.Find(one => IsFoundBy(one, former.Name)) : null;
            if ((named ?? now).Kind == TypeKind.Abstract)
                Break(path, $"can hold a stored {former.Type}, but its class is abstract now. Keep a class that can be created.");
            else
                Pair(former, named ?? now, path, NamesObjects || (_now.IsTextJson && former is { Aliases: [_, ..], Subclasses: [_, ..] }));
        }

        CompareSubclasses(former, now, candidates, path);
    }

    /// <param name="candidates">The classes that a member with the type <paramref name="now"/> can hold.</param>
    private void CompareSubclasses(TypeContract former, TypeContract now, List<TypeContract> candidates, MemberPath path)
    {
        var byName = candidates.ToLookup(one => one.Type.Text);
        var added = candidates.Where(one => one != now).ToHashSet();
        foreach (var subclass in former.Subclasses.Concat(former.RetiredSubclasses).Select(FindFormer).Where(IsClass).OfType<TypeContract>())
        {
            var isRetired = former.RetiredSubclasses.Exists(one => one.Text == subclass.Type.Text);
            var successor = byName[subclass.Type.Text].Concat(candidates).FirstOrDefault(one => IsFoundBy(one, subclass.Name));
            if (_now.IsTextJson && successor is not null && successor.Type.Text != subclass.Type.Text && byName.Contains(subclass.Type.Text))
            {
                Break(path, $"would read a stored {subclass.Type} as {successor.Type}. {RenameAdvice(subclass.Name)}");
            }
            else if (successor is not null)
            {
                Pair(subclass, successor, path.ToSubclass(ShortNameOf(subclass.Type)), isNamed: true);
                if (!isRetired)
                    added.Remove(successor);
            }
            else if (!now.Subclasses.Exists(one => one.IsOpaque && one.Arguments[0].Name == subclass.Type.Name))
            {
                if (isRetired || _retired.IsRollback)
                    _retired.Add(now, subclass.Type, _formerSet, _former.Format);
                if (!isRetired)
                    Break(path, $"can hold a stored {subclass.Type}, which this build lacks. Keep that class. {RenameAdvice(subclass.Name)}");
            }
        }

        foreach (var subclass in candidates.Where(added.Contains))
            GainSubclass(subclass, now, path.ToSubclass(ShortNameOf(subclass.Type)));
    }

    private void Pair(TypeContract former, TypeContract now, MemberPath path, bool isNamed)
    {
        if (former.Kind == TypeKind.Opaque || now.Kind == TypeKind.Opaque)
            return;
        Invariant.Holds(former.Kind != TypeKind.Abstract && now.Kind != TypeKind.Abstract, "Only objects have members.");
        if (isNamed)
            RequireName(former, now, path);
        if (IsFirst(former, now, path.Parent is null ? Visit.RootMembers : Visit.Members))
            _waiting.Enqueue((former, now, path));
    }

    /// <summary>Requires that each name which records have for a class leads to its successor.</summary>
    private void RequireName(TypeContract former, TypeContract now, MemberPath path)
    {
        if (!IsFirst(former, now, Visit.Name))
            return;

        // System.Text.Json has a name for each base class and interface that declares the class.
        var further = former.Aliases.Skip(1).Where(_ => _now.IsTextJson).Select(alias => former.Name with { Alias = alias });
        foreach (var name in former.RetiredNames.Prepend(former.Name).Concat(further))
        {
            if (!IsFoundBy(now, name) && !IsOnlyChoice(former, now, name))
                Break(path, $"was stored with the class name {Show(name)}, which does not lead to {now.Type}. {RenameAdvice(name)}");
            else if (name.FullName != now.Name.FullName || (IsBinary && name.Alias != now.Name.Alias))
                RetireName(now, name);
        }

        if (former.Type.Arguments.Length != now.Type.Arguments.Length)
            BreakType(former.Type, now.Type, path);
        foreach (var (formerArgument, argument) in former.Type.Arguments.Zip(now.Type.Arguments))
            Compare(formerArgument, argument, path.ToItems(), isNamed: true);
    }

    private void RetireName(TypeContract now, ClassName name)
    {
        // The binary serializer has stored only the alias.
        if (!IsBinary || name.Alias is null || name.Alias != now.Name.Alias)
            _retired.Add(now, name);
    }

    /// <summary>For binary values, these are the rules of Orleans.</summary>
    private bool IsFoundBy(TypeContract now, ClassName name) => IsBinary
        ? now.Aliases.Contains(name.Alias ?? Uri.UnescapeDataString(name.FullName)) || (name.Alias ?? name.FullName) == now.Type.Name
        : _now.IsTextJson ? (name.Alias is null ? name.FullName == now.Type.Name : now.Aliases.Contains(name.Alias))
        : now.IsKnownAs(name);

    /// <summary>The rule of <see cref="TypeNames.DeclaredTypes"/>: JSON takes the declared class if no other can be meant.</summary>
    private bool IsOnlyChoice(TypeContract former, TypeContract now, ClassName name) =>
        !IsBinary && !_now.IsTextJson && name.Alias is null && now is { Kind: not TypeKind.Abstract, Aliases: [_, ..], Subclasses: [] }
        && (name.FullName != former.Type.Name || Find(former.Type) is null)
        && former.LiveMembers.All(member => FindByName(now.Members, member.Name) is not null);

    private string Show(ClassName name) => $"'{(IsBinary || _now.IsTextJson ? name.Alias : null) ?? Uri.UnescapeDataString(name.FullName)}'";

    private string RenameAdvice(ClassName name) =>
        _now.IsTextJson ? (name.Alias is null ? "" : $"Its [System.Text.Json.Serialization.JsonDerivedType] must keep the name in '{name.Alias}'.")
        : IsBinary || name.Alias is not null ? $"If it was renamed, give it [Alias(\"{name.Alias ?? Uri.UnescapeDataString(name.FullName)}\")]."
        : $"If it was renamed, call AddRaftFormerTypeName(\"{Uri.UnescapeDataString(name.FullName)}\", typeof(NEW CLASS)).";
}
