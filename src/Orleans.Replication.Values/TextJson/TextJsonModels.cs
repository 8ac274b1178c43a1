using System.Collections.Concurrent;
using System.Globalization;
using System.Reflection;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.TextJson;

/// <summary>Builds the models of types for System.Text.Json, from its own <see cref="JsonTypeInfo"/>.</summary>
/// <remarks>It runs resolvers of the application, and creates its converters.</remarks>
/// <param name="given">The options of a provider. They are copied, because their first use would forbid further changes.</param>
internal sealed class TextJsonModels(JsonSerializerOptions given) : TypeModels
{
    private const string Namespace = "System.Text.Json.Serialization";

    /// <summary>It grows only with the types of the program.</summary>
    private readonly ConcurrentDictionary<Type, JsonTypeInfo?> _infos = [];

    private readonly int _converters = given.Converters.Count;

    public JsonSerializerOptions Options { get; } = Freeze(new(given));

    public override bool IsCurrent => given.Converters.Count == _converters;

    /// <returns>Null if the serializer refuses the type, as when no source-generated context has it.</returns>
    public JsonTypeInfo? InfoOf(Type type) => _infos.GetOrAdd(type, static (type, options) => Try(() => options.GetTypeInfo(type)), Options);

    public override Conversion ConversionOf(Type type)
    {
        var converter = InfoOf(type)?.Converter.GetType();
        if (converter is not null && !IsBuiltIn(converter))
            return converter.IsOfApplication ? Conversion.Custom : Conversion.Fixed;
        if (Nullable.GetUnderlyingType(type) is { } bare)
            return ConversionOf(bare);
        return type.IsEnum && EnumValues.Of(type).Any(value => FindName(value.Field) is not null) ? Conversion.Names : Conversion.None;
    }

    public override string? StoredNameOf(FieldInfo value) => FindName(value) ?? value.GetCustomAttribute<JsonStringEnumMemberNameAttribute>()?.Name;

    protected override TypeModel Create(Type type)
    {
        var info = InfoOf(type);
        var hasCallbacks = (info?.OnSerializing ?? info?.OnSerialized ?? info?.OnDeserializing ?? info?.OnDeserialized) is not null;
        var subclasses = SubclassesOf(info);
        var discriminator = info?.PolymorphismOptions?.TypeDiscriminatorPropertyName;
        var names = NamesOf(type);
        return info?.Kind switch
        {
            JsonTypeInfoKind.Object when type.IsInterface => new AbstractModel(type) { Subclasses = subclasses, Discriminator = discriminator },
            JsonTypeInfoKind.Object => new ClassModel(type, () => MembersOf(info), isFree: key => key.Name is not (null or ['$', ..])
                && !names.Exists(one => one.Discriminator == key.Name) && !info.Properties.Any(one => one.IsExtensionData))
            {
                HasCallbacks = hasCallbacks,
                IgnoresCase = Options.PropertyNameCaseInsensitive,
                Subclasses = subclasses,
                Discriminator = discriminator,
                StoredNames = [.. names.Select(one => $"{one.Discriminator}={one.Name}").Distinct()],
            },
            JsonTypeInfoKind.Enumerable or JsonTypeInfoKind.Dictionary => new CollectionModel(type, info.ElementType)
            {
                HasCallbacks = hasCallbacks,
                HasTextKeys = info.KeyType is not null,
                Key = info.KeyType,
                Subclasses = subclasses,
            },
            JsonTypeInfoKind.Union => new InlineUnionModel(type, [.. info.UnionCases.Select(one => one.CaseType)], info.TypeClassifier),
            _ when type == typeof(object) => new AbstractModel(type),

            // A source-generated context has the declared interface of a collection, but not the class of its value.
            null when type.ArgumentsOf(typeof(IReadOnlyDictionary<,>)) is [var key, var value] =>
                new CollectionModel(type, value) { HasTextKeys = true, Key = key },
            null when type.AsScalar is null && type.ArgumentsOf(typeof(IEnumerable<>)) is [var item] => new CollectionModel(type, item),
            _ => type.AsScalar is { } scalar ? new ScalarModel(scalar) : new OpaqueModel(type),
        };
    }

    protected override string? CreateObstacle(Type type) => InfoOf(type) switch
    {
        null => $"has the type {type}, which System.Text.Json refuses. {RefusalOf(type)}",
        { Kind: JsonTypeInfoKind.Union, TypeClassifier: null } union
            when union.UnionCases.CountBy(one => TokenOf(one.CaseType)).Any(one => one.Value > 1) =>
            $"is the union {type}, whose cases System.Text.Json cannot tell apart. {TextJsonFormat.UnionRemedy}",
        { Kind: JsonTypeInfoKind.Object, PolymorphismOptions: null } when type.IsAbstract =>
            $"has the abstract type {type}, which System.Text.Json cannot create. {TextJsonFormat.SubclassRemedy(type)}",
        { Kind: JsonTypeInfoKind.Object, CreateObject: null, ConstructorAttributeProvider: null, PolymorphismOptions: null } when type.IsClass =>
            $"has the type {type}, for which System.Text.Json finds no constructor. Mark one [{Namespace}.JsonConstructor].",
        { Kind: JsonTypeInfoKind.Dictionary, KeyType: { } key } when InfoOf(key)?.Kind is not JsonTypeInfoKind.None =>
            $"has keys of the type {key}, which System.Text.Json cannot write as a name. Use texts or numbers as keys, or give that type a "
            + $"[{Namespace}.JsonConverter] with WriteAsPropertyName and ReadAsPropertyName.",
        { Kind: JsonTypeInfoKind.Enumerable or JsonTypeInfoKind.Dictionary } items when !type.IsOfApplication && !type.IsInterface
            && Try(() => JsonSerializer.Deserialize(items.KeyType is null ? "[]" : "{}", items)) is null =>
            $"has the type {type}, which System.Text.Json cannot create. Store an array, a List or a Dictionary.",
        _ => null,
    };

