using System.Text;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Newtonsoft.Json;
using Newtonsoft.Json.Converters;
using Newtonsoft.Json.Linq;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.Values;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Providers.Storage;

/// <summary>Orleans' JSON serializer follows <see cref="JsonConvert.DefaultSettings"/>, but not with streams.</summary>
[Collection(nameof(JsonDefaultsTests))]
[CollectionDefinition(nameof(JsonDefaultsTests), DisableParallelization = true)] // Changes the whole process.
public sealed class JsonDefaultsTests : IDisposable
{
    // As in a provider whose application sets the defaults late.
    private readonly JsonGrainStorageSerializer _json = (JsonGrainStorageSerializer)JsonContracts.AddTo(
        Stock, new(NullLoggerFactory.Instance), new(NullLoggerFactory.Instance));

    public JsonDefaultsTests() => JsonConvert.DefaultSettings = () => new()
    {
        ContractResolver = new DefaultContractResolver { NamingStrategy = new SnakeCaseNamingStrategy() },
    };

    private static JsonGrainStorageSerializer Stock => new(new(Options.Create(new OrleansJsonSerializerOptions())));

    public void Dispose() => JsonConvert.DefaultSettings = null;

    [Fact]
    public async Task States_of_any_size_are_written_as_by_other_providers_and_read_back()
    {
        foreach (var length in (int[])[10, 100_000, 100_000, 10])
        {
            var note = new Note { FullText = new string('x', length) };
            var record = await GrainRecord.EncodeAsync(new(_json, usesStreams: true), note, default, TestContext.Current.CancellationToken);
            var stored = GrainRecord.Decode(record).State;
            Assert.Equal(note, await ReadAsync(stored));
            Assert.Equal(note, Stock.Deserialize<Note>(new BinaryData(stored)));
        }
    }

    [Theory, InlineData(10), InlineData(100_000)]
    public async Task A_state_that_was_stored_without_the_defaults_is_read(int length)
    {
        var note = new Note { FullText = new string('x', length) };
        using var stream = new MemoryStream();
        await Stock.SerializeAsync(note, stream, TestContext.Current.CancellationToken);
        Assert.Equal(note, await ReadAsync(stream.ToArray()));
    }

    [Theory, InlineData(true), InlineData(false)]
    public async Task A_state_with_a_byte_order_mark_is_read(bool hasDefaults)
    {
        if (!hasDefaults)
            JsonConvert.DefaultSettings = null;
        var note = new Note { FullText = "x" };
        byte[] stored = [.. Encoding.UTF8.Preamble, .. Stock.Serialize(note).ToArray()];
        Assert.Equal(note, await ReadAsync(stored));
    }

    [Theory, InlineData("FullText"), InlineData("full_text")]
    public async Task A_removed_member_does_not_hide_the_others(string name)
    {
        var stored = Encoding.UTF8.GetBytes($$"""{"removed":1,"{{name}}":"x"}""");
        Assert.Equal(new Note { FullText = "x" }, await ReadAsync(stored));
    }

    [Fact]
    public Task An_unreadable_state_does_not_become_an_empty_one() =>
        Assert.ThrowsAnyAsync<JsonException>(() => ReadAsync("""{"full_text":[1]}"""u8.ToArray()).AsTask());

    [Fact]
    public async Task A_state_that_fits_the_defaults_is_read_once_and_without_its_getters()
    {
        JsonConvert.DefaultSettings = () => new() { Converters = { new StringEnumConverter() } };
        var stored = _json.Serialize(new Basket { AppleCount = 3, Price = 5, Day = DayOfWeek.Friday });
        (Basket.Created, Basket.Totals) = (0, 0);
        var basket = await ReadAsync<Basket>(stored);
        Assert.Equal((3, DayOfWeek.Friday, 1, 0), (basket!.AppleCount, basket.Day, Basket.Created, Basket.Totals));
    }

