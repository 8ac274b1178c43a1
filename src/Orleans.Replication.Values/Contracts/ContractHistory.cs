using System.Collections.Concurrent;
using System.Reflection;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Kept;
using Orleans.Replication.Serialization.Records;

namespace Orleans.Replication.Serialization.Contracts;

/// <summary>What a noted contract says about the members in one place of a state. Thread-safe.</summary>
/// <remarks>The contract may be that of another build, whose classes have other names. So the members lead to the classes.</remarks>
internal sealed class ContractHistory : MemberHistory
{
    private readonly Places _places;

    /// <summary>The classes that the objects in this place can have.</summary>
    private readonly List<TypeContract> _classes;
    private readonly ConcurrentDictionary<Type, List<TypeContract>> _candidates = [];

    private ContractHistory(Places places, List<TypeContract> classes)
    {
        _places = places;
        _classes = classes;
    }

    public static MemberHistory Of(ContractSet? noted, StateAddress address) =>
        noted?.States.GetValueOrDefault(address) is { } state ? new Places(noted, state.Format).Of([state.Type]) : Unknown;

    /// <summary>True if the binary contract of one state has a member to keep that these classes lack, or a class with another name.</summary>
    public static bool HasMoreThan(ContractSet noted, List<TypeContract> own) => noted.Types.Any(type =>
    {
        var places = own.Where(one => one.IsKnownAs(type.Name)).SelectMany(one => one.Members).Select(member => member.Place).ToHashSet();
        return !type.IsOfRetiredSubclass && type.Members.Exists(member => !IsDropped(member) && !places.Contains(member.Place));
    });

    public override (MemberFate Fate, string? Name) Find(Type owner, MemberKey member)
    {
        var found = MembersOf(owner, member);
        if (found.Count == 0)
            return (CandidatesOf(owner).Exists(one => one.Computed.Contains(member.Name ?? "")) ? MemberFate.Drop : MemberFate.KeepIfPossible, null);
        return (found.TrueForAll(IsDropped) ? MemberFate.Drop : MemberFate.Keep, found[0].Name);
    }

    public override MemberHistory? Inside(Type owner, MemberKey member) => MembersOf(owner, member) switch
    {
        _ when owner.UnionValue is not null => this,
        [_, ..] found when found.TrueForAll(one => one.Type.IsComputed) => null,
        var found => _places.Of(found.ConvertAll(one => one.Type)),
    };

    private static bool IsDropped(MemberContract one) =>
        one.IsFilled || one.WasDropped || one.Type.IsComputed || (one.IsRetired && !one.IsKept);

    private List<MemberContract> MembersOf(Type owner, MemberKey key) =>
    [
        .. from type in CandidatesOf(owner)
           from member in type.Members
           where key.Name is null ? member.Place == (key.Section, key.Id) : member.Name.Equals(key.Name, StringComparison.OrdinalIgnoreCase)
           select member,
    ];

    private List<TypeContract> CandidatesOf(Type owner) => _candidates.GetOrAdd(owner, static (owner, classes) =>
    {
        var name = new ClassName(
            StoredType.Escape((owner.IsGenericType ? owner.GetGenericTypeDefinition() : owner).FullName!),
            owner.GetCustomAttributes<AliasAttribute>(inherit: false).FirstOrDefault()?.Alias);
        var named = classes.FindAll(one => one.IsKnownAs(name) || one.RetiredNames.Contains(name));
        return named.Count > 0 ? named : classes;
    }, _classes);

    /// <summary>Has one history for each type of a member. Classes can contain themselves, so there is none for each path.</summary>
    private sealed class Places(ContractSet noted, string format)
    {
        private readonly ConcurrentDictionary<string, MemberHistory> _known = [];

        public MemberHistory Of(List<StoredType> types) => _known.GetOrAdd(string.Join(' ', types), _ =>
        {
            var declared = Find(types.SelectMany(type => type.Parts));
            var classes = declared.Union(Find(declared.SelectMany(one => one.Subclasses.Concat(one.RetiredSubclasses))))
                .Where(one => one.Kind is TypeKind.Class or TypeKind.Struct).ToList();
            return classes.Count > 0 ? new ContractHistory(this, classes) : Unknown;
        });

        private List<TypeContract> Find(IEnumerable<StoredType> types) => [.. types.Select(type => noted.Find(format, type)).OfType<TypeContract>()];
    }
}
