using System.Runtime.InteropServices;
using Newtonsoft.Json.Serialization;
using Place = Orleans.Replication.Serialization.Json.SharedObjects.Place;

namespace Orleans.Replication.Serialization.Json;

/// <summary>One reading of a record: its result, and the notes that the <see cref="RecordJudge"/> needs.</summary>
/// <param name="references">The serializer's own resolver.</param>
/// <param name="before">The previous reading of the same record, if any.</param>
internal sealed class JsonReading(MemberSwitch[] turned, SharedObjects shared, IReferenceResolver references, JsonReading? before)
    : IReferenceResolver
{
    /// <summary>A getter can return many shared objects. Each record starts again only for the first.</summary>
    private readonly List<Place> _sharedPlaces = before?._sharedPlaces ?? [];

    /// <summary>The object that an earlier reading of this record has found in each unknown place.</summary>
    private Dictionary<Place, object>? _asked = before?._asked;

    private Dictionary<object, Place>? _initial;
    private HashSet<object>? _shared;
    private HashSet<object?>? _started;
    private List<(MemberSwitch Member, object Owner, object? Value)>? _expected;

    /// <summary>The members that are read in their other way.</summary>
    public MemberSwitch[] Turned => turned;

    public object? Value { get; set; }

    public Exception? Error { get; set; }

    /// <summary>True if an object may be shared. Only another reading can tell, and this one is then useless.</summary>
    public bool StartsAgain { get; private set; }

    /// <summary>The switches that could change an object of this reading, and are not turned yet.</summary>
    public HashSet<MemberSwitch> Met { get; } = [];

    /// <summary>The getters through which a reading of this record has filled something. Others only compute.</summary>
    public HashSet<MemberSwitch> FillingGetters { get; } = before?.FillingGetters ?? [];

    /// <summary>The collections that were filled. False for one that had items before.</summary>
    public Dictionary<object, bool> Filled => field ??= new(ReferenceEqualityComparer.Instance);

    /// <summary>How many objects of each class were created or filled.</summary>
    public Dictionary<Type, int> Counts { get; } = [];

    /// <summary>The object that was read for each <c>$id</c>.</summary>
    public List<KeyValuePair<string, object>> Ids { get; } = [];

    /// <summary>True if a <c>$ref</c> was read as null.</summary>
    public bool LacksReference { get; private set; }

    /// <summary>The ids of those references.</summary>
    public HashSet<string> LackingIds => field ??= [];

    public void Meet(MemberSwitch member)
    {
        if (!member.IsTurned)
            Met.Add(member);
    }

    public void Count(Type type) => CollectionsMarshal.GetValueRefOrAddDefault(Counts, type, out _)++;

    /// <summary>Notes a stored default or simple value, which its member must have in the end.</summary>
    public void Expect(MemberSwitch member, object owner, object? value) => (_expected ??= []).Add((member, owner, value));

    /// <summary>Returns a member for each value of <see cref="Expect"/> that is not there.</summary>
    public List<MemberSwitch> FindMissed() =>
        _expected is null ? [] : [.. _expected.Where(one => !one.Member.Has(one.Owner, one.Value)).Select(one => one.Member)];

    /// <summary>True if the object was there before the reading came to it, and was given to JSON to be filled.</summary>
    public bool IsInitial(object value) => _initial?.ContainsKey(value) == true;

    /// <summary>Notes the collection that a member has before any setter of its class runs.</summary>
    public void StartWith(object? collection) => (_started ??= new(ReferenceEqualityComparer.Instance)).Add(collection);

    public bool HasStartedWith(object collection) => _started?.Contains(collection) == true;

    public bool IsShared(object value) => _shared?.Contains(value) == true;

    /// <summary>True if the object of a member certainly belongs to this state alone.</summary>
    public bool IsOwn(object owner, MemberSwitch member, object value)
    {
        _initial ??= new(ReferenceEqualityComparer.Instance);
        var place = _initial.TryGetValue(owner, out var outer) ? outer.Of(member.Member) : member.PlaceInNewObject;
        if (!shared.Contains(value) && (place.IsOwn || Learn(place, value)))
        {
            _initial.TryAdd(value, place);
            return true;
        }

        _shared ??= new(ReferenceEqualityComparer.Instance);
        _shared.Add(value);
        return false;
    }

    object IReferenceResolver.ResolveReference(object context, string reference)
    {
        var value = references.ResolveReference(context, reference);
        LacksReference |= value is null;
        if (value is null)
            LackingIds.Add(reference);
        return value!;
    }

    void IReferenceResolver.AddReference(object context, string reference, object value)
    {
        references.AddReference(context, reference, value);
        Ids.Add(new(reference, value));
    }

    string IReferenceResolver.GetReference(object context, object value) => references.GetReference(context, value);

    bool IReferenceResolver.IsReferenced(object context, object value) => references.IsReferenced(context, value);

    /// <summary>A reading asks about one place only. Up to there, the next one is the same, so their objects can be compared.</summary>
    private bool Learn(Place place, object value)
    {
        if (StartsAgain || _sharedPlaces.Contains(place))
            return false;
        _asked ??= [];
        StartsAgain = _asked.TryAdd(place, value);
        if (StartsAgain)
            return false;
        var isShared = shared.Learn(place, _asked[place], value);
        if (isShared)
            _sharedPlaces.Add(place);
        return !isShared;
    }
}
