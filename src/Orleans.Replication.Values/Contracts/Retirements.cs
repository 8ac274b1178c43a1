namespace Orleans.Replication.Serialization.Contracts;

/// <summary>
/// Collects what only a former build had, while states are compared. Records may still have it, so the next contract keeps
/// it. For example, that finds an <c>[Id]</c> which returns two releases later.
/// </summary>
internal sealed class Retirements
{
    private readonly Dictionary<(string Format, string Type), TypeContract> _changed = [];

    /// <summary>The classes of retired members and subclasses. The later build may lack them.</summary>
    private readonly List<TypeContract> _left = [];

    /// <summary>
    /// True if the later build has served before. Only then can a subclass or a stored name of an enum go without a break. After a
    /// break, the team has decided about those records, so nothing of that kind is retired.
    /// </summary>
    public bool IsRollback { get; init; }

    /// <param name="owner">The class of the later build.</param>
    /// <param name="former">Has the classes of the member, in <paramref name="formerFormat"/>.</param>
    public void Add(TypeContract owner, MemberContract member, ContractSet former, string formerFormat)
    {
        var members = CopyOf(owner).Members;
        var isBinary = owner.Format == StateContract.Binary;
        if (members.Exists(other => isBinary ? other.Place == member.Place : other.Name == member.Name))
            return;
        members.Add(member with { IsRetired = true });
        _left.AddRange(former.TypesIn(formerFormat, member.Type).Select(type => type with { Format = owner.Format }));
    }

    /// <inheritdoc cref="Add(TypeContract, MemberContract, ContractSet, string)"/>
    public void Add(TypeContract owner, StoredType subclass, ContractSet former, string formerFormat)
    {
        var subclasses = CopyOf(owner).RetiredSubclasses;
        if (subclasses.Exists(other => other.Text == subclass.Text))
            return;
        subclasses.Add(subclass);
        _left.AddRange(former.TypesIn(formerFormat, subclass).Select(type => type with { Format = owner.Format, IsOfRetiredSubclass = true }));
    }

    /// <summary>Retires a value that JSON has stored by its name.</summary>
    public void AddByName(TypeContract owner, ValueContract value)
    {
        var values = CopyOf(owner).RetiredByName;
        if (!values.Exists(other => other.StoredName == value.StoredName))
            values.Add(value with { IsRetired = true });
    }

    public void Add(TypeContract owner, ValueContract value)
    {
        var values = CopyOf(owner).Values;
        if (!values.Exists(other => other.Name == value.Name && other.Number == value.Number))
            values.Add(value with { IsRetired = true });
    }

    public void Add(TypeContract owner, ClassName name)
    {
        var names = CopyOf(owner).RetiredNames;
        if (!names.Contains(name))
            names.Add(name);
    }

    public void AddGetter(TypeContract owner, string name) => CopyOf(owner).Computed.Add(name);

    /// <summary>See <see cref="MemberContract.WasDropped"/>.</summary>
    public void MarkDropped(TypeContract owner, MemberContract member)
    {
        var members = CopyOf(owner).Members;
        if (members.IndexOf(member) is >= 0 and var at)
            members[at] = member with { WasDropped = true };
    }

    public void Mark(TypeContract owner, string mark) => CopyOf(owner).Marks.Add(mark);

    /// <summary>Returns the contracts of the later build with everything that is retired.</summary>
    public ContractSet AddTo(ContractSet now)
    {
        var merged = new ContractSet();
        foreach (var (address, state) in now.States)
            merged.States[address] = state;
        foreach (var type in _changed.Values.Concat(now.Types).Concat(_left.OrderBy(type => type.IsOfRetiredSubclass)))
            merged.TryAdd(type);
        return merged;
    }

    private TypeContract CopyOf(TypeContract owner)
    {
        var key = (owner.Format, owner.Type.Text);
        if (_changed.TryGetValue(key, out var copy))
            return copy;
        return _changed[key] = owner with
        {
            Members = [.. owner.Members],
            Values = [.. owner.Values],
            RetiredSubclasses = [.. owner.RetiredSubclasses],
            RetiredByName = [.. owner.RetiredByName],
            RetiredNames = [.. owner.RetiredNames],
            Computed = new(owner.Computed, owner.Computed.Comparer),
            Marks = new(owner.Marks, StringComparer.Ordinal),
        };
    }
}
