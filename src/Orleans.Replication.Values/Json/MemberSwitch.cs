using System.Collections;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// The two ways to read a member. The plain way is Orleans': it skips defaults and private setters, and fills initial
/// objects. The corrected way sets a new object with the stored value. A switch serves all objects of a record.
/// </summary>
internal sealed class MemberSwitch : IValueProvider
{
    private readonly ReadingContracts _contracts;
    private readonly JsonProbe _probe;
    private readonly IValueProvider _value;
    private readonly bool _isWritable;
    private readonly bool _isPlain;
    private readonly bool _skipsDefault;
    private readonly bool _skipsNull;
    private readonly bool _isIdMember;

    /// <summary>True for a collection in a record with an <see cref="ExactMark"/>. It gets only the stored items.</summary>
    private readonly bool _isCleared;

    public MemberSwitch(JsonMember member, ReadingContracts contracts, JsonProbe probe, SharedObjects shared)
    {
        var property = member.Property;
        _contracts = contracts;
        _probe = probe;
        _value = property.ValueProvider!;
        _isWritable = property.Writable;
        _isPlain = member.IsPlain;
        Member = member;
        Converter = property.Converter ?? member.Owner.ItemConverter;
        PlaceInNewObject = shared.Root.Of(member);
        Omitted = member.Omitted;
        HoldsValue = member.HoldsValue;
        HasOwnField = member.HasOwnField;
        IsParameter = member.IsParameter;
        CanSet = probe.CanSet(member);
        if (!member.Declared.DeclaringType!.IsOfApplication)
            return;
        IsSimple = CanSet && _isPlain && Converter is null && member.HasSimpleType;
        IsTurned = false;
        property.ValueProvider = this;
        _isIdMember = IdMembers.Contains(property);
        _isCleared = probe.StoresAllOf(member.Owner) && member.HoldsCollection;
        MayBeSwapped = _isCleared && CanSet && HasOwnField && JsonMember.Of(member.Owner).Any(one => !one.IsPlain && probe.CanSet(one));

        // The defaults must reach SetValue, which decides about them.
        var mayBeNull = member.Declared.MayBeNull || probe.StoresNull(member);
        if (!CanSet || (Omitted is null && !mayBeNull)
            || (mayBeNull && Converter is null && probe.FindConverter(member.Type) is not null && !probe.ReadsDefault(member)))
            return;
        _skipsDefault = property.DefaultValueHandling is null && probe.Given.DefaultValueHandling == DefaultValueHandling.Ignore;
        _skipsNull = member.SkipsNull(probe.Given);
        member.IncludeDefaults(probe.Given, mayBeNull);
        if (Converter is { CanRead: true } && mayBeNull && _skipsNull)
            property.Converter = new NullPasses(this, Converter);
    }

    public JsonMember Member { get; }

    public JsonConverter? Converter { get; }

    public SharedObjects.Place PlaceInNewObject { get; }

    public object? Omitted { get; }

    public bool HoldsValue { get; }

    public bool HasOwnField { get; }

    public bool IsParameter { get; }

    public bool CanSet { get; }

    /// <summary>True if the setter of another member may put a collection here, which other states may share.</summary>
    public bool MayBeSwapped { get; }

    public bool FillsList => Member.Type.IsAssignableTo(typeof(IEnumerable));

    public bool IsPrivate => CanSet && !_isWritable;

    /// <summary>
    /// True for a number, flag, text or date that is set without code. It has nothing that the record does not show. So it
    /// is corrected from the start, and turning it leaves it unread.
    /// </summary>
    public bool IsSimple { get; }

    public bool IsTurned
    {
        get;
        set
        {
            // Also the stored object of a getter is then created, because other members may refer to it.
            field = value;
            Member.Property.Writable = value || IsSimple || _isWritable;
        }
    }

    private bool IsCorrected => IsTurned != IsSimple;

    private JsonReading Reading => _contracts.Current;

    /// <returns>Null also if the getter throws.</returns>
    public object? ValueIn(object owner)
    {
        try
        {
            return _value.GetValue(owner);
        }
        catch (JsonSerializationException)
        {
            return null;
        }
    }

    public bool Has(object owner, object? value) => Equals(value, ValueIn(owner));

    /// <summary>JSON asks for the object to fill. With null, it creates one, or skips the member.</summary>
    object? IValueProvider.GetValue(object target)
    {
        var value = _value.GetValue(target);
        if (value is null or string or ValueType || Converter is { CanRead: true })
            return value;
        if (_contracts.SwitchesOf(value.GetType()) is { } parts)
            return OfferObject(target, value, parts);
        return JsonProbe.IsFillable(value) ? OfferCollection(target, value) : value;
    }

    void IValueProvider.SetValue(object target, object? value)
    {
        if (!CanSet || Reading.IsShared(target))
            return;
        var isDefault = (value is null && _skipsNull) || (_skipsDefault && Equals(value, Omitted));

        // Most stored defaults are there already. If a callback then changes one, no other reading would help.
        if (IsSimple ? IsPrivate || (isDefault && !Has(target, value)) : isDefault)
            Reading.Expect(this, target, value);
        if (IsCorrected ? IsSimple || !IsRightAlready(target, value, isDefault) : _isWritable && !isDefault)
            _value.SetValue(target, _isCleared && HasOwnField ? WithComparerOf(ValueIn(target), value) : value);
    }

    private static object? ComparerOf(object collection) =>
        collection.GetType().GetProperty(nameof(HashSet<>.Comparer))?.GetValue(collection);

