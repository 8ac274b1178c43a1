using System.Buffers;
using System.ComponentModel;
using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using Orleans.Replication.Data;
using Orleans.Runtime;
using Newton = Newtonsoft.Json;

namespace Orleans.Replication.Cli.Tests.Sql;

/// <summary>A row shows each stored value, also one of a library that has no stored member. A value with content is never <c>{}</c>.</summary>
public sealed class StoredFormTests
{
    private const string Binary = "binary", Json = "json", TextJson = "text-json";

    public static TheoryData<string> Formats => [Binary, Json, TextJson];

    [Theory, MemberData(nameof(Formats))]
    public void A_type_with_a_converter_is_its_text(string format)
    {
        Assert.Equal("""["day 1","day 2",null]""", Write<Day?[]>(format, [new(1), new(2), null]));
        Assert.Equal("""[{"Key":"day 1","Value":5}]""", Write(format, new Dictionary<Day, int> { [new(1)] = 5 }));
    }

    [Theory, MemberData(nameof(Formats))]
    public void A_union_is_its_case(string format) => Assert.Equal(
        """[{"_type":"Coins","Gold":5},{"_type":"Blank"},7,"text",null]""",
        Write<Prize[]>(format, [new Coins(5), new Blank(), 7, "text", default]));

    /// <summary>A surrogate, or the converter of the member that holds it, stores such a value.</summary>
    [Theory, MemberData(nameof(Formats))]
    public void A_value_without_stored_members_shows_its_fields(string format) =>
        Assert.Equal("""[{"ticks":5}]""", Write<Moment[]>(format, [new(5)]));

    [Fact]
    public void A_member_that_is_hidden_from_the_web_is_not_shown_by_its_field() =>
        Assert.Equal("[{}]", Write<Login[]>(Json, [new() { Hash = "secret" }]));

    private static string Write<T>(string format, T state)
    {
        var members = new PlainMembers(format == Binary, format == Json ? new() : null, new(new(), []), format == TextJson ? new() : null);
        var bytes = new ArrayBufferWriter<byte>();
        using (var writer = new Utf8JsonWriter(bytes, RowFormat.WriterOptions))
            new StateRows("state", typeof(T), new(members), new(null)).WriteState(writer, GrainId.Create("any", "1"), state);
        return Encoding.UTF8.GetString(bytes.WrittenSpan);
    }

    /// <summary>Stands for a date of NodaTime.</summary>
    [TypeConverter(typeof(DayText)), JsonConverter(typeof(DayJson))]
    private readonly struct Day(int number)
    {
        public int Week => number / 7;

        public override string ToString() => FormattableString.Invariant($"day {number}");
    }

    private readonly struct Moment(long count)
    {
        private readonly long _ticks = count;

        public long Seconds => _ticks / TimeSpan.TicksPerSecond;
    }

    private sealed class Login
    {
        [JsonIgnore, Newton.JsonProperty] public string? Hash { get; set; }
    }

    private sealed class DayText : TypeConverter
    {
        public override bool CanConvertFrom(ITypeDescriptorContext? context, Type sourceType) => sourceType == typeof(string);

        public override object ConvertFrom(ITypeDescriptorContext? context, CultureInfo? culture, object value) =>
            new Day(int.Parse(((string)value)[4..], CultureInfo.InvariantCulture));
    }

    private sealed class DayJson : JsonConverter<Day>
    {
        public override Day Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
            (Day)new DayText().ConvertFromInvariantString(reader.GetString()!)!;

        public override void Write(Utf8JsonWriter writer, Day value, JsonSerializerOptions options) => writer.WriteStringValue($"{value}");
    }
}
