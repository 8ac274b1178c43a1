using System.Globalization;
using System.IO.Hashing;
using System.Text;
using Orleans.Replication.Groups.Catalog;

namespace Orleans.Replication.Serialization.Contracts;

/// <summary>For which values JSON stores the name of the class, also if that is the declared one.</summary>
internal enum StoredNaming
{
    None,
    Objects,

    /// <summary>Objects and lists. This is Orleans' default.</summary>
    All,
}

internal enum TypeKind
{
    Class,
    Struct,

    /// <summary>An abstract class or an interface. Only its subclasses are stored.</summary>
    Abstract,
    Enum,

    /// <summary>The class could not be described.</summary>
    Opaque,
}

/// <summary>Identifies a declared state in all builds of an application.</summary>
/// <param name="Provider">Such as <c>storage/Default</c>. Replicated states have only their kind, because they can move.</param>
internal readonly record struct StateAddress(string GrainType, string StateName, string Provider)
{
    /// <summary>The name of the state in the catalog.</summary>
    public string CatalogName => DataNames.Of(DataNames.Grain, DataNames.Of(GrainType, StateName));

    public override string ToString() =>
        $"the {(StateName.Length == 0 ? "journal" : $"state '{StateName}'")} of the grain type '{GrainType}' in '{Provider}'";
}

/// <summary>A declared state, and the type that it stores.</summary>
/// <param name="Format">
/// <c>binary</c>, <c>json</c>, <c>text-json</c>, or <c>other</c> for a serializer of the application. JSON with settings of its own has
/// the provider as a suffix, because it can store a class differently.
/// </param>
internal sealed record StateContract(StateAddress Address, string Format, StoredNaming Naming, StoredType Type)
{
    public const string Binary = "binary";
    public const string Json = "json";
    public const string Other = "other";

    /// <summary>System.Text.Json, with names that are read only in their case, and with names that are read in any case.</summary>
    public const string TextJson = "text-json", TextJsonInAnyCase = "text-json-any-case";

    /// <summary>Says why the state itself can never be stored; null if no reason is known. The text does not have that.</summary>
    public string? Obstacle { get; init; }

    public bool IsBinary => Format == Binary;

    public bool IsTextJson => Format.StartsWith(TextJson, StringComparison.Ordinal);

    public bool IgnoresCase => !IsTextJson || Format.StartsWith(TextJsonInAnyCase, StringComparison.Ordinal);
}

/// <summary>A stored member of a class.</summary>
/// <param name="Name">For JSON, the stored name.</param>
/// <param name="Place">For the binary serializer: see <see cref="Classes.ClassModel.Sections"/>.</param>
internal sealed record MemberContract(string Name, StoredType Type, (int Section, uint Id) Place = default)
{
    /// <summary>False for a parameter of a record that is numbered by its position.</summary>
    public bool HasId { get; init; } = true;

    /// <summary>True if JSON refuses a record without this member.</summary>
    public bool IsRequired { get; init; }

    /// <summary>True if only an earlier build had this member. Records may still have it.</summary>
    public bool IsRetired { get; init; }

    /// <summary>True if it is marked <c>[Obsolete]</c>, so that the next build may drop it. No hash depends on that.</summary>
    public bool IsObsolete { get; init; }

    /// <summary>True if it has a <see cref="FilledFromAttribute"/>. No hash depends on that, or on the properties below.</summary>
    public bool IsFilled { get; init; }

    /// <summary>True for a retired member that saves keep. Those that release 0.8.0 has retired are dropped, as it has promised.</summary>
    public bool IsKept { get; init; }

    /// <summary>True if a build has removed it while it was obsolete. That stays true if a build with the mark returns.</summary>
    public bool WasDropped { get; init; }

    /// <summary>True if it is declared as a nullable reference. The text does not have that.</summary>
    public bool MayBeNull { get; init; }
}

