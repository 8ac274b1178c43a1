using System.Collections.Concurrent;
using System.Collections.Immutable;
using CsCheck;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Data;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.RoundTrips;
using Orleans.Replication.Serialization.States;
using Orleans.Replication.Serialization.Values;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Serialization.Serializers;
using Orleans.Storage;
using JsonElement = System.Text.Json.JsonElement;

namespace Orleans.Replication.Tests.Groups.Values;

/// <summary>A write comes back as it was, or it is refused. The silos of these tests are built, and never start.</summary>
public sealed partial class RoundTripTests : IDisposable
{
    private const string Json = "json";
    private const string Binary = "binary";
    private const string HalfEmoji = "a\uD83D";

    private static readonly Gen<string?> Texts = AnyOf<string?>(null, "", "a", "A", "$id", "2030-01-31T00:00:00Z", "\U0001F600", HalfEmoji);

    private static readonly Gen<DateTime> Times = Gen.Select(
        AnyOf(0, 1, DateTime.UnixEpoch.Ticks, 640_000_000_000_000_001, DateTime.MaxValue.Ticks),
        Gen.Enum<DateTimeKind>(),
        (ticks, kind) => new DateTime(ticks, kind));

    private static readonly Gen<Line?> Lines = Gen.Select(Texts, Gen.Decimal, Times, (name, price, at) => new Line(name, price, at)).Null();

    private readonly List<IHost> _hosts = [];

    private IServiceProvider Services => field ??= Build(_ => { });

    public void Dispose() => _hosts.ForEach(host => host.Dispose());

    [Theory, InlineData(Json), InlineData(Binary)]
    public void Ordinary_classes_are_proven(string format)
    {
        var order = new Order { Note = "\U0001F600", Lines = [new("tea", 1.50m, DateTime.UtcNow), null], Counts = { ["a"] = 0 } };
        order.Payment = new Card { Number = "1" };

        Assert.True(CheckOf(format).IsProven(order, bytes: 1000));
    }

    [Theory, InlineData(Json), InlineData(Binary)]
    public void A_proven_value_comes_back(string format)
    {
        var check = CheckOf(format);
        var values = ValuesOf(Services, format);
        var proven = 0;
        var orders = Gen.Select(Texts, Texts, Lines.List[0, 2].Null(), Gen.Double, Gen.Int[0, 1].Nullable(), Gen.Bool, Gen.Int[0, 3]);

        orders.Sample(
            parts =>
            {
                var (note, key, lines, weight, limit, isOpen, kind) = parts;
                var order = new Order { Note = note!, Lines = lines!, Weight = weight, Limit = limit, IsOpen = isOpen };
                order.Counts[key ?? ""] = kind;
                order.Payment = kind switch { 0 => null, 1 => new Payment(), _ => new Card { Number = key } };
                order.Address = kind == 3 ? null! : new() { Street = key };
                if (!check.IsProven(order, bytes: 1000))
                    return;
                proven++;
                Assert.Null(check.Compare(order, values.ReadAsync<Order>(values.BytesOf(order)).AsTask().Result));
            },
            iter: 3000,
            threads: 1);

        Assert.True(proven > 100, $"Only {proven} values were proven.");
    }

    [Theory, InlineData(Json), InlineData(Binary)]
    public async Task Half_a_character_is_refused_with_its_member_and_without_its_text(string format)
    {
        await AssertRefusedAsync(format, new Order { Lines = [new($"secret{HalfEmoji}", 0, default)] }, "Line.Name has half");
        await AssertRefusedAsync(format, new Order { Counts = { [$"secret{HalfEmoji}"] = 1 } }, "Order.Counts has half");
    }

    [Fact]
    public async Task JSON_refuses_what_it_would_read_otherwise()
    {
        await AssertRefusedAsync(Json, new Order { Counts = { ["$ref"] = 1, ["b"] = 2 } }, "nothing was written");
        await AssertRefusedAsync(Json, new Box<Dictionary<string, string>>(new() { ["$id"] = "secret" }), "Value has a key that JSON uses");
        await AssertRefusedAsync(Json, new Box<object>(Guid.NewGuid()), "Value would be read as another type");
        await AssertRefusedAsync(Json, new Box<List<IGrain?>>([null]), "could not be read again");
        await AssertRefusedAsync(Json, new Stamped(), "Stamped.Created would be read with another value. Give it an [Id]");
    }

