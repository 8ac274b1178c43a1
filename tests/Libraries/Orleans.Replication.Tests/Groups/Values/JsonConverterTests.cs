using System.Collections.Immutable;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Newtonsoft.Json;
using Newtonsoft.Json.Linq;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Internals;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Tests.Providers.States;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Groups.Values;

/// <summary>The corrections of JSON keep what the application's converters and subclasses need.</summary>
public sealed class JsonConverterTests : IDisposable
{
    private readonly OrdinaryCodeTests.Entries _log = new();
    private readonly OrleansJsonSerializerOptions _options = new();
    private readonly LoggerFactory _loggers;

    public JsonConverterTests() => _loggers = new([_log]);

    private JsonSerializerSettings Settings => _options.JsonSerializerSettings;

    private IGrainStorageSerializer Ours => field ??=
        JsonContracts.AddTo(new JsonGrainStorageSerializer(new(Options.Create(_options))), new(_loggers), new(_loggers));

    public void Dispose()
    {
        _loggers.Dispose();
        _log.Dispose();
    }

    [Fact]
    public void A_member_that_a_converter_makes_from_former_members_is_kept() =>
        AssertRead<Customer>(new("""{"Name":"ann","City":"Oslo"}"""), read => Assert.Equal(new("Oslo"), read.Home));

    [Fact]
    public void A_former_member_reaches_a_member_that_the_record_has_too() => AssertRead<Customer>(
        new("""{"Home":{"City":"Oslo"},"Phones":[],"Phone":"112"}"""), read => Assert.Equal(["112"], read.Phones));

    [Fact]
    public void A_collection_that_is_right_keeps_its_comparer_inside_a_converter()
    {
        Settings.TypeNameHandling = TypeNameHandling.None;
        Settings.Converters.Add(new AsTagged());

        AssertRead<IStep>(
            Ours.Serialize(new TaggedStep("tagged") { Tags = { "a" } }),
            read => Assert.Contains("A", Assert.IsType<TaggedStep>(read).Tags));
    }

    [Fact]
    public void A_collection_that_was_filled_in_place_keeps_its_comparer_beside_a_removed_member()
    {
        Settings.TypeNameHandling = TypeNameHandling.None;
        Settings.Converters.Add(new AsTagged());

        AssertRead<IStep>(
            new("""{"Kind":"tagged","Tags":["a"],"Removed":1}"""),
            read => Assert.Contains("A", Assert.IsType<TaggedStep>(read).Tags));
    }

    [Fact]
    public void The_class_that_a_converter_chooses_is_kept()
    {
        Settings.TypeNameHandling = TypeNameHandling.None;
        var record = Ours.Serialize(Holder<Stage>.Of(new Paid { Sum = 25 }));

        AssertRead<Order>(record, read => Assert.Equal(25, Assert.IsType<Paid>(read.Value).Sum));
    }

    [Fact]
    public void The_class_is_also_kept_if_the_converter_only_accepts_the_declared_type()
    {
        Settings.TypeNameHandling = TypeNameHandling.None;
        Settings.Converters.Add(new StepByKind());

        AssertRead<Plan>(new("""{"Steps":[{"Kind":"last"}]}"""), read => Assert.IsType<LastStep>(Assert.Single(read.Steps)));
    }

    [Fact]
    public void Subclasses_of_a_class_that_JSON_cannot_create_are_read_as_items()
    {
        var list = Ours.Serialize(Holder<ImmutableList<Entry>>.Of([new Debit(5), new Debit(7)]));
        var map = Ours.Serialize(Holder<Dictionary<int, Entry>>.Of(new() { [1] = new Debit(5) }));

        AssertRead<Holder<ImmutableList<Entry>>>(list, read => Assert.Equal([5, 7], read.Value?.Select(one => one.Amount)));
        AssertRead<Holder<Dictionary<int, Entry>>>(map, read => Assert.Equal(5, read.Value?[1].Amount));
        Assert.Empty(_log);
    }

