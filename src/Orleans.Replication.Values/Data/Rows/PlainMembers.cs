using System.ComponentModel;
using System.Globalization;
using System.Reflection;
using Newtonsoft.Json;
using Newtonsoft.Json.Converters;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Contracts;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.TextJson;
using JsonSerializerOptions = System.Text.Json.JsonSerializerOptions;

namespace Orleans.Replication.Data;

/// <summary>
/// Finds the members of a class that one serializer stores. A member has its name in C#, so a row is the same with each serializer.
/// A getter that computes its value is left out. Not thread-safe.
/// </summary>
internal sealed class PlainMembers
{
    private readonly bool _isBinary;
    private readonly KnownClasses _classes;

    /// <summary>The models of System.Text.Json if the provider has it, and otherwise those of Newtonsoft.Json.</summary>
    private readonly TypeModels _json;

    /// <summary>Runs the application's converters; null unless the provider has Orleans' JSON serializer.</summary>
    private readonly JsonSerializer? _converting;

    /// <param name="isBinary">True for Orleans' binary serializer.</param>
    /// <param name="json">The settings of Orleans' JSON serializer; null for any other one.</param>
    /// <param name="textJson">The options of Orleans' serializer for System.Text.Json; null for any other one.</param>
    public PlainMembers(bool isBinary, JsonSerializerSettings? json, KnownClasses classes, JsonSerializerOptions? textJson = null)
    {
        _isBinary = isBinary;
        _classes = classes;
        _json = textJson is not null
            ? new TextJsonModels(textJson)
            : new JsonModels(json ?? new(), json is null ? null : JsonContracts.FindOwn(json), new MarkedContracts());
        _converting = json is null ? null : CreateSerializer(json, ((JsonModels)_json).WholeResolver);
    }

    public static PlainMember[] OfTuple(Type type) => Name(
        type.GetMembers(BindingFlags.Instance | BindingFlags.Public).Where(member => member is FieldInfo or PropertyInfo), items: null);

    public bool HasSubclasses(Type type) => !type.IsSealed && (_isBinary ? _classes.SubclassesOf(type).Any()
        : _json.Of(type).Subclasses is { } declared ? declared.Length > 0
        : _classes.JsonSubclassesOf(type).Any());

    public bool StoresMembersOfCollection(Type type) => _isBinary && BinaryModels.ClassOf(type) is { Members: [_, ..] };

    /// <summary>Returns the form in which a converter or the serializer stores a type in place of its members; null if there is none.</summary>
    public PlainShape? FindOwnForm(Type type)
    {
        if (type.IsAbstract || type == typeof(object) || (_isBinary && BinaryModels.ClassOf(type) is not null))
            return null;
        if (_json is TextJsonModels { Options: var options })
        {
            var isConverted = _json.ConversionOf(type) != Conversion.None || _json.Of(type) is OpaqueModel;
            return isConverted ? new JsonShape(value => System.Text.Json.JsonSerializer.Serialize(value, type, options)) : null;
        }

        var models = (JsonModels)_json;
        if (_converting is not null && models.ConverterOf(type) is { CanWrite: true } converter && converter.GetType().IsOfApplication)
            return new JsonShape(Convert);
        if (!models.HasOwnForm(type, out var isText) || type.IsAssignableTo(typeof(System.Collections.IEnumerable)))
            return null;
        return isText ? new WrapperShape(typeof(string), TypeDescriptor.GetConverter(type).ConvertToInvariantString)
            : _converting is null ? null
            : new JsonShape(Convert);
    }

    /// <param name="items">The items of a collection that also has members.</param>
    public ObjectShape Describe(Type type, PlainMember? items = null)
    {
        if (type.IsInterface || type == typeof(object))
            return new([], IsOpaque: true);
        if (_isBinary && BinaryModels.ClassOf(type) is { Members: [_, ..] all })
            return new(Name(all.Select(one => one.Declared!).Where(member => !IsNotSerialized(member)), items), IsOpaque: false);

        // The ids of a generated serializer can also follow from the public properties.
        var isKnown = type.IsOfApplication && (!_isBinary || BinaryModels.ClassOf(type) is not null);
        if (_json.Of(type) is not ClassModel model)
            return new(Name(FieldsOf(type), items), IsOpaque: true);
        var visible = model.Members.Where(IsStored).Select(member => member.Declared!).Union(OthersIn(type)).ToList();

        // A converter of the member that holds the value may store its fields.
        var isHidden = visible.Count == 0 && (!isKnown || !(_isBinary || model.Members.Any(one => one.Declared is { } own && IsIgnored(own))));
        return new(Name(isHidden ? FieldsOf(type) : visible, items), IsOpaque: !isKnown || isHidden);
    }

