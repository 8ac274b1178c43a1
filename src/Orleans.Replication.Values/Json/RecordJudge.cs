using System.Collections;
using System.Globalization;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Text.Json;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.Json;

/// <summary>Why a member may need its other way of reading. The strongest reason comes first.</summary>
internal enum Evidence
{
    /// <summary>Its stored value was skipped, and it has another one.</summary>
    Skipped,

    /// <summary>It was read, and has another value, such as a list with twice its items.</summary>
    Differs,

    /// <summary>A part of its initial object has another value.</summary>
    PartDiffers,

    /// <summary>It could not be compared.</summary>
    Unknown,
}

/// <summary>Bytes of a record that a reading does not show.</summary>
/// <param name="Absent">A member of the object at <paramref name="Start"/> that has a value, but none in the record.</param>
internal readonly record struct Difference(int Start, int End, MemberSwitch? Absent);

/// <summary>Walks a record beside the object that was read from it, and finds the switches that are to blame.</summary>
/// <param name="comparesAll">False to compare only what a switch could change.</param>
internal sealed class RecordJudge(
    JsonRecord record, JsonReading reading, ReadingContracts contracts, JsonProbe probe, bool comparesAll)
{
    private readonly Dictionary<string, object> _read = [];
    private readonly Dictionary<string, (object? Value, Blame Blame)> _first = [];
    private readonly Dictionary<Type, int> _compared = [];

    /// <summary>In the order of the record.</summary>
    public List<Difference> Differences { get; } = [];

    public Dictionary<MemberSwitch, Evidence> Blamed { get; } = [];

    /// <summary>The members that differ, and whose stored object JSON cannot create. They look derived.</summary>
    public HashSet<MemberSwitch> NeverCreated { get; } = [];

    public RecordJudge Compare()
    {
        foreach (var (id, value) in reading.Ids)
            _read[id] = value;
        if (record.Parse() is { } root)
            Walk(root, reading.Value, new(record.Type), default);
        foreach (var member in reading.Met)
        {
            var owner = member.Member.Owner.CreatedType;
            if (member.CanSet && _compared.GetValueOrDefault(owner) < reading.Counts.GetValueOrDefault(owner))
                Blamed.TryAdd(member, Evidence.Unknown);
        }

        Differences.Sort(static (one, other) => one.Start - other.Start);
        return this;
    }

    private static bool HasParts(JsonElement stored) => stored.ValueKind is JsonValueKind.Object or JsonValueKind.Array;

    private static IEnumerable<JsonElement> PartsOf(JsonElement stored) => stored.ValueKind == JsonValueKind.Array
        ? stored.EnumerateArray()
        : stored.EnumerateObject().Select(member => member.Value);

    /// <summary>A list with a <c>$type</c> or an <c>$id</c> is stored inside an object.</summary>
    private static JsonElement WithoutWrapper(JsonElement stored) =>
        stored.ValueKind == JsonValueKind.Object && stored.TryGetProperty("$values"u8, out var list) && HasParts(list)
            ? list
            : stored;

    /// <summary>Returns the <c>$type</c> of each object in a stored collection; null for an object that has none.</summary>
    private static IEnumerable<string?> ClassesOfItems(JsonElement stored) =>
        from item in PartsOf(WithoutWrapper(stored))
        where HasParts(item) && TextOf(item, "$ref"u8) is null
        select TextOf(item, "$type"u8);

    private static string? TextOf(JsonElement stored, ReadOnlySpan<byte> name) =>
        stored.ValueKind == JsonValueKind.Object && stored.TryGetProperty(name, out var text)
        && text.ValueKind == JsonValueKind.String
            ? text.GetString()
            : null;

    private void Walk(JsonElement stored, object? value, Slot slot, Blame blame)
    {
        try
        {
            if (RuntimeHelpers.TryEnsureSufficientExecutionStack() && Agrees(stored, value, slot, blame))
                return;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // What cannot be compared differs.
        }

        Add(stored, blame);
    }

    private bool Agrees(JsonElement stored, object? value, Slot slot, Blame blame)
    {
        if (TextOf(stored, "$ref"u8) is { } reference)
            return ReferenceAgrees(stored, reference, value);
        if (TextOf(stored, "$id"u8) is { } id)
        {
            // A set or a callback can change the order of objects. Their ids still pair them with the record.
            // A converter's own serializer counts from 1 again, so an id can also name an object of another class.
            if (blame.Member is null && _read.TryGetValue(id, out var read) && !reading.IsShared(read) && read != value
                && slot.Type?.IsInstanceOfType(read) != false)
            {
                Add(stored, blame, onlyStart: true);
                value = read;
            }

            _first[id] = (value, blame);
        }

        var isLeaf = value is null || !HasParts(stored);
        if (!isLeaf && FindConverter(value!, slot) is { } converter)
        {
            // A converter may choose another class than that of an initial object. Only the whole value shows that.
            // One that writes has a format of its own, unless it leaves the members to a serializer.
            var hasMembers = stored.ValueKind == JsonValueKind.Object && reading.Counts.ContainsKey(value!.GetType());
            isLeaf = blame.Member is not null || (converter.CanWrite && !hasMembers);
            slot = slot with { IsInConverter = true };
        }

        switch (isLeaf ? null : JsonProbe.Plain.ResolveContract(value!.GetType()))
        {
            case JsonObjectContract when !HasOtherClass(stored, value!, blame):
                WalkMembers(stored, value!, slot, blame);
                if (slot.IsInConverter)
                    DoubtMembers(stored, value!);
                return true;
            case JsonDictionaryContract contract when value is IDictionary map:
                WalkEntries(stored, map, slot.Inner(contract.DictionaryValueType), blame);
                return true;
            case JsonArrayContract { IsMultidimensionalArray: false } contract:
                WalkItems(stored, (IEnumerable)value!, slot.Inner(contract.CollectionItemType), blame);
                return true;
            default:
                SearchParts(stored, blame);
                if (!Matters(blame))
                    return true;
                return value is null
                    ? stored.ValueKind == JsonValueKind.Null
                    : Array.Exists(contracts.Writers, writer => record.Shows(stored, value, slot.Converter, writer));
        }
    }

    /// <summary>JSON writes with the converter of a value's class, and reads with that of the declared type.</summary>
    private JsonConverter? FindConverter(object value, Slot slot)
    {
        var converter = slot.Converter ?? record.FindConverter(value.GetType());
        return converter is null && slot.Type is { } declared ? record.FindConverter(declared) : converter;
    }

    /// <summary>
    /// A converter may supply a member that the record lacks. If the record has a name without a member, the converter
    /// may move that value into any member. So the record cannot show that these members are right. Only a collection
    /// that was empty, and was filled in place, has exactly the items that the converter has passed on.
    /// </summary>
    private void DoubtMembers(JsonElement stored, object owner)
    {
        var type = owner.GetType();
        var met = Array.FindAll(
            contracts.SwitchesOf(type)!, member => member.CanSet && reading.Met.Contains(member) && !WasEmpty(member));
        if (met.Length == 0)
            return;
        var properties = ((JsonObjectContract)contracts.ResolveContract(type)).Properties;
        var named = stored.EnumerateObject().Where(part => !part.Name.StartsWith('$'))
            .Select(part => properties.GetClosestMatchProperty(part.Name)).ToList();
        foreach (var member in met.Where(member => named.Contains(null) || !named.Contains(member.Member.Property)))
            Blamed.TryAdd(member, Evidence.Unknown);

        bool WasEmpty(MemberSwitch member) => member.ValueIn(owner) is { } value && reading.Filled.GetValueOrDefault(value);
    }

    private bool Matters(Blame blame) => comparesAll || blame.Member is not null;

    private bool HasOtherClass(JsonElement stored, object value, Blame blame) =>
        Matters(blame) && TextOf(stored, "$type"u8) is { } name
        && !name.StartsWith($"{value.GetType().FullName},", StringComparison.Ordinal) && probe.FindType(name) != value.GetType();

    private bool ReferenceAgrees(JsonElement stored, string id, object? value)
    {
        if (!_first.TryGetValue(id, out var first))
            return value is not null;
        if (value is not null && (value == first.Value || (first.Value is null && !_read.ContainsKey(id))))
            return true;

        // Other members need the object, so the member with its first place does not look derived.
        Add(stored, value is null ? first.Blame with { Stored = default } : first.Blame);
        return false;
    }

    private void WalkMembers(JsonElement stored, object owner, Slot slot, Blame outer)
    {
        CollectionsMarshal.GetValueRefOrAddDefault(_compared, owner.GetType(), out _)++;
        if (!outer.IsSkipped)
            outer = reading.IsInitial(owner) ? outer with { Evidence = Evidence.PartDiffers } : default;
        var members = contracts.SwitchesOf(owner.GetType())!;
        var absent = Matters(outer) ? members.Where(member => member.HoldsValue).ToList() : null;
        var contract = (JsonObjectContract)contracts.ResolveContract(owner.GetType());
        foreach (var part in stored.EnumerateObject())
        {
            var member = Find(members, contract.Properties.GetClosestMatchProperty(part.Name));
            if (member is not null)
            {
                absent?.Remove(member);
                WalkMember(part.Value, owner, member, slot, outer);
            }
            else if (outer.Member is not null && MayBeUnread(part.Name))
            {
                Add(part.Value, outer);
            }
        }

        // An absent member is a default that was left out, or it is new. Only a new object can show the former.
        foreach (var member in absent?.Where(member => !member.Has(owner, member.Omitted)) ?? [])
            Add(stored, outer, onlyStart: true, member);

        // A former name has no getter, but a setter, a converter or a parameter may still take it.
        bool MayBeUnread(string name) =>
            outer.IsSkipped ? !name.StartsWith('$') : contract.CreatorParameters.GetClosestMatchProperty(name) is not null;

        static MemberSwitch? Find(MemberSwitch[] members, Newtonsoft.Json.Serialization.JsonProperty? property) =>
            property is null ? null : Array.Find(members, member => member.Member.Property == property);
    }

    private void WalkMember(JsonElement stored, object owner, MemberSwitch member, Slot ofOwner, Blame outer)
    {
        var isMet = !outer.IsSkipped && reading.Met.Contains(member);
        if (!HasParts(stored) && !(member.HoldsValue && (isMet || Matters(outer))))
            return;

        // A getter that only computes may use the clock, or cache its result too early.
        if (!member.HoldsValue && !isMet && !reading.FillingGetters.Contains(member) && !(outer.IsSkipped && member.HasOwnField))
        {
            Search(stored, outer.IsSkipped ? outer : new(member, Evidence.Skipped, stored));
            return;
        }

        var value = member.ValueIn(owner);
        var isFilled = value is not null && (reading.IsInitial(value) || reading.Filled.ContainsKey(value));
        var isSkipped = (member.IsPrivate && !isFilled) || (value is not null && reading.IsShared(value));
        var evidence = isSkipped ? Evidence.Skipped : Evidence.Differs;
        var before = Differences.Count;
        Walk(stored, value, ofOwner.Inner(member.Member.Type, member.Converter), isMet ? new(member, evidence, stored) : outer);

        // If the member's own correction fails, a new outer object may still help.
        if (isMet && Differences.Count > before)
            Accuse(outer);
    }

    private void WalkItems(JsonElement stored, IEnumerable collection, Slot slot, Blame blame)
    {
        var list = WithoutWrapper(stored);
        var count = list.GetArrayLength();
        var items = collection.Cast<object?>().Take(count + 1).ToList();
        if (items.Count != count)
        {
            Add(stored, blame);
            SearchParts(list, blame);
            return;
        }

        var inner = BlameOfItems(collection, blame);

        // A set can have another order in each reading. As a difference, that would decide by chance which reading is better.
        var unordered = collection.GetType().IsUnordered ? items.ToHashSet(ReferenceEqualityComparer.Instance) : null;
        foreach (var (part, item) in list.EnumerateArray().Zip(items))
        {
            var id = unordered is null ? null : TextOf(part, "$id"u8) ?? TextOf(part, "$ref"u8);
            Walk(part, id is not null && _read.TryGetValue(id, out var read) && unordered!.Contains(read) ? read : item, slot, inner);
        }
    }

    private void WalkEntries(JsonElement stored, IDictionary map, Slot slot, Blame blame)
    {
        var entries = stored.EnumerateObject().Where(entry => entry.Name is not ("$id" or "$type")).ToList();
        if (entries.Count != map.Count)
            Add(stored, blame, onlyStart: !blame.IsSkipped);
        var keys = map.Keys.Cast<object>().ToList();
        var byName = keys.ToLookup(key => Convert.ToString(key, CultureInfo.InvariantCulture));
        var inner = BlameOfItems(map, blame);
        foreach (var (index, entry) in entries.Index())
        {
            // A key such as a date has another text in JSON. Its place can pair it, but cannot show that it is the same.
            var key = byName[entry.Name].FirstOrDefault();
            if (key is null && !inner.IsSkipped && entries.Count == keys.Count)
                key = keys[index];
            Walk(entry.Value, key is null ? null : map[key], slot, inner);
        }
    }

    /// <summary>JSON has created all items of a collection that was empty. Its member cannot make them better.</summary>
    private Blame BlameOfItems(object collection, Blame blame) =>
        !blame.IsSkipped && reading.Filled.GetValueOrDefault(collection, true) ? default : blame;

    /// <summary>Finds the objects in a part of the record that has no counterpart. Other members may refer to them.</summary>
    private void Search(JsonElement stored, Blame blame)
    {
        var id = TextOf(stored, "$id"u8);
        if (id is not null && _read.TryGetValue(id, out var read))
        {
            Walk(stored, read, slot: default, reading.IsShared(read) ? blame : default);
            return;
        }

        if (id is not null)
            _first[id] = (null, blame);
        SearchParts(stored, blame);
    }

    private void SearchParts(JsonElement stored, Blame blame)
    {
        if (!HasParts(stored) || !RuntimeHelpers.TryEnsureSufficientExecutionStack())
            return;
        foreach (var part in PartsOf(stored))
            Search(part, blame);
    }

    /// <param name="onlyStart">True if the parts are compared too, so that this difference must not cover theirs.</param>
    private void Add(JsonElement stored, Blame blame, bool onlyStart = false, MemberSwitch? absent = null)
    {
        var (start, end) = record.RangeOf(stored);
        Differences.Add(new(start, onlyStart ? start + 1 : end, absent));
        Accuse(blame);
    }

    private void Accuse(Blame blame)
    {
        if (blame.Member is not { } member || Blamed.GetValueOrDefault(member, Evidence.Unknown) <= blame.Evidence)
            return;
        if (TextOf(blame.Stored, "$type"u8) is { } name && member.Converter is null
            && probe.IsNeverCreated(name, ClassesOfItems(blame.Stored)))
            NeverCreated.Add(member);
        else
            Blamed[member] = blame.Evidence;
    }

    /// <summary>How the place of a value is declared: its type if that is known, and the converter of its member.</summary>
    private readonly record struct Slot(Type? Type, JsonConverter? Converter = null)
    {
        /// <summary>True if a converter handles this value, or one around it.</summary>
        public bool IsInConverter { get; init; }

        public Slot Inner(Type? type, JsonConverter? converter = null) => this with { Type = type, Converter = converter };
    }

    /// <summary>The switch that could change a part of the record, if any, and the stored value of its member.</summary>
    private readonly record struct Blame(MemberSwitch? Member, Evidence Evidence, JsonElement Stored)
    {
        public bool IsSkipped => Member is not null && Evidence == Evidence.Skipped;
    }
}