    [Fact]
    public void An_item_that_JSON_cannot_create_does_not_lock_its_state()
    {
        var record = Ours.Serialize(Holder<Entry[]>.Of([new Debit(5), Entry.Of(7)]));

        AssertRead<Holder<Entry[]>>(record, read => Assert.Null(read.Value));
        Assert.Single(_log.Of(LogLevel.Warning, ".Value is not read"));
    }

    [Theory, InlineData(false), InlineData(true)]
    public void A_converter_of_the_settings_can_write_with_a_serializer_that_lacks_it(bool nests)
    {
        Settings.Converters.Add(new AddsSchema(nests));
        var record = Ours.Serialize(Holder<Address>.Of(new("Oslo")));

        Assert.Contains("\"schema\":2", $"{record}", StringComparison.Ordinal);
        AssertRead<Holder<Address>>(record, read => Assert.Equal(new("Oslo"), read.Value));
    }

    [Fact]
    public void The_ids_of_a_nested_serializer_do_not_pair_its_objects_with_outer_ones()
    {
        Settings.Converters.Add(new CountsAnew());
        var diary = new Diary();
        diary.Lines.Add("a");

        var record = Ours.Serialize(new Desk { Drawer = new() { Diary = diary } });

        AssertRead<Desk>(record, read => Assert.Equal(["a"], read.Drawer.Diary.Lines.Items));
    }

    [Fact]
    public void A_converter_can_ask_the_resolver_for_a_stored_name() =>
        Assert.Equal("""{"Grams":1500}""", $"{Ours.Serialize(new Weight(1500))}");

    /// <summary>Reads as a provider does, and as code that only has the serializer of its options.</summary>
    private void AssertRead<T>(BinaryData record, Action<T> check)
    {
        Assert.True(JsonContracts.TryRead(StorageSerializers.FindJson(new(_loggers), Ours), record, out T? read));
        check(read!);
        check(Ours.Deserialize<T>(record)!);
    }

    internal interface IStep
    {
        string Kind { get; }
    }

    [GenerateSerializer]
    internal sealed class Holder<T>
    {
        [Id(0)] public T? Value { get; private set; }

        public static Holder<T> Of(T value) => new() { Value = value };
    }

    [GenerateSerializer]
    internal sealed record Address(string City);

    [GenerateSerializer, JsonConverter(typeof(Upgrade))]
    internal sealed class Customer
    {
        [Id(0)] public string Name { get; private set; } = "";

        [Id(1)] public Address? Home { get; private set; }

        [Id(2)] public string[] Phones { get; private set; } = [];
    }

    [JsonConverter(typeof(StageByKind))]
    internal abstract class Stage
    {
        public abstract string Kind { get; }
    }

    internal sealed class Open : Stage
    {
        public override string Kind => "open";
    }

    internal sealed class Paid : Stage
    {
        public override string Kind => "paid";

        public int Sum { get; set; }
    }

    [GenerateSerializer]
    internal sealed class Order
    {
        [Id(0)] public Stage Value { get; private set; } = new Open();
    }

    internal sealed class FirstStep : IStep
    {
        public string Kind => "first";
    }

    internal sealed class LastStep : IStep
    {
        public string Kind => "last";
    }

    [GenerateSerializer]
    internal sealed class TaggedStep(string kind) : IStep
    {
        [Id(0)] public string Kind { get; } = kind;

        [Id(1)] public HashSet<string> Tags { get; private set; } = new(StringComparer.OrdinalIgnoreCase);
    }

    [GenerateSerializer]
    internal sealed class Plan
    {
        [Id(0)] public IStep[] Steps { get; private set; } = [new FirstStep()];
    }

    internal class Entry
    {
        protected Entry(int amount) => Amount = amount;

        public int Amount { get; }

        public static Entry Of(int amount) => new(amount);
    }

    internal sealed class Debit(int amount) : Entry(amount);

    [JsonConverter(typeof(OnlyGrams))]
    internal sealed record Weight(int Grams);

    private abstract class Reader<T> : JsonConverter
    {
        public override bool CanWrite => false;

        public override bool CanConvert(Type objectType) => objectType == typeof(T);