/// <summary>A value of an enum.</summary>
/// <param name="StoredName">What JSON stores if it uses names.</param>
internal sealed record ValueContract(string Name, long Number, string StoredName, bool IsRetired = false);

/// <summary>A name by which records refer to a class. The binary serializer prefers the alias.</summary>
internal sealed record ClassName(string FullName, string? Alias);

/// <summary>What one format stores of a class or an enum. Do not change its lists after it was added to a set.</summary>
internal sealed record TypeContract(string Format, TypeKind Kind, StoredType Type)
{
    public List<string> Aliases { get; init; } = [];

    /// <summary>The names from <c>AddRaftFormerTypeName</c>.</summary>
    public List<string> FormerNames { get; init; } = [];

    /// <summary>The names that this class had in earlier builds.</summary>
    public List<ClassName> RetiredNames { get; init; } = [];

    public List<MemberContract> Members { get; init; } = [];

    /// <summary>The members that JSON reads only from cluster version 9 on (<see cref="Json.IdMembers"/>). They are remarks.</summary>
    public List<MemberContract> IdMembers { get; init; } = [];

    /// <summary>True for a union of C#. Its kind is abstract, and its cases are its <see cref="Subclasses"/>. It is a remark.</summary>
    public bool IsUnion { get; set; }

    /// <summary>True for a union whose stored objects show their case only by the names of their members. The text does not have that.</summary>
    public bool FindsCaseByNames { get; set; }

    /// <summary>Says for each member that can never be stored why that is so. The text does not have these.</summary>
    public List<string> Obstacles { get; init; } = [];

    /// <summary>All known subclasses that are not abstract, at any depth.</summary>
    public List<StoredType> Subclasses { get; init; } = [];

    /// <summary>The subclasses that only earlier builds had.</summary>
    public List<StoredType> RetiredSubclasses { get; init; } = [];

    public List<ValueContract> Values { get; init; } = [];

    /// <summary>The values that only earlier builds had, and that JSON has stored by their names.</summary>
    public List<ValueContract> RetiredByName { get; init; } = [];

    /// <summary>True if only <see cref="RetiredSubclasses"/> lead to this type.</summary>
    public bool IsOfRetiredSubclass { get; init; }

    /// <summary>See <see cref="Classes.MemberNames.DeclaredIn"/>. The text does not have these names.</summary>
    public HashSet<string> DeclaredNames { get; init; } = [];

    /// <summary>See <see cref="Contracts.SkippedInitializers"/>. Only a new member needs it. The text does not have these names.</summary>
    public Lazy<HashSet<string>>? SkippedInitializers { get; set; }

    /// <summary>The names of the getters that only earlier builds had, and whose results JSON has stored.</summary>
    public SortedSet<string> Computed { get; init; } = new(StringComparer.OrdinalIgnoreCase);

    /// <summary>True if code replaces an object to change it. The text does not have that.</summary>
    public bool IsChangedByCopy { get; set; }

    /// <summary>See <see cref="ContractMarks"/>.</summary>
    public SortedSet<string> Marks { get; init; } = new(StringComparer.Ordinal);

    /// <inheritdoc cref="Classes.ClassModel.Sections"/>
    public int Sections { get; set; } = 1;

    /// <summary>The integer type of an enum.</summary>
    public StoredType Numbers { get; set; } = new("int");

    public ClassName Name => new(Type.Name, Aliases.FirstOrDefault());

    public IEnumerable<MemberContract> LiveMembers => Members.Where(member => !member.IsRetired);

    /// <summary>The types that a value of this one can contain or name.</summary>
    public IEnumerable<StoredType> Contents => HashedContents.Concat(IdMembers.SelectMany(member => member.Type.Parts));

    /// <summary>The <see cref="Contents"/> without those of the <see cref="IdMembers"/>.</summary>
    public IEnumerable<StoredType> HashedContents => Members.Select(member => member.Type)
        .Concat(Subclasses).Concat(RetiredSubclasses).Concat(Type.Arguments).SelectMany(type => type.Parts);