    private static object? CreateEmpty(object collection)
    {
        var type = collection.GetType();
        return ComparerOf(collection) is { } comparer ? Activator.CreateInstance(type, comparer) : Activator.CreateInstance(type);
    }

    /// <summary>If a constructor has parameters, JSON creates each collection, without the comparer of the initial one.</summary>
    private object? WithComparerOf(object? initial, object? stored)
    {
        if (initial is null || stored is not IEnumerable items || initial.GetType() != stored.GetType()
            || !JsonMember.UsesParameters(Member.Owner) || ComparerOf(initial) is not { } comparer || comparer.Equals(ComparerOf(stored)))
            return stored;

        // The application may have replaced the collection with one that tells more items apart.
        var copy = JsonProbe.Try(() => Activator.CreateInstance(stored.GetType(), stored, comparer)) as IEnumerable;
        return copy?.Cast<object>().Count() == items.Cast<object>().Count() ? copy : stored;
    }

    private object? OfferObject(object owner, object value, MemberSwitch[] parts)
    {
        if (IsComputed(owner, value))
            return value;
        if (!Reading.IsOwn(owner, this, value))
            return CanReplace(value) ? OfferUnlessCorrected(value) : value;
        if (!HoldsValue)
            Reading.FillingGetters.Add(this);
        var needsConstructor = CanSet && Array.Exists(parts, static part => part.IsParameter && !part.CanSet);
        return needsConstructor && Member.Property.ObjectCreationHandling is null ? OfferUnlessCorrected(value) : value;
    }

    private object? OfferCollection(object owner, object value)
    {
        var hasItems = JsonProbe.HasItems(value);
        var isFilled = hasItems && value is IList && Reading.Filled.ContainsKey(value);
        if ((isFilled && !CanSet) || (_isIdMember && hasItems && Reading.Filled.ContainsKey(value)))
            return null;
        if (IsComputed(owner, value))
            return value;
        if (!Reading.IsOwn(owner, this, value))
            return ReplaceShared(owner, value);
        if (_isCleared && hasItems && !Reading.Filled.ContainsKey(value))
        {
            if (MayBeSwapped && !Reading.HasStartedWith(value))
                return ReplaceShared(owner, value);
            JsonProbe.Clear(value);
            hasItems = JsonProbe.HasItems(value);
        }

        Reading.Filled[value] = !hasItems;
        if (!HoldsValue)
            Reading.FillingGetters.Add(this);

        // A new set or dictionary would lack its comparer, and the entries that a later build adds.
        var mayDouble = isFilled || (hasItems && JsonProbe.IsList(value));
        return mayDouble && Member.Property.ObjectCreationHandling is null ? OfferUnlessCorrected(value) : value;
    }

    private bool CanReplace(object value) =>
        _probe.CanCreate(value.GetType()) || (!Member.Type.IsAbstract && _probe.CanCreate(Member.Type));

    private bool IsComputed(object owner, object value) =>
        !HoldsValue && !HasOwnField && !ReferenceEquals(value, _value.GetValue(owner));

    private object? OfferUnlessCorrected(object value)
    {
        Reading.Meet(this);
        return IsCorrected ? null : value;
    }

    /// <summary>The state gets a collection of its own, with the comparer of the shared one.</summary>
    private object? ReplaceShared(object owner, object collection)
    {
        if (!CanSet || !_isPlain || JsonProbe.Try(() => CreateEmpty(collection)) is not { } own || JsonProbe.HasItems(own))
            return null;
        _value.SetValue(owner, own);
        Reading.Filled[own] = true;
        return own;
    }

    /// <summary>Programs compare the reference of a shared object, and a view must go on showing its list.</summary>
    private bool IsRightAlready(object owner, object? value, bool isDefault)
    {
        if (isDefault)
            return Has(owner, value);
        if (value is null or string or ValueType || ValueIn(owner) is not { } present)
            return false;
        if (IsPrivate && HasOwnField && JsonProbe.IsView(present))
            return Reading.IsOwn(owner, this, present);
        return Reading.IsShared(present) && present.GetType() == value.GetType()
            && _contracts.SwitchesOf(present.GetType())?.All(part => part.IsEqualIn(present, value)) == true;
    }

    private bool IsEqualIn(object one, object other) => !HoldsValue || (ValueIn(one), ValueIn(other)) switch
    {
        (IEnumerable first and not string, IEnumerable second) => first.Cast<object>().SequenceEqual(second.Cast<object>()),
        var (first, second) => !(CanSet || IsParameter) || Equals(first, second),
    };

    /// <summary>Release 0.5.0 has stored nulls for converters that cannot read them.</summary>
    private sealed class NullPasses(MemberSwitch member, JsonConverter converter) : JsonConverter
    {
        public override bool CanWrite => converter.CanWrite;

        public override bool CanConvert(Type objectType) => true;

        public override void WriteJson(JsonWriter writer, object? value, JsonSerializer serializer) =>
            converter.WriteJson(writer, value, serializer);

        public override object? ReadJson(JsonReader reader, Type objectType, object? existingValue, JsonSerializer serializer)
        {
            if (reader.TokenType != JsonToken.Null)
                return converter.ReadJson(reader, objectType, existingValue, serializer);

            // A converter may also write null for a value of its own, such as "none". The record decides.
            var value = member.IsCorrected
                ? null
                : JsonProbe.Try(() => converter.ReadJson(reader, objectType, existingValue, serializer));
            if (value is not null)
                member.Reading.Meet(member);
            return value;
        }
    }
}
