using System.Collections;
using System.Collections.Concurrent;
using System.Collections.ObjectModel;
using System.Reflection;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.Json;

/// <summary>Finds out what some JSON settings can do with a type, without any correction. Thread-safe.</summary>
/// <param name="contracts">Null for <see cref="Plain"/>.</param>
internal sealed class JsonProbe(JsonSerializerSettings given, DefaultContractResolver? contracts = null)
{
    /// <summary>It grows only with the classes of the program.</summary>
    private static readonly ConcurrentDictionary<Type, PropertyInfo?> ReadOnlyFlags = [];

    public static DefaultContractResolver Plain { get; } = new MarkedContracts();

    public DefaultContractResolver Contracts { get; } = contracts ?? Plain;

    public JsonSerializerSettings Given => given;

    /// <summary>The form of the records (<see cref="ExactMark"/>). Writes use the newest contracts, and earlier forms are only read.</summary>
    public int Form { get; init; } = ExactMark.Unmarked;

    /// <summary>False while a silo of an earlier release may read a new record.</summary>
    public Func<bool> MayUseNewest { get; init; } = static () => false;

    /// <summary>True for the forms from cluster version 9 on.</summary>
    public bool StoresAll => Form >= ExactMark.Whole;

    public bool WritesIds => given.PreserveReferencesHandling.HasFlag(PreserveReferencesHandling.Objects);

    private JsonSerializerSettings Settings => new(given) { ContractResolver = Contracts, Error = null };

    /// <summary>Runs the application's code on values that it has not made. A failure only means that nothing is known.</summary>
    public static object? Try(Func<object?> get)
    {
        try
        {
            return get();
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return null;
        }
    }

    /// <summary>True for a collection to which JSON adds the stored items. It replaces others, such as arrays.</summary>
    public static bool IsFillable(object value) => value switch
    {
        ValueType or string => false,
        IList list => !list.IsFixedSize,
        IDictionary map => !map.IsReadOnly,
        _ => ReadOnlyFlags.GetOrAdd(value.GetType(), FindReadOnlyFlag) is { } flag && Try(() => flag.GetValue(value)) is false,
    };

    public static bool HasItems(object collection) =>
        collection is ICollection counted ? counted.Count > 0 : ((IEnumerable)collection).Cast<object>().Any();

    public static bool IsList(object value) => IsList(value.GetType());

    public static bool IsList(Type type) => type.Definition == typeof(List<>);

    /// <summary>Empties a collection that <see cref="IsFillable"/>, unless it refuses that.</summary>
    public static void Clear(object collection)
    {
        var contract = collection switch
        {
            IList => typeof(IList),
            IDictionary => typeof(IDictionary),
            _ => ReadOnlyFlags[collection.GetType()]!.DeclaringType!,
        };
        Try(() => contract.GetMethod(nameof(IList.Clear))!.Invoke(collection, null));
    }

    public static bool IsView(object value) =>
        value.GetType().Definition == typeof(ReadOnlyCollection<>) || value.GetType().Definition == typeof(ReadOnlyDictionary<,>);

    /// <summary>Returns the converter of a type, from its attribute or from the settings.</summary>
    public JsonConverter? FindConverter(Type type) => Contracts.ResolveContract(type).Converter
        ?? JsonSerializer.CreateDefault(given).Converters.FirstOrDefault(converter => converter.CanConvert(type));

    /// <summary>True if a class has the forms of cluster version 9. A converter may not expect them.</summary>
    public bool StoresAllOf(JsonObjectContract contract) => StoresAll && contract.ItemConverter is null
        && contract.CreatedType.IsOfApplication && FindConverter(contract.CreatedType) is null;

    /// <summary>True if the 0, false or null of a member can be stored whatever its initial value is. No code can refuse it.</summary>
    public bool StoresDefault(JsonMember member)
    {
        var property = member.Property;
        var isCovered = member.HasSimpleType || (Form >= ExactMark.Newest && !member.Type.IsValueType);
        if (!StoresAll || !isCovered || member is not { IsPlain: true, Property.Converter: null }
            || !member.Declared.DeclaringType!.IsOfApplication || !StoresAllOf(member.Owner)
            || FindConverter(member.Type) is not null)
            return false;
        var required = property.IsRequiredSpecified ? property.Required : member.Owner.ItemRequired;
        if (member.Default is null)
            return required is not (Required.Always or Required.DisallowNull);

        // The settings can give a date another kind, or a format that cannot hold the year 1.
        if (member.Default is DateTime && JsonSerializer.CreateDefault(given).DateTimeZoneHandling != DateTimeZoneHandling.RoundtripKind)
            return false;
        return member.Type.IsPrimitive || member.Default is Enum or decimal or Guid or TimeSpan || ReadsDefault(member);
    }

    /// <summary>True if a stored null is read, also if the member is not declared nullable.</summary>
    public bool StoresNull(JsonMember member) => !member.Type.IsValueType && StoresDefault(member);