    /// <summary>The rule of <see cref="TypeNames.RenamedTypes"/>: true if a name in a JSON record leads to this class.</summary>
    public bool IsKnownAs(ClassName name) =>
        name.FullName == Type.Name || FormerNames.Contains(name.FullName) || Aliases.Contains(Uri.UnescapeDataString(name.FullName))
        || (name.Alias is not null && Aliases.Contains(name.Alias));
}

/// <summary>Properties of a type that need no value. The words are stored.</summary>
internal static class ContractMarks
{
    public const string Flags = "flags";

    /// <summary>The binary serializer creates the class without a constructor.</summary>
    public const string NoInitializers = "no-initializers";

    /// <summary>JSON stores this enum by name now, but earlier records have its numbers.</summary>
    public const string RetiredNumbers = "once-by-number";

    /// <summary>JSON stores this enum by number now, but earlier records have its names.</summary>
    public const string RetiredNames = "once-by-name";

    public static bool IsMark(string word) => word is Flags or NoInitializers or RetiredNumbers or RetiredNames;
}

/// <summary>
/// The contracts of some states, and one table with the types that they contain. A table stays small also if the classes
/// refer to each other. One thread may fill and hash it, while others use the states that were hashed before.
/// </summary>
internal sealed class ContractSet
{
    private readonly Dictionary<(string Format, string Type), Entry> _types = [];

    public Dictionary<StateAddress, StateContract> States { get; } = [];

    /// <summary>
    /// True if it was parsed from a text with the marks of its members. Release 0.7.0 wrote none, so any member may have
    /// been obsolete.
    /// </summary>
    public bool HasMarks { get; set; }

    public IEnumerable<TypeContract> Types => _types.Values.Select(entry => entry.Contract);

    public bool HasIdMembers => Types.Any(type => type.IdMembers.Count > 0);

    /// <returns>False if the set has that type already.</returns>
    public bool TryAdd(TypeContract type)
    {
        lock (_types)
            return _types.TryAdd((type.Format, type.Type.Text), new(type));
    }

    /// <returns>Null for a type of .NET or of Orleans.</returns>
    public TypeContract? Find(string format, StoredType type) => EntryOf(format, type)?.Contract;

    /// <summary>Returns a set with one state of this set, and with only the types of that state.</summary>
    public ContractSet Only(StateContract state)
    {
        var part = new ContractSet { States = { [state.Address] = state } };
        foreach (var entry in Reach(state.Format, state.Type))
            part._types.Add((state.Format, entry.Contract.Type.Text), entry);
        return part;
    }

    /// <summary>Returns this set with the marks of a build that has the same hash. A mark alone changes no hash.</summary>
    /// <returns>Null if it has those marks already.</returns>
    public ContractSet? WithMarksOf(ContractSet build)
    {
        var marked = new ContractSet();
        var hasChanged = !HasMarks;
        foreach (var (address, state) in States)
            marked.States[address] = state;
        foreach (var type in Types)
        {
            var own = (build.Find(type.Format, type.Type) ?? type).Members;
            var members = type.Members.ConvertAll(member =>
                own.Find(one => one.Name == member.Name && one.Place == member.Place) is { IsRetired: false } same
                    ? member with { IsObsolete = same.IsObsolete, IsFilled = same.IsFilled, WasDropped = member.WasDropped && same.IsObsolete }
                    : member);
            hasChanged |= !members.SequenceEqual(type.Members);
            marked.TryAdd(type with { Members = members });
        }

        return hasChanged ? marked : null;
    }