    [Fact]
    public async Task JSON_refuses_a_type_of_the_framework_whose_content_it_drops()
    {
        const string Reason = "Store an array or a List";
        byte[] bytes = [1, 2];

        await AssertRefusedAsync(Json, new Box<ReadOnlyMemory<byte>>(bytes), Reason);
        await AssertRefusedAsync(Json, new Box<Memory<float>>(new float[1]), Reason);
        await AssertRefusedAsync(Json, new Box<PriorityQueue<int, int>>(new([(1, 1)])), Reason);
        await AssertRefusedAsync(Json, new Box<JsonElement>(JsonElement.Parse("[1]")), "nothing was written");
        await AssertRefusedAsync(Json, new Box<Dictionary<(int, int), int>>(new() { [(1, 2)] = 3 }), "Use texts or numbers as keys");
        Assert.Equal(bytes, (await WriteAsync(Services, Binary, new Box<ReadOnlyMemory<byte>>(bytes))).Value.ToArray());
    }

    [Fact]
    public async Task A_binary_record_cannot_lose_a_property_without_a_public_setter() =>
        await AssertRefusedAsync(Binary, new Tagged(1), "Tagged.Tags would be read with another value. Give it an [Id]");

    [Fact]
    public async Task Each_kind_of_binary_data_refuses_a_public_property_without_an_id()
    {
        const string Reason = "Forgotten.Discount would be read with another value. Give it an [Id]";
        var value = new Forgotten { Discount = 5 };
        using var record = new FieldWriter();
        var checks = Services.GetRequiredService<WriteChecks>();
        var serializer = Services.GetRequiredService<Serializer>();
        var journal = new ProviderValues(new OrleansGrainStorageSerializer(serializer), serializer, checks);

        await AssertRefusedAsync(Binary, value, Reason);
        Assert.All(
            (Action[])
            [
                () => journal.WriteAndRead(value, "The event", state: default),
                () => Services.GetRequiredService<StateSerializer<Forgotten>>().Serialize(value, record, key: default),
                () => EventBatch.Encode(StreamId.Create("a", "b"), [value], context: null, serializer, checks),
            ],
            write => Assert.Contains(Reason, Assert.Throws<ArgumentException>(write).Message, StringComparison.Ordinal));
        await WriteAsync(Services, Binary, new Forgotten { Cache = 5 });
    }

    [Theory, InlineData(Json), InlineData(Binary)]
    public async Task Equal_values_in_another_form_are_stored(string format)
    {
        var set = Enumerable.Range(0, 50).Select(number => new Address { Street = $"{number}" }).ToList();
        var cycle = new Order();
        cycle.Former = cycle;

        await WriteAsync(Services, format, new Box<object[]>([1, 1.50m, 0.1f, "a", null!]));
        await WriteAsync(Services, format, new Box<HashSet<Address>>([.. set]));
        await WriteAsync(Services, format, new Box<ImmutableHashSet<Address>>([.. set]));
        await WriteAsync(Services, format, new Box<ConcurrentDictionary<string, Address>>(new(set.ToDictionary(one => one.Street!))));
        await WriteAsync(Services, format, new Box<(int, ImmutableArray<double>)>((0, [double.NaN])));
        var read = await WriteAsync(Services, format, cycle);
        Assert.Same(read, read.Former);
    }

    [Fact]
    public async Task A_converter_may_change_a_value()
    {
        var services = Build(json => json.Converters.Add(new Whole()));

        Assert.Equal(1, (await WriteAsync(services, Json, new Box<decimal>(1.25m))).Value);
    }

