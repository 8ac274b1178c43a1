using System.Globalization;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Json;

namespace Orleans.Replication.Data;

/// <summary>Which members the JSON of a binary value has.</summary>
internal enum JsonView
{
    /// <summary>The public members. Each one that is stored can be set, with or without a setter.</summary>
    Public,

    /// <summary>The stored members, also private ones. For objects that the public view cannot give back.</summary>
    Stored,

    /// <summary>The public members, as silos of cluster version 3 read them.</summary>
    Former,
}

/// <summary>Converts the objects of a provider with a binary format to JSON and back.</summary>
/// <param name="orleans">Orleans' settings, which know grain references and ids.</param>
internal sealed class ObjectJson(JsonSerializerSettings orleans)
{
    /// <summary>Resolvers keep the contracts that they have built, so they outlive a request.</summary>
    private static readonly ConditionalWeakTable<JsonSerializerSettings, JsonSerializerSettings[]> Known = [];

    private readonly JsonSerializerSettings[] _views =
        Known.GetValue(orleans, static given => [.. Enum.GetValues<JsonView>().Select(view => SettingsOf(given, view))]);

    public byte[] Write<T>(T value, JsonView view)
    {
        using var text = new StringWriter();

        // A new serializer for each value, so that its $id numbers start at 1.
        using (var writer = new ShallowWriter(text, view))
            JsonSerializer.Create(_views[(int)view]).Serialize(writer, value, typeof(T));
        return Encoding.UTF8.GetBytes(text.ToString());
    }

    public T? Read<T>(ReadOnlySpan<byte> json, JsonView view)
    {
        using var reader = new JsonTextReader(new StringReader(Encoding.UTF8.GetString(json)));
        return JsonSerializer.Create(_views[(int)view]).Deserialize<T>(reader);
    }

    /// <summary>Reads a value in the first view that fits. Throws what the application's constructors and setters throw.</summary>
    public (T? Value, JsonView View) Read<T>(ReadOnlySpan<byte> json)
    {
        try
        {
            return (Read<T>(json, JsonView.Public), JsonView.Public);
        }
        catch (Exception first) when (first is not OutOfMemoryException)
        {
            try
            {
                return (Read<T>(json, JsonView.Stored), JsonView.Stored);
            }
            catch (JsonException second) when (second.Message != first.Message)
            {
                throw new JsonSerializationException($"{first.Message} With only its stored members: {second.Message}", first);
            }
        }
    }

    /// <summary>The changes keep each member, and refuse unknown ones.</summary>
    private static JsonSerializerSettings SettingsOf(JsonSerializerSettings given, JsonView view) => new(given)
    {
        Formatting = Formatting.None,
        TypeNameHandling = TypeNameHandling.Auto,
        DefaultValueHandling = DefaultValueHandling.Include,
        NullValueHandling = NullValueHandling.Include,
        MissingMemberHandling = MissingMemberHandling.Error,
        DateParseHandling = DateParseHandling.None,
        ContractResolver = view switch
        {
            JsonView.Public => JsonContracts.OwnOf(given) ?? new Contracts(view),
            JsonView.Stored => new Contracts(view),
            _ => JsonContracts.OwnOf(given),
        },
    };

    private sealed class Contracts(JsonView view) : DefaultContractResolver
    {
        protected override List<MemberInfo> GetSerializableMembers(Type objectType) =>
            view == JsonView.Stored && BinaryModels.ClassOf(objectType) is { Members: [_, ..] stored }
                ? [.. stored.Select(one => one.Declared!)]
                : base.GetSerializableMembers(objectType);

        protected override JsonObjectContract CreateObjectContract(Type objectType)
        {
            var contract = base.CreateObjectContract(objectType);
            if (view == JsonView.Stored && !objectType.IsAbstract && BinaryModels.ClassOf(objectType) is { Members: [_, ..] })
                contract.DefaultCreator ??= () => RuntimeHelpers.GetUninitializedObject(objectType);

            // An import may bring the record of a provider with JSON.
            ExactMark.Skip(contract);
            return contract;
        }

        /// <summary>By default, an immutable dictionary is written with an <c>$id</c>, with which it cannot be read.</summary>
        protected override JsonDictionaryContract CreateDictionaryContract(Type objectType)
        {
            var contract = base.CreateDictionaryContract(objectType);
            if (contract.DefaultCreator is null)
                contract.IsReference = false;
            if (view == JsonView.Stored)
                contract.Converter ??= KeyPairsConverter.For(contract.DictionaryKeyType, contract.DictionaryValueType);
            return contract;
        }

        protected override JsonProperty CreateProperty(MemberInfo member, MemberSerialization memberSerialization)
        {
            var property = base.CreateProperty(member, memberSerialization);
            var stored = BinaryModels.ClassOf(member.DeclaringType!)?.Members.Select(one => one.Declared!)
                .FirstOrDefault(member.HasSameMetadataDefinitionAs);
            if (member.DeclaringType!.UnionValue is { OwnField: { } @case } value && value.Name == member.Name)
            {
                property.Writable = true;
                property.ValueProvider = new UnionSetter(property.ValueProvider!, @case);
            }

            var target = stored is PropertyInfo { SetMethod: null } ? stored.OwnField : stored;
            if (target is null)
                return property;

            // By default, the items are added to those of an initializer, and an object that it shares is changed.
            (property.Readable, property.Writable, property.ObjectCreationHandling) = (true, true, ObjectCreationHandling.Replace);
            if (target is FieldInfo { IsInitOnly: true })
                property.ValueProvider = new ReflectionValueProvider(target);
            if (property.PropertyType is { IsGenericType: true, IsValueType: false })
                property.ValueProvider = new ComparerKeeper(property.ValueProvider!);
            return property;
        }
    }

    /// <summary>JSON has no comparers, so a dictionary or a set gets that of the member's initializer.</summary>
    private sealed class ComparerKeeper(IValueProvider member) : IValueProvider
    {
        public object? GetValue(object target) => member.GetValue(target);

        public void SetValue(object target, object? value)
        {
            if (value?.GetType().GetProperty("Comparer") is { } own && GetValue(target) is { } initial
                && initial.GetType() is var type && type.GetProperty("Comparer")?.GetValue(initial) is { } comparer
                && !comparer.Equals(own.GetValue(value)) && type.Namespace?.StartsWith("System.", StringComparison.Ordinal) == true)
                value = Activator.CreateInstance(type, value, comparer);
            member.SetValue(target, value);
        }
    }

    /// <summary>Stops at a property that returns a new object of its own type, before the stack overflows.</summary>
    internal sealed class ShallowWriter(TextWriter text, JsonView view) : JsonTextWriter(text)
    {
        private const int MaxDepth = 128;

        /// <summary>By default, 500 becomes 500.0, which a decimal keeps and prints.</summary>
        public override void WriteValue(decimal value) =>
            WriteRawValue(view == JsonView.Former ? JsonConvert.ToString(value) : value.ToString(CultureInfo.InvariantCulture));

        public override void WriteStartObject()
        {
            ArgumentOutOfRangeException.ThrowIfGreaterThan(Top, MaxDepth);
            base.WriteStartObject();
        }

        public override void WriteStartArray()
        {
            ArgumentOutOfRangeException.ThrowIfGreaterThan(Top, MaxDepth);
            base.WriteStartArray();
        }
    }
}
