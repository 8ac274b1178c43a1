using System.Buffers;
using System.Text;
using System.Text.Json;
using Orleans.Replication.Data;
using Orleans.Replication.Network.Rpc;
using Orleans.Runtime;
using Newton = Newtonsoft.Json;

namespace Orleans.Replication.Cli.Tests.Sql;

/// <summary>The plain JSON of a state, where it is not made for typed columns.</summary>
public sealed class PlainRowTests
{
    private static readonly GrainId Grain = GrainId.Create("any", "1");

    [Theory]
    [InlineData("Money", "12345678901234567.891")]
    [InlineData("Utc", "\"2026-01-02T03:04:05.1234567Z\"")]
    [InlineData("Unspecified", "\"2026-07-01T12:00:00\"")]
    [InlineData("Offset", "\"2026-01-02T00:30:00+02:00\"")]
    [InlineData("Span", "\"-1.02:03:04.5000000\"")]
    [InlineData("Bytes", "\"AGH/\"")]
    [InlineData("Huge", "10000000000000000000000000000000000000001")]
    [InlineData("Prices", """{"1":0.10,"-2":7.125}""")]
    [InlineData("Shape", """{"_type":"Circle","Color":null,"Radius":12345678901234567.891}""")]
    public void Numbers_and_times_stay_exact(string member, string json) =>
        Assert.Equal(json, JsonElement.Parse(Write(Everything.Create())).GetProperty(member).GetRawText());

    [Fact]
    public void A_shared_object_is_written_at_each_place()
    {
        var shared = new Agent("a");

        Assert.Equal("""[{"Email":"a"},{"Email":"a"}]""", Write<List<Agent>>([shared, shared]));
    }

    [Fact]
    public void A_converter_may_write_an_object_that_forbids_null_in_its_json()
    {
        var members = new PlainMembers(isBinary: false, new(), new(new(), []));
        var rows = new StateRows("state", typeof(List<Wrapped>), new(members), new(null));
        List<Wrapped> state = [new(new(null, "a")), new(new("b", null))];

        Assert.Equal("""[{"Other":"a"},{"Note":"b","Other":null}]""", Write(writer => rows.WriteState(writer, Grain, state)));
    }

    [Fact]
    public void A_chain_that_is_too_long_is_an_error_and_no_overflow_of_the_stack()
    {
        var chain = Enumerable.Range(0, 100_000).Aggregate(new Node(), (next, _) => new() { Next = next });

        Assert.Contains("grain any/1", Assert.Throws<RpcException>(() => Write(chain)).Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(typeof(AgentGrain), "2A", "42")]
    [InlineData(typeof(TicketGrain), "2A", "\"2A\"")]
    [InlineData(typeof(OddGrain), "2A+x", """{"Id":42,"Extension":"x"}""")]
    public void A_key_has_the_type_that_its_class_takes(Type grainClass, string key, string json) =>
        Assert.Equal(json, Write(writer => Open(typeof(int), grainClass).WriteKey(writer, GrainId.Create("any", key))));

    [Fact]
    public void A_key_that_its_class_cannot_have_is_an_error() => Assert.Throws<RpcException>(
        () => Write(writer => Open(typeof(int), typeof(AgentGrain)).WriteKey(writer, GrainId.Create("agent", "x"))));

    private static StateRows Open(Type state, Type? grainClass = null) =>
        new("state", state, new(new(isBinary: true, json: null, new(new(), []))), new(grainClass));

    private static string Write<T>(T state) => Write(writer => Open(typeof(T)).WriteState(writer, Grain, state));

    private static string Write(Action<Utf8JsonWriter> write)
    {
        var bytes = new ArrayBufferWriter<byte>();
        using (var writer = new Utf8JsonWriter(bytes, RowFormat.WriterOptions))
            write(writer);
        return Encoding.UTF8.GetString(bytes.WrittenSpan);
    }

    private sealed record Strict([property: Newton.JsonProperty(Required = Newton.Required.DisallowNull)] string? Note, string? Other);

    [Newton.JsonConverter(typeof(Unwrapper))]
    private sealed record Wrapped(Strict Inner);

    private sealed class Unwrapper : Newton.JsonConverter<Wrapped>
    {
        public override void WriteJson(Newton.JsonWriter writer, Wrapped? value, Newton.JsonSerializer serializer) =>
            serializer.Serialize(writer, value?.Inner);

        public override Wrapped ReadJson(
            Newton.JsonReader reader, Type objectType, Wrapped? existingValue, bool hasExistingValue, Newton.JsonSerializer serializer) =>
            new(serializer.Deserialize<Strict>(reader)!);
    }
}