    [Fact]
    public async Task A_resolver_of_the_application_cannot_lose_a_false()
    {
        var services = Build(json => json.ContractResolver = new CamelCasePropertyNamesContractResolver());

        var error = await Assert.ThrowsAsync<ArgumentException>(() => WriteAsync(services, Json, new Order { IsOpen = false }));

        Assert.Contains("Order.IsOpen", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_converter_that_is_added_later_ends_the_proof()
    {
        await WriteAsync(Services, Json, new Box<decimal>(1));
        ValuesOf(Services, Json).JsonSettings!.Converters.Add(new Whole { Fails = true });

        await AssertRefusedAsync(Json, new Box<decimal>(1), "could not be read again");
    }

    [Fact]
    public async Task A_stack_is_stored_but_a_member_that_no_form_keeps_is_refused()
    {
        var stack = new Box<Stack<int>>(new([1, 2]));

        Assert.Equal([2, 1], (await WriteAsync(Services, Json, stack)).Value);
        await AssertRefusedAsync(Json, new Stamped(), "Stamped.Created");
    }

    [Fact]
    public void A_marked_record_can_be_imported_as_a_binary_value()
    {
        var values = ValuesOf(Services, Json);
        var record = values.BytesOf(new Address { Street = null });
        var binary = new ObjectJson(values.JsonSettings!);

        var (read, view) = binary.Read<Address>(record.Span);

        Assert.True(ExactMark.IsIn(record.Span));
        Assert.False(ExactMark.IsIn(binary.Write(read, view)));
    }

    [Fact]
    public async Task The_option_takes_the_comparison_away()
    {
        var services = Build(_ => { }, decodes: false);

        Assert.Equal(0, (await WriteAsync(services, Binary, new Forgotten { Discount = 5 })).Discount);
    }

    [Fact]
    public void The_work_of_a_proof_follows_the_size_of_the_record()
    {
        var pair = new Box<object?[]>([]);
        for (var level = 0; level < 14; level++)
            pair = new([.. Enumerable.Repeat(pair, 20)]);

        Assert.False(CheckOf(Binary).IsProven(pair, bytes: 2000));
    }

    private static Gen<T> AnyOf<T>(params T[] values) => Gen.Int[0, values.Length - 1].Select(index => values[index]);

    private static ProviderValues ValuesOf(IServiceProvider services, string format) => ProviderValues.Of(services, DataNames.Storage, format);

    private static async Task<T> WriteAsync<T>(IServiceProvider services, string format, T value)
    {
        var values = ValuesOf(services, format);
        var record = await values.WriteAsync(value, "The state", header: default, state: default, TestContext.Current.CancellationToken);
        return (await values.ReadAsync<T>(record, state: default, TestContext.Current.CancellationToken))!;
    }

    private async Task AssertRefusedAsync<T>(string format, T value, string reason)
    {
        var error = await Assert.ThrowsAsync<ArgumentException>(() => WriteAsync(Services, format, value));
        Assert.Contains(reason, error.Message, StringComparison.Ordinal);
        Assert.DoesNotContain("secret", error.Message, StringComparison.Ordinal);
    }

    private RoundTripCheck CheckOf(string format) => new(format == Json
        ? new JsonFormat(ValuesOf(Services, Json).JsonSettings!)
        : new BinaryFormat(Services.GetRequiredService<CodecProvider>()));

    private IServiceProvider Build(Action<JsonSerializerSettings> configure, bool decodes = true)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.UseOrleans(silo => silo.UseLocalhostClustering().AddRaftReplication(options => options.DecodeEveryWrite = decodes)
            .AddRaftGrainStorage(Json).AddRaftGrainStorage(Binary));
        builder.Services.AddOptions<RaftGrainStorageOptions>(Binary).Configure<Serializer>(
            (options, serializer) => options.GrainStorageSerializer = new OrleansGrainStorageSerializer(serializer));
        builder.Services.Configure<OrleansJsonSerializerOptions>(json => configure(json.JsonSerializerSettings));
        _hosts.Add(builder.Build());
        return _hosts[^1].Services;
    }

    [GenerateSerializer]
    internal sealed class Order
    {
        [Id(0)] public string Note { get; set; } = "";

        [Id(1)] public List<Line?> Lines { get; set; } = [];

        [Id(2)] public Dictionary<string, int> Counts { get; set; } = [];

        [Id(3)] public double Weight { get; set; }

        [Id(4)] public int? Limit { get; set; } = 1;

        [Id(5)] public bool IsOpen { get; set; } = true;

        [Id(6)] public Payment? Payment { get; set; }

        [Id(7)] public Address Address { get; set; } = new();

        [Id(8)] public Order? Former { get; set; }

        public int Size => Lines?.Count ?? 0;
    }

    [GenerateSerializer]
    internal sealed record Line(string? Name, decimal Price, DateTime Added);

    [GenerateSerializer]
    internal sealed record Box<T>(T Value);

    [GenerateSerializer]
    internal sealed partial record Tagged(int Number);

    internal sealed partial record Tagged
    {
        public List<string> Tags { get; } = [];
    }

    [GenerateSerializer]
    internal sealed class Address
    {
        [Id(0)] public string? Street { get; init; }
    }

    [GenerateSerializer]
    internal class Payment;

    [GenerateSerializer]
    internal sealed class Card : Payment
    {
        [Id(0)] public string? Number { get; set; }
    }

    [GenerateSerializer]
    internal sealed partial class Stamped
    {
        [Id(0)] public int Count { get; set; }
    }

    internal sealed partial class Stamped
    {
        public Guid Created { get; } = Guid.NewGuid();
    }

    [GenerateSerializer]
    internal sealed partial class Forgotten
    {
        [Id(0)] public int Count { get; set; }

        [field: NonSerialized] public int Cache { get; set; }
    }

    internal sealed partial class Forgotten
    {
        public int Discount { get; set; }
    }

    /// <summary>Stores amounts without their fraction.</summary>
    private sealed class Whole : JsonConverter<decimal>
    {
        public bool Fails { get; init; }

        public override void WriteJson(JsonWriter writer, decimal value, JsonSerializer serializer) => writer.WriteValue((long)value);

        public override decimal ReadJson(
            JsonReader reader, Type objectType, decimal existingValue, bool hasExistingValue, JsonSerializer serializer) =>
            Fails ? throw new FormatException() : (long)reader.Value!;
    }
}