        public override object ReadJson(JsonReader reader, Type objectType, object? existingValue, JsonSerializer serializer)
        {
            var stored = JObject.Load(reader);
            var value = Create(stored);
            serializer.Populate(stored.CreateReader(), value);
            return value;
        }

        public override void WriteJson(JsonWriter writer, object? value, JsonSerializer serializer) =>
            throw new NotSupportedException();

        protected abstract object Create(JObject stored);
    }

    private sealed class Upgrade : Reader<Customer>
    {
        protected override object Create(JObject stored)
        {
            stored["Home"] ??= new JObject { ["City"] = stored["City"] };
            if (stored["Phone"] is { } phone)
                stored["Phones"] = new JArray(phone);
            return new Customer();
        }
    }

    private sealed class StageByKind : Reader<Stage>
    {
        protected override object Create(JObject stored) => (string?)stored["Kind"] == "paid" ? new Paid() : new Open();
    }

    private sealed class StepByKind : Reader<IStep>
    {
        protected override object Create(JObject stored) => (string?)stored["Kind"] == "last" ? new LastStep() : new FirstStep();
    }

    private sealed class AsTagged : Reader<IStep>
    {
        public override object ReadJson(JsonReader reader, Type objectType, object? existingValue, JsonSerializer serializer) =>
            serializer.Deserialize<TaggedStep>(reader)!;

        protected override object Create(JObject stored) => throw new NotSupportedException();
    }

    private abstract class Writer<T> : JsonConverter<T>
    {
        public override bool CanRead => false;

        public override T ReadJson(
            JsonReader reader, Type objectType, T? existingValue, bool hasExistingValue, JsonSerializer serializer) =>
            throw new NotSupportedException();
    }

    internal sealed class Desk
    {
        public Drawer Drawer { get; set; }
    }

    internal struct Drawer
    {
        public Diary Diary { get; set; }
    }

    [GenerateSerializer]
    internal sealed class Diary
    {
        [Id(0)] public RecentLines Lines { get; private set; } = new(10);
    }

    [GenerateSerializer]
    internal sealed class RecentLines(int capacity)
    {
        [Id(0)] private readonly List<string> _items = [];

        [Id(1)] public int Capacity { get; } = capacity;

        public IReadOnlyList<string> Items => _items;

        public void Add(string item) => _items.Add(item);
    }

    /// <summary>Uses a serializer of its own, whose ids start at 1 again.</summary>
    private sealed class CountsAnew : JsonConverter<Diary>
    {
        public override void WriteJson(JsonWriter writer, Diary? value, JsonSerializer serializer) =>
            Like(serializer).Serialize(writer, value);

        public override Diary? ReadJson(
            JsonReader reader, Type objectType, Diary? existingValue, bool hasExistingValue, JsonSerializer serializer) =>
            Like(serializer).Deserialize<Diary>(reader);

        private static JsonSerializer Like(JsonSerializer outer) =>
            new() { ContractResolver = outer.ContractResolver, PreserveReferencesHandling = outer.PreserveReferencesHandling };
    }

    private sealed class AddsSchema(bool nests) : Writer<Address>
    {
        private bool _isWriting;

        public override void WriteJson(JsonWriter writer, Address? value, JsonSerializer serializer)
        {
            // An endless recursion would end the process.
            Assert.False(_isWriting, "The converter was called again for the same object.");
            _isWriting = true;
            var inner = nests ? new JsonSerializer { ContractResolver = serializer.ContractResolver } : serializer;
            inner.Converters.Remove(this);
            var members = JObject.FromObject(value!, inner);
            inner.Converters.Add(this);
            _isWriting = false;
            members["schema"] = 2;
            members.WriteTo(writer);
        }
    }

    private sealed class OnlyGrams : Writer<Weight>
    {
        public override void WriteJson(JsonWriter writer, Weight? value, JsonSerializer serializer)
        {
            var names = (DefaultContractResolver)serializer.ContractResolver;
            writer.WriteStartObject();
            writer.WritePropertyName(names.GetResolvedPropertyName(nameof(Weight.Grams)));
            writer.WriteValue(value!.Grams);
            writer.WriteEndObject();
        }
    }
}