    /// <summary>Returns the types that another set shares with this one, together with everything that they contain.</summary>
    public HashSet<TypeContract> SharedWith(ContractSet other)
    {
        var shared = new HashSet<TypeContract>(ReferenceEqualityComparer.Instance);
        var changed = new Stack<Entry>();
        var owners = new List<(Entry Inner, Entry Owner)>();
        foreach (var (key, entry) in _types)
        {
            if (!ReferenceEquals(other._types.GetValueOrDefault(key)?.Contract, entry.Contract))
            {
                changed.Push(entry);
                continue;
            }

            shared.Add(entry.Contract);
            foreach (var inner in ContentsOf(entry))
                owners.Add((inner, entry));
        }

        var ownersOf = owners.ToLookup(pair => pair.Inner, pair => pair.Owner);
        while (changed.TryPop(out var entry))
        {
            foreach (var owner in ownersOf[entry])
            {
                if (shared.Remove(owner.Contract))
                    changed.Push(owner);
            }
        }

        return shared;
    }

    /// <summary>Returns the contracts of a type and of everything that it contains.</summary>
    public IEnumerable<TypeContract> TypesIn(string format, StoredType root) =>
        Reach(format, root).Select(entry => entry.Contract);

    /// <summary>
    /// Identifies the contract of a state. Clusters and data folders store it, so that a build which has served is
    /// recognized: do not change it for a contract that has the same text.
    /// </summary>
    public long HashOf(StateContract state) => HashOf(state, withIdMembers: false);

    /// <summary>The hash with the <see cref="TypeContract.IdMembers"/>. Without any, it is the usual one.</summary>
    public long WholeHashOf(StateContract state) => HashOf(state, withIdMembers: true);

    /// <summary>Returns the value of <c>CatalogChanges</c> that accepts a break by one contract.</summary>
    public static string PermitOf(StateAddress state, long hash) => string.Create(
        CultureInfo.InvariantCulture,
        $"{DataNames.AsListItem($"contract/{DataNames.Of(state.GrainType, state.StateName)}")}@{hash:x16}");

    private long HashOf(StateContract state, bool withIdMembers)
    {
        // A sum does not depend on the order, and states share the hashes of their common classes.
        var sum = Hash(ContractText.Write(state));
        foreach (var entry in Reach(state.Format, state.Type, withIdMembers))
        {
            sum = unchecked(sum + (entry.Hash ??= Hash(ContractText.WithoutRemarks(ContractText.Write(entry.Contract)))));
            foreach (var member in withIdMembers ? entry.Contract.IdMembers : [])
                sum = unchecked(sum + Hash($"{entry.Contract.Type} {ContractText.RemarkOf(member)}"));
        }

        return sum;

        static long Hash(string text) => unchecked((long)XxHash64.HashToUInt64(Encoding.UTF8.GetBytes(text)));
    }

    private HashSet<Entry> Reach(string format, StoredType root, bool withIdMembers = true)
    {
        var found = EntriesOf(format, root.Parts).ToHashSet();
        var waiting = new Stack<Entry>(found);
        while (waiting.TryPop(out var entry))
        {
            var contract = entry.Contract;
            var contents = withIdMembers || contract.IdMembers is [] ? ContentsOf(entry) : EntriesOf(format, contract.HashedContents);
            foreach (var inner in contents)
            {
                if (found.Add(inner))
                    waiting.Push(inner);
            }
        }

        return found;
    }

    private Entry[] ContentsOf(Entry entry) => entry.Contents ??= EntriesOf(entry.Contract.Format, entry.Contract.Contents);

    private Entry[] EntriesOf(string format, IEnumerable<StoredType> types) =>
        [.. types.Select(type => EntryOf(format, type)).OfType<Entry>().Distinct()];

    private Entry? EntryOf(string format, StoredType type)
    {
        lock (_types)
            return _types.GetValueOrDefault((format, type.Text));
    }

    private sealed class Entry(TypeContract contract)
    {
        public TypeContract Contract => contract;

        public long? Hash { get; set; }

        public Entry[]? Contents { get; set; }
    }
}