    [Theory]
    [InlineData("""{"apple_count":3,"total":15}""")]
    [InlineData("""{"apple_count":3,"total":15,"removed":1}""")]
    [InlineData("""{"AppleCount":3,"Total":15}""")]
    [InlineData("""{"AppleCount":3,"Total":15,"Removed":1}""")]
    public async Task A_getter_neither_fails_nor_changes_a_read(string stored)
    {
        var basket = await ReadAsync<Basket>(Encoding.UTF8.GetBytes(stored));
        Assert.Equal((3, false), (basket!.AppleCount, basket.WasAsked));
    }

    [Theory, InlineData(""), InlineData(",\"Removed\":1")]
    public async Task A_converter_that_only_reads_does_not_fail_a_read(string more)
    {
        JsonConvert.DefaultSettings = () => new() { Converters = { new ShortNotes(canWrite: false) } };
        var basket = await ReadAsync<Basket>(Encoding.UTF8.GetBytes($$"""{"AppleCount":3,"Note":{"t":"x"}{{more}}}"""));
        Assert.Equal((3, "x"), (basket!.AppleCount, basket.Note!.FullText));
    }

    [Theory, InlineData("t"), InlineData("FullText")]
    public async Task A_state_is_read_with_or_without_a_converter_as_it_was_stored(string name)
    {
        JsonConvert.DefaultSettings = () => new() { Converters = { new ShortNotes(canWrite: true) } };
        var basket = await ReadAsync<Basket>(Encoding.UTF8.GetBytes($$"""{"Note":{"{{name}}":"x"},"Total":15}"""));
        Assert.Equal("x", basket!.Note!.FullText);
    }

    [Fact]
    public async Task A_state_that_the_defaults_refuse_is_read_without_them_whatever_its_getters_do()
    {
        JsonConvert.DefaultSettings = () => new() { Converters = { new StringEnumConverter { AllowIntegerValues = false } } };
        var basket = await ReadAsync<Basket>("""{"Day":5,"Total":15}"""u8.ToArray());
        Assert.Equal(DayOfWeek.Friday, basket!.Day);
    }

    [Fact]
    public async Task A_class_that_ignores_unknown_names_is_read_as_it_was_stored() =>
        Assert.Equal("x", (await ReadAsync<LenientNote>("""{"FullText":"x"}"""u8.ToArray()))!.FullText);

    [Fact]
    public async Task A_number_keeps_its_digits() =>
        Assert.Equal(0.1234567890123456789012m, await ReadAsync<decimal>("0.1234567890123456789012"u8.ToArray()));

    private ValueTask<Note?> ReadAsync(ReadOnlyMemory<byte> stored) => ReadAsync<Note>(stored);

    private ValueTask<T?> ReadAsync<T>(ReadOnlyMemory<byte> stored) =>
        new ProviderValues(_json, usesStreams: true).ReadAsync<T>(stored, default, TestContext.Current.CancellationToken);

    /// <summary>Its grain sets the price after the read.</summary>
    private sealed class Basket
    {
        public Basket() => Created++;

        public static int Created { get; set; }

        public static int Totals { get; set; }

        public int AppleCount { get; set; }

        public DayOfWeek Day { get; set; }

        public Note? Note { get; set; }

        [JsonIgnore]
        public int? Price { get; set; }

        [JsonIgnore]
        public bool WasAsked { get; private set; }

        public int Total
        {
            get
            {
                (WasAsked, Totals) = (true, Totals + 1);
                return AppleCount * Price!.Value;
            }
        }
    }

    [JsonObject(MissingMemberHandling = MissingMemberHandling.Ignore)]
    private sealed class LenientNote
    {
        public string FullText { get; set; } = "";
    }

    private sealed class ShortNotes(bool canWrite) : JsonConverter<Note>
    {
        public override Note ReadJson(
            JsonReader reader, Type type, Note? existing, bool hasExisting, JsonSerializer serializer) =>
            new() { FullText = (string?)JObject.Load(reader)["t"] ?? "" };

        public override void WriteJson(JsonWriter writer, Note? value, JsonSerializer serializer) =>
            (canWrite ? new JObject { ["t"] = value!.FullText } : throw new NotSupportedException()).WriteTo(writer);
    }

    private sealed record Note
    {
        public string FullText { get; set; } = "";
    }
}