    /// <summary>Returns what an empty record is read as.</summary>
    /// <returns>Null if the class refuses that, or if its constructor would get values that nobody has stored.</returns>
    public object? CreateBlank(JsonObjectContract contract)
    {
        var isHidden = contract.DefaultCreatorNonPublic && given.ConstructorHandling == ConstructorHandling.Default;
        if (JsonMember.UsesParameters(contract) || (isHidden && contract.CreatorParameters.Count > 0))
            return null;
        return Try(() => JsonConvert.DeserializeObject("{}", contract.CreatedType, Settings))
            ?? Try(() => contract.DefaultCreator?.Invoke());
    }

    /// <summary>True if a stored value can be given to this member: JSON sets it, or it has a setter and an [Id].</summary>
    public bool CanSet(JsonMember member) => member.HasPrivateSetter
        ? member.Property.Converter is not null || CanCreate(member.Type)
        : member.Property.Writable;

    /// <summary>False for a class without a usable constructor, and for a dictionary such as an immutable one.</summary>
    public bool CanCreate(Type type) => type.IsAbstract || type.IsValueType || Contracts.ResolveContract(type) switch
    {
        var contract when contract.DefaultCreator is not null || FindConverter(type) is not null => true,
        JsonObjectContract contract => contract.CreatorParameters.Count > 0 || contract.OverrideCreator is not null,
        JsonDictionaryContract => !WritesIds,
        _ => true,
    };

    /// <summary>Returns the class that a <c>$type</c> names; null if the settings find none, or do not allow it.</summary>
    public Type? FindType(string name)
    {
        var comma = name.IndexOf(',', name.LastIndexOf(']') + 1);
        var binder = JsonSerializer.CreateDefault(given).SerializationBinder;
        return (Type?)Try(() => comma < 0
            ? binder.BindToType(null, name)
            : binder.BindToType(name[(comma + 1)..].Trim(), name[..comma]));
    }

    /// <summary>True if no record can make an object of the class that a <c>$type</c> names, such as a query.</summary>
    /// <remarks>False for a missing class. Its reading must throw, so that its present name is looked up.</remarks>
    /// <param name="name">The <c>$type</c>.</param>
    /// <param name="items">The <c>$type</c> of each object in a collection; null for an object that has none.</param>
    public bool IsNeverCreated(string name, IEnumerable<string?> items)
    {
        if (name.Split('[')[0].Contains('<', StringComparison.Ordinal))
            return true;
        return (FindType(name) ?? Try(() => Type.GetType(name))) is Type type && Contracts.ResolveContract(type) switch
        {
            JsonArrayContract { CollectionItemType: { } item } when HasUncreatedItem(item) => true,
            JsonDictionaryContract { DictionaryValueType: { } item } when HasUncreatedItem(item) => true,
            JsonArrayContract { DefaultCreator: null } when !type.IsOfApplication =>
                Try(() => JsonConvert.DeserializeObject("[]", type, Settings)) is null,
            _ => !CanCreate(type),
        };

        // JSON may be able to create the subclasses of a class that it cannot create.
        bool HasUncreatedItem(Type declared) =>
            !CanCreate(declared) && (declared.IsSealed || items.Distinct().Any(item => item is null || IsNeverCreated(item, [])));
    }

    /// <summary>Converters can fail at a default, and so can <c>Required</c> and structs such as <c>ImmutableArray</c>.</summary>
    public bool ReadsDefault(JsonMember member)
    {
        var trial = new Trial(member);
        var settings = Settings;
        settings.ContractResolver = trial;
        settings.TypeNameHandling = TypeNameHandling.None;
        var read = Try(() => JsonConvert.DeserializeObject<Trial>(JsonConvert.SerializeObject(trial, settings), settings));
        return read is not null && trial.IsRight;
    }

    private static PropertyInfo? FindReadOnlyFlag(Type type) =>
        Array.Find(type.GetInterfaces(), one => one.Definition == typeof(ICollection<>))?.GetProperty(nameof(ICollection<>.IsReadOnly));

    /// <summary>An object with only a copy of one member, which has the default of its type.</summary>
    private sealed class Trial(JsonMember member) : IContractResolver, IValueProvider
    {
        public bool IsRight { get; private set; }

        public JsonContract ResolveContract(Type type)
        {
            if (type != typeof(Trial))
                return Plain.ResolveContract(type);
            var copy = new JsonProperty
            {
                PropertyName = "Value",
                PropertyType = member.Type,
                ValueProvider = this,
                Readable = true,
                Writable = true,
                Converter = member.Property.Converter ?? member.Owner.ItemConverter,
                Required = member.Property.IsRequiredSpecified ? member.Property.Required : member.Owner.ItemRequired ?? default,
                DefaultValueHandling = DefaultValueHandling.Include,
                NullValueHandling = NullValueHandling.Include,
            };
            return new JsonObjectContract(type) { DefaultCreator = () => this, Properties = { copy } };
        }

        public object? GetValue(object target) => member.Default;

        public void SetValue(object target, object? value) => IsRight = Equals(value, member.Default);
    }
}