    private static JsonSerializerOptions Freeze(JsonSerializerOptions options)
    {
        options.MakeReadOnly(populateMissingResolver: true);
        return options;
    }

    private static T? Try<T>(Func<T?> get)
        where T : class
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

    private static bool IsBuiltIn(Type type) => type.Assembly == typeof(JsonSerializer).Assembly;

    private static Subclass[] SubclassesOf(JsonTypeInfo? info) =>
    [
        .. from one in info?.PolymorphismOptions?.DerivedTypes ?? []
           where one.TypeDiscriminator is not null || info!.TypeClassifier is not null
           select new Subclass(one.DerivedType, one.TypeDiscriminator is { } name ? Convert.ToString(name, CultureInfo.InvariantCulture) : null),
    ];

    /// <summary>The serializer wraps the converter of a nullable member, so only its attribute shows whose converter it is.</summary>
    private static Conversion ConversionOf(JsonPropertyInfo property, MemberInfo? declared)
    {
        if (property.CustomConverter is not { } converter)
            return Conversion.None;
        var attribute = declared?.GetCustomAttribute<JsonConverterAttribute>();
        var type = attribute?.ConverterType ?? attribute?.GetType() ?? converter.GetType();
        return type.IsOfApplication ? Conversion.Custom
            : type == typeof(JsonStringEnumConverter) || type.Definition == typeof(JsonStringEnumConverter<>) ? Conversion.Names
            : Conversion.Lossless;
    }

    private string RefusalOf(Type type)
    {
        try
        {
            return Options.TryGetTypeInfo(type, out _) ? "" : $"Add [{Namespace}.JsonSerializable] for it to the source-generated context.";
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return error.Message;
        }
    }

    /// <summary>Without a classifier, only the first token of a value selects the case of a union.</summary>
    private JsonTokenType TokenOf(Type @case) => (InfoOf(@case)?.Kind, @case.AsScalar?.Wire) switch
    {
        (JsonTypeInfoKind.Enumerable, _) => JsonTokenType.StartArray,
        (not JsonTypeInfoKind.None, _) => JsonTokenType.StartObject,
        _ when @case == typeof(bool) => JsonTokenType.True,
        (_, WireKind.Signed or WireKind.Unsigned or WireKind.Fraction) when @case != typeof(char) && ConversionOf(@case) == Conversion.None =>
            JsonTokenType.Number,
        _ => JsonTokenType.String,
    };

    /// <summary>Returns the text that is stored for a value of an enum; null if its number is stored.</summary>
    private string? FindName(FieldInfo value)
    {
        if (InfoOf(value.FieldType) is not { } info || !IsBuiltIn(info.Converter.GetType()))
            return null;
        var stored = JsonSerializer.SerializeToElement(value.GetValue(null), info);
        return stored.ValueKind == JsonValueKind.String ? stored.GetString() : null;
    }

    /// <summary>Returns the names that the base classes and the interfaces of a class have for it.</summary>
    private List<(string Discriminator, string Name)> NamesOf(Type type) =>
    [
        .. from parent in type.Levels.Concat(type.GetInterfaces())
           where parent.IsOfApplication
           let info = InfoOf(parent)
           from subclass in SubclassesOf(info)
           where subclass.Type == type && subclass.Name is not null
           select (info!.PolymorphismOptions!.TypeDiscriminatorPropertyName, subclass.Name!),
    ];

    private IEnumerable<MemberModel> MembersOf(JsonTypeInfo owner)
    {
        foreach (var property in owner.Properties.Where(one => one is { IsExtensionData: false } and not { Get: null, Set: null }))
        {
            var declared = property.AttributeProvider as MemberInfo;
            var handling = property.ObjectCreationHandling ?? owner.PreferredPropertyObjectCreationHandling
                ?? Options.PreferredObjectCreationHandling;
            var isFilled = handling == JsonObjectCreationHandling.Populate && !property.PropertyType.IsValueType
                && InfoOf(property.PropertyType)?.Kind is not (null or JsonTypeInfoKind.None);
            var conversion = ConversionOf(property, declared);
            yield return new(declared?.Name ?? property.Name, new(property.Name), property.PropertyType, declared)
            {
                Getter = conversion == Conversion.None ? property.Get : null,
                IsWritten = property.Get is not null,
                IsRead = property.Set is not null || property.AssociatedParameter is not null || isFilled,
                IsConditional = property.ShouldSerialize is not null && declared?.HasConditionalIgnore != true,
                IsRequired = property.IsRequired,
                MayCompute = declared?.MayCompute == true,
                HoldsValue = declared?.MayCompute != true || property.AssociatedParameter is not null,
                ShowsField = isFilled,
                Conversion = conversion,
            };
        }
    }
}