    private static JsonSerializer CreateSerializer(JsonSerializerSettings settings, IContractResolver contracts)
    {
        var serializer = JsonSerializer.CreateDefault(settings);
        serializer.ContractResolver = contracts;
        serializer.TypeNameHandling = TypeNameHandling.None;
        serializer.PreserveReferencesHandling = PreserveReferencesHandling.None;
        serializer.ReferenceLoopHandling = ReferenceLoopHandling.Error;
        serializer.DefaultValueHandling = DefaultValueHandling.Include;
        serializer.NullValueHandling = NullValueHandling.Include;
        serializer.Converters.Add(new StringEnumConverter());
        serializer.Error += (_, error) => error.ErrorContext.Handled |= IsForbiddenNull(error.ErrorContext, contracts);
        return serializer;
    }

    /// <summary>A member with <see cref="Required.DisallowNull"/> may hold null, but must then be left out of the JSON.</summary>
    private static bool IsForbiddenNull(ErrorContext error, IContractResolver contracts) =>
        error is { OriginalObject: { } owner, Member: string name, Error: JsonSerializationException { InnerException: null } }
        && contracts.ResolveContract(owner.GetType()) is JsonObjectContract contract
        && contract.Properties.GetClosestMatchProperty(name) is { ValueProvider: { } provider }
        && provider.GetValue(owner) is null;

    private static bool IsStored(MemberModel member) =>
        member is { IsWritten: true, Declared: { } declared } && (member.HoldsValue || member.ShowsField) && !IsIgnored(declared);

    /// <summary>A member that is hidden from the web is no column, although Newtonsoft.Json stores it.</summary>
    private static bool IsIgnored(MemberInfo member) =>
        member.GetCustomAttribute<System.Text.Json.Serialization.JsonIgnoreAttribute>()
            is { Condition: System.Text.Json.Serialization.JsonIgnoreCondition.Always }
        && !member.IsDefined(typeof(IdAttribute));

    private static bool IsNotSerialized(MemberInfo member) => member.IsDefined(typeof(NonSerializedAttribute));

    /// <summary>Returns the stored members that a contract does not list.</summary>
    private static IEnumerable<MemberInfo> OthersIn(Type type) =>
        from level in type.Levels
        from member in level.GetMembers(ReflectionExtensions.Own)
        where member is FieldInfo or PropertyInfo { CanRead: true }
        where member.IsDefined(typeof(JsonExtensionDataAttribute))
            || member.IsDefined(typeof(System.Text.Json.Serialization.JsonExtensionDataAttribute))
            || member.IsDefined(typeof(System.Text.Json.Serialization.JsonIncludeAttribute))
        select member;

    private static IEnumerable<MemberInfo> FieldsOf(Type type) =>
        type.Levels.SelectMany(level => level.OwnMembers).Where(member => member is FieldInfo && !IsNotSerialized(member));

    private static PlainMember[] Name(IEnumerable<MemberInfo> members, PlainMember? items)
    {
        var taken = new HashSet<string>(RowFormat.OwnNames, StringComparer.OrdinalIgnoreCase);
        List<PlainMember> named = [];

        // The members of a base class come first. So they have the same names in each subclass.
        foreach (var member in members.OrderBy(member => member.DeclaringType!.Levels.Count()))
        {
            var type = member.ValueType;
            if (!type.IsByRefLike && !type.IsPointer && !type.IsAssignableTo(typeof(Delegate)))
                named.Add(new(Claim(NameOf(member)), type, member.Getter));
        }

        if (items is not null)
            named.Add(new(Claim(items.Name), items.Type, items.ValueIn));
        return [.. named];

        string Claim(string wanted)
        {
            var name = wanted;
            for (var number = 2; !taken.Add(name); number++)
                name = string.Create(CultureInfo.InvariantCulture, $"{wanted}_{number}");
            return name;
        }
    }

    /// <summary>A private field, such as <c>_total</c>, gets the name of the property that shows it.</summary>
    private static string NameOf(MemberInfo member)
    {
        if (member is not FieldInfo { IsPublic: false })
            return member.Name;
        var property = MemberNames.PropertiesFor(member).FirstOrDefault();
        return property?.Name ?? (MemberNames.Plain(member.Name).Split('>')[0] is [_, ..] plain ? plain : member.Name);
    }

    private string Convert(object value)
    {
        using var text = new StringWriter(CultureInfo.InvariantCulture);
        using (var writer = new ObjectJson.ShallowWriter(text, JsonView.Public))
            _converting!.Serialize(writer, value);
        return text.ToString();
    }
}
