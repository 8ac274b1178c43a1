using System.Collections.Immutable;
using System.Runtime.Serialization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using Microsoft.Extensions.Logging;
using Newtonsoft.Json.Linq;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.RoundTrips;
using Orleans.Replication.Serialization.TextJson;
using static Orleans.Replication.Tests.Groups.Values.ValueProviders;

namespace Orleans.Replication.Tests.Groups.Values;

/// <summary>With each serializer, a write is refused if the application could tell the decoded copy from the original.</summary>
public sealed class ValueRuleTests(ValueProviders providers) : IClassFixture<ValueProviders>
{
    public static TheoryData<string> All => [Binary, Json, TextJson, Unknown];

    public static TheoryData<string> AllJson => [Json, TextJson, Unknown];

    [Theory, MemberData(nameof(All))]
    public async Task A_setter_with_code_hides_no_loss_of_another_member(string format)
    {
        await providers.AssertRefusedAsync(format, Trimming.Open(500), "Trimming.Cents");
        await providers.AssertRefusedAsync(format, new Sorting { Wallets = [Trimming.Open(0), Trimming.Open(500)] }, "Trimming.Cents");
        Assert.Equal("Ann", (await providers.WriteAsync(format, Trimming.Open(0))).Name);
    }

    [Theory, MemberData(nameof(All))]
    public async Task A_private_field_that_a_getter_shows_is_not_lost(string format)
    {
        var wallet = new Wallet();
        await providers.WriteAsync(format, wallet);
        wallet.Pay(500);

        await providers.AssertRefusedAsync(format, wallet, "Wallet._cents would be read with another value, which Cents shows");
        await providers.AssertRefusedAsync(format, new Box<Wallet[]>([.. Enumerable.Range(0, 30_000).Select(_ => new Wallet()), wallet]), "_cents");
        await providers.AssertRefusedAsync(format, new Box<ImmutableHashSet<Wallet>>([new(), new(), wallet, new()]), "_cents");
    }

    [Theory, MemberData(nameof(All))]
    public async Task A_cache_a_clock_and_an_exempt_member_are_no_loss(string format)
    {
        var value = new Cached { Numbers = [1, 2] };
        value.Touch();

        Assert.Equal(3, (await providers.WriteAsync(format, value)).Sum);
        Assert.Empty(providers.Log.Of(LogLevel.Warning, "Cached"));
    }

    [Fact]
    public async Task A_getter_runs_only_after_a_field_has_differed_and_never_on_the_original()
    {
        var value = new Counting();
        await providers.WriteAsync(Binary, value);
        Assert.Equal(0, Counting.Calls);

        value.Touch();
        await providers.WriteAsync(Binary, value);

        Assert.NotEqual(0, Counting.Calls);
        Assert.Equal(0, value.Last);
    }

    [Theory, MemberData(nameof(AllJson))]
    public async Task A_callback_may_sort_and_stamp_but_not_reset(string format)
    {
        var read = await providers.WriteAsync(format, new Sorting { Lines = [new("b", 5), new("a", 0)], Numbers = [3, 0] });

        Assert.Equal(["a", "b"], read.Lines.Select(line => line.Name));
        Assert.Equal(1, read.Loads);
        await providers.AssertRefusedAsync(format, new Sorting { IsOnline = true }, "Sorting.IsOnline");
    }

    [Theory, MemberData(nameof(AllJson))]
    public async Task A_comparer_comes_back_or_the_write_is_refused(string format)
    {
        var descending = Comparer<int>.Create((one, other) => other - one);
        var names = new Names { Set = new(StringComparer.OrdinalIgnoreCase) };

        await providers.AssertRefusedAsync(format, names, "Names.Set would be read with another comparer");
        await providers.AssertRefusedAsync(format, new Box<SortedSet<int>>(new([1, 2], descending)), "Value would be read with another comparer");
        await providers.WriteAsync(format, new Names { Set = new(["a"], StringComparer.Ordinal) });
    }

    [Theory, InlineData(Binary), InlineData(Json)]
    public async Task The_comparer_of_an_initializer_comes_back(string format) =>
        Assert.Contains("A", (await providers.WriteAsync(format, new Blocklist { Set = { "a" } })).Set);

    [Fact]
    public async Task A_JsonElement_is_stored_or_refused_with_a_step_that_loses_nothing()
    {
        var element = JsonElement.Parse("""{ "city": "secret", "days": 3.0 }""");
        var form = new Box<Dictionary<string, object>>(new() { ["a"] = element });

        Assert.DoesNotContain("AddAllowedType", await providers.AssertRefusedAsync(Json, form, "Store its text"), StringComparison.Ordinal);
        await providers.AssertRefusedAsync(Json, new Box<JsonElement>(element), "Value has the type System.Text.Json.JsonElement");
        Assert.True(JsonElement.DeepEquals(element, (await providers.WriteAsync(TextJson, new Box<JsonElement>(element))).Value));
        await providers.WriteAsync(TextJson, form);
        await providers.WriteAsync(TextJson, new Box<JsonNode>(new JsonObject { ["a"] = 1.50m }));
        await providers.WriteAsync(Json, new Document(new() { ["a"] = 1.50m }));
        await providers.AssertRefusedAsync(Json, new Document(new() { ["a"] = "2030-01-31T00:00:00.000Z" }), "looks like a date");
    }

    [Fact]
    public async Task Null_replaces_an_initial_object_from_version_10_on()
    {
        using var upgraded = new ValueProviders { HasNewestForms = true };
        var value = new Names { Set = null!, Tags = null! };

        await providers.AssertRefusedAsync(Json, value, "is null, and would be read with a value. That is stored from cluster version 10 on");
        var read = await upgraded.WriteAsync(Json, value);

        Assert.Null(read.Set);
        Assert.Null(read.Tags);
    }

    [Fact]
    public async Task A_null_of_an_earlier_form_leaves_the_initial_object()
    {
        var record = """{"Tags":null,"$exact":true}"""u8.ToArray();

        var read = await providers.Of(Json).ReadAsync<Names>(record, default, TestContext.Current.CancellationToken);

        Assert.Empty(read!.Tags);
    }

    [Fact]
    public async Task JSON_stores_no_property_whose_field_is_not_serialized()
    {
        var login = new Login { Secret = "secret", Hash = "hash" };

        Assert.DoesNotContain("secret", Encoding.UTF8.GetString(providers.Of(Json).BytesOf(login).Span), StringComparison.Ordinal);
        Assert.Equal("hash", (await providers.WriteAsync(Json, login)).Hash);
    }

    [Theory, InlineData(Binary), InlineData(Json), InlineData(TextJson)]
    public async Task A_union_keeps_its_case(string format)
    {
        using var upgraded = new ValueProviders { HasNewestForms = true };
        Reward[] rewards = [new Coins(5), new Line("a", 0), 7, "text", default];

        var read = await upgraded.WriteAsync(format, new Box<Reward[]>(rewards));

        Assert.Equal(rewards.Select(one => one.Value), read.Value.Select(one => one.Value));
    }

    [Fact]
    public async Task A_union_that_cannot_be_stored_is_refused_with_its_remedy()
    {
        using var upgraded = new ValueProviders { HasNewestForms = true };

        await providers.AssertRefusedAsync(Json, new Box<Reward>(new Coins(5)), "cluster version 10");
        await upgraded.AssertRefusedAsync(Json, new Box<Amount>(5), "Wrap each such case");
        await upgraded.AssertRefusedAsync(TextJson, new Box<Unmarked>(new Coins(5)), "JsonUnionTypeStructuralClassifier");
        var error = await Assert.ThrowsAnyAsync<Exception>(() => upgraded.WriteAsync(Binary, new Box<object>(new Unmarked(new Coins(5)))));
        Assert.Contains("GenerateFieldIds.PublicProperties", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_union_that_JSON_does_not_allow_gets_the_attribute_that_compiles()
    {
        var models = new JsonModels(
            new() { TypeNameHandling = Newtonsoft.Json.TypeNameHandling.All, SerializationBinder = new NoTypes() }, own: null);

        Assert.Contains("GenerateFieldIds.PublicProperties", models.FindObstacle(typeof(Unmarked)), StringComparison.Ordinal);
        Assert.Null(models.FindObstacle(typeof(Reward)));
    }

    [Fact]
    public async Task System_Text_Json_names_the_attribute_that_helps()
    {
        const string Namespace = "[System.Text.Json.Serialization.";

        await providers.AssertRefusedAsync(TextJson, Trimming.Open(500), $"{Namespace}JsonInclude]");
        await providers.AssertRefusedAsync(TextJson, new Names { Tags = null! }, $"{Namespace}JsonIgnore(Condition = JsonIgnoreCondition.Never)]");
        await providers.AssertRefusedAsync(TextJson, new Box<Payment>(new Card()), $"Give Payment a {Namespace}JsonDerivedType");
        await providers.AssertRefusedAsync(TextJson, new Box<Shape>(new Circle()), "InferClosedTypePolymorphism = true");
        await providers.AssertRefusedAsync(TextJson, new Switch { IsOn = false }, "Switch.IsOn");
        await providers.AssertRefusedAsync(TextJson, new Box<Stack<int>>(new([1, 2])), "reverses a stack");
        await providers.AssertRefusedAsync(TextJson, new Box<object>(1), "as a JsonElement");
        await providers.AssertRefusedAsync(TextJson, new Box<JsonElement>(default), "Value was never set");
        await providers.AssertRefusedAsync(TextJson, new Box<ImmutableArray<int>>(default), "Value was never set");
        await providers.AssertRefusedAsync(TextJson, new Box<Dictionary<Line, int>>(new() { [new("a", 1)] = 1 }), "Value has keys of the type");
        await providers.AssertRefusedAsync(TextJson, new Box<JsonElement?>(JsonElement.Parse("null")), "Store null instead");
        Assert.Contains("A", (await providers.WriteAsync(TextJson, new Populated { Set = { "a" } })).Set);
    }

    [Fact]
    public async Task An_array_of_numbers_is_compared_whatever_its_length()
    {
        var histogram = new Histogram();
        histogram.CountLast();

        await providers.AssertRefusedAsync(TextJson, histogram, "Histogram._counts");
    }

    [Theory, InlineData(TextJson), InlineData(Unknown)]
    public async Task A_field_with_an_id_is_not_lost_although_only_a_method_shows_it(string format) =>
        await providers.AssertRefusedAsync(format, new Paying(new Title()), "Paying._badge");

    [Fact]
    public async Task The_order_of_a_set_does_not_decide_whether_its_items_are_read()
    {
        for (var round = 0; round < 40; round++)
        {
            var read = await providers.WriteAsync(Json, new Box<ImmutableHashSet<Paying>>([new(new Medal { Rank = 5 }), new(new Title())]));
            Assert.Equal([nameof(Medal), nameof(Title)], read.Value.Select(one => one.NameBadge()).Order());
        }
    }

    [Fact]
    public void System_Text_Json_proves_plain_classes_only()
    {
        var check = new RoundTripCheck(new TextJsonFormat(new(providers.Of(TextJson).TextJsonOptions!)));

        Assert.True(check.IsProven(new Box<List<Line?>>([new(null, 0), null]), bytes: 1000));
        Assert.True(check.IsProven(new Names { Set = ["a"] }, bytes: 1000));
        Assert.False(check.IsProven(new Names { Tags = null! }, bytes: 1000));
        Assert.False(check.IsProven(new Switch(), bytes: 1000));
        Assert.False(check.IsProven(new Blocklist(), bytes: 1000));
        Assert.False(check.IsProven(new Wallet(), bytes: 1000));
    }

    [Theory, MemberData(nameof(All))]
    public async Task The_check_does_not_fill_a_cache_of_the_original(string format)
    {
        Filling[] values = [new(), new(), new()];
        _ = values[0].Count;
        values[1].Touch();

        await providers.WriteAsync(format, values);

        Assert.All(values, value => Assert.Equal((1, 1), (value.Count, value.ExemptCount)));
    }

    [Theory, InlineData(Binary), InlineData(TextJson)]
    public Task A_read_only_view_does_not_lose_its_comparer(string format) => providers.AssertRefusedAsync(
        format, new Box<IReadOnlyDictionary<string, int>>(new Dictionary<string, int>(StringComparer.OrdinalIgnoreCase).AsReadOnly()), "comparer");

    [Theory, MemberData(nameof(AllJson))]
    public Task A_subclass_of_a_collection_does_not_lose_another_collection(string format) =>
        providers.AssertRefusedAsync(format, new Box<Cart>(new() { Notes = ["a"] }), "Cart.Notes");

    [Fact]
    public async Task A_setter_with_code_does_not_excuse_what_the_serializer_changes()
    {
        await providers.AssertRefusedAsync(TextJson, new Coded { Undo = new([1, 2]) }, "reverses a stack");
        await providers.AssertRefusedAsync(TextJson, new Coded { Ticks = 0 }, "Coded.Ticks");
        await providers.AssertRefusedAsync(TextJson, new Coded().WithId(Guid.NewGuid()), "Coded.Id");
        await providers.AssertRefusedAsync(Json, new Seeded { Set = ["a"] }, "another comparer");
        await providers.AssertRefusedAsync(Json, new Seeded { Line = new() }, "another type");

        // Without ICU, the default comparer is ordinal too.
        if (Comparer<string>.Default.Compare("a", "B") < 0)
            await providers.AssertRefusedAsync(TextJson, new Coded { Sorted = new(["a", "B"], StringComparer.Ordinal) }, "another comparer");
    }

    [Fact]
    public async Task Another_order_hides_no_loss()
    {
        await providers.AssertRefusedAsync(TextJson, new Reversing { Switches = [new() { Level = 0 }, new() { Level = 5 }] }, "Dimmer.Level");
        await providers.AssertRefusedAsync(TextJson, new Box<ImmutableHashSet<(Stack<int>, int)>>([(new([1, 2]), 1)]), "Value");
    }

    [Theory, InlineData(TextJson, "Numbered._cents"), InlineData(Unknown, "Numbered.Cents")]
    public async Task A_private_field_whose_id_is_ignored_is_lost_only_if_a_getter_shows_that(string format, string member)
    {
        var value = new Numbered();
        _ = value.Length;
        await providers.WriteAsync(format, value);
        value.Pay(5);

        await providers.AssertRefusedAsync(format, value, member);
    }

    [GenerateSerializer]
    internal sealed record Box<T>(T Value);

    [GenerateSerializer]
    internal sealed record Line(string? Name, int Count);

    [GenerateSerializer]
    internal sealed record Document(JObject Body);

    [GenerateSerializer]
    internal sealed record Coins(int Amount);

    [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
    [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
    internal union Reward(Coins, Line, int, string);

    [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
    internal union Amount(int, long);

    [GenerateSerializer]
    internal sealed class Names
    {
        [Id(0)] public HashSet<string> Set { get; set; } = [];

        [Id(1)] public List<string> Tags { get; set; } = [];
    }

    [GenerateSerializer]
    internal sealed class Blocklist
    {
        [Id(0)] public HashSet<string> Set { get; } = new(StringComparer.OrdinalIgnoreCase);
    }

    [GenerateSerializer]
    internal abstract class Badge;

    [GenerateSerializer]
    internal sealed class Title : Badge;

    [GenerateSerializer]
    internal sealed class Medal : Badge
    {
        [Id(0)] public int Rank { get; set; }
    }

    [GenerateSerializer]
    internal sealed class Paying()
    {
        [Id(0)] private readonly Badge _badge = new Medal { Rank = 1 };

        internal Paying(Badge badge)
            : this() => _badge = badge;

        public string NameBadge() => _badge.GetType().Name;
    }

    internal union Unmarked(Coins, Line);

    internal class Payment;

    internal sealed class Card : Payment;

    internal closed class Shape;

    internal sealed class Circle : Shape;

    internal sealed class NoTypes : Newtonsoft.Json.Serialization.DefaultSerializationBinder
    {
        public override Type BindToType(string? assemblyName, string typeName) => throw new TypeLoadException();
    }

    internal sealed class Populated
    {
        [JsonObjectCreationHandling(JsonObjectCreationHandling.Populate)]
        public HashSet<string> Set { get; set; } = new(StringComparer.OrdinalIgnoreCase);
    }

    internal sealed class Histogram
    {
        private readonly int[] _counts = new int[50_000];

        public int Sum => _counts.Sum();

        public void CountLast() => _counts[^1]++;
    }

    internal sealed class Switch
    {
        [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] public bool IsOn { get; set; } = true;
    }

    internal sealed class Coded
    {
        public string Name { get; set => field = value.Trim(); } = "";

        public Stack<int> Undo { get; set; } = [];

        public SortedSet<string> Sorted { get; set; } = [];

        [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] public long Ticks { get; set; } = Random.Shared.NextInt64(1, long.MaxValue);

        public Guid Id { get; private set => field = value == Guid.Empty ? field : value; } = Guid.AllBitsSet;

        public Coded WithId(Guid id)
        {
            Id = id;
            return this;
        }
    }

    [GenerateSerializer]
    internal sealed class Seeded
    {
        [Id(0)] public string Name { get; set => field = value.Trim(); } = "";

        [Id(1)] public HashSet<string> Set { get; set; } = new(StringComparer.OrdinalIgnoreCase);

        [Id(2)] public Position Line { get; set; } = new Discount();
    }

    [GenerateSerializer]
    internal class Position;

    [GenerateSerializer]
    internal sealed class Discount : Position;

    internal sealed class Dimmer
    {
        [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] public int Level { get; set; } = 9;
    }

    internal sealed class Reversing : IJsonOnDeserialized
    {
        public List<Dimmer> Switches { get; set; } = [];

        public void OnDeserialized() => Switches.Reverse();
    }

    [GenerateSerializer]
    internal sealed class Numbered
    {
        [Id(0)] private int? _length;
        [Id(1)] private long _cents;

        public int Length => _length ??= 4;

        [Newtonsoft.Json.JsonIgnore] public long Cents => _cents;

        public void Pay(long amount) => _cents += amount;
    }

#pragma warning disable ORLEANS0004 // Members without an [Id] are the subject of these tests.
    [GenerateSerializer]
    internal sealed class Trimming
    {
        [Id(0)] public string Name { get; set => field = value.Trim(); } = "";

        public long Cents { get; private set; }

        public static Trimming Open(long cents) => new() { Name = " Ann", Cents = cents };
    }

    [GenerateSerializer]
    internal sealed class Wallet
    {
        private long _cents;

        [Id(0)] public string? Owner { get; set; }

        public long Cents => _cents;

        public void Pay(long amount) => _cents += amount;
    }

    [GenerateSerializer]
    internal sealed class Cached
    {
        private readonly Lock _gate = new();
        private int? _sum;
        [NonSerialized] private bool _isDirty;

        [Id(0)] public int[] Numbers { get; set; } = [];

        public int Sum => _sum ??= Numbers.Sum();

        public string Status => _isDirty ? "changed" : "saved";

        public Guid Token => Numbers is null ? default : Guid.NewGuid();

        [JsonIgnore] public int First => Numbers[100];

        public void Touch()
        {
            lock (_gate)
                _isDirty = Sum > 0;
        }
    }

    [GenerateSerializer]
    internal sealed class Counting
    {
        private bool _isTouched;

        public static int Calls { get; private set; }

        [Id(0)] public int Last { get; set; }

        public int Next => _isTouched | (++Calls > 0) ? ++Last : 0;

        public void Touch() => _isTouched = true;
    }

    [GenerateSerializer]
    internal sealed class Sorting : IJsonOnDeserialized
    {
        [Id(0)] public List<Line> Lines { get; set; } = [];

        [Id(1)] public List<Trimming> Wallets { get; set; } = [];

        [Id(2)] public List<int> Numbers { get; set; } = [];

        [Id(3)] public int Loads { get; set; }

        [Id(4)] public bool IsOnline { get; set; }

        public void OnDeserialized()
        {
            Lines.Sort((one, other) => string.CompareOrdinal(one.Name, other.Name));
            Numbers.Sort();
            Loads++;
            IsOnline = false;
        }

        [OnDeserialized]
        private void OnRead(StreamingContext context) => OnDeserialized();
    }

    [GenerateSerializer]
    internal sealed class Login
    {
        [Id(0)] public string? Name { get; set; }

        [JsonIgnore][field: NonSerialized] public string? Secret { get; set; }

        [JsonIgnore] public string? Hash { get; set; }

        [JsonIgnore] public int Length => Hash![100];
    }

    [GenerateSerializer]
    internal sealed class Cart : List<int>
    {
        [Id(0)] public int Size { get; set; }

        public List<string> Notes { get; set; } = [];
    }

    [GenerateSerializer]
    internal sealed class Filling
    {
        private readonly List<int> _cache = [];
        [NonSerialized] private readonly List<int> _exempt = [];
        private bool _isFilled;
        private int _touches;

        [Id(0)] public string? Name { get; set; }

        public int Count => Fill()._cache.Count;

        public int ExemptCount => Fill()._exempt.Count;

        public void Touch() => _touches++;

        private Filling Fill()
        {
            if (_isFilled)
                return this;
            _cache.Add(_touches);
            _exempt.Add(_touches);
            _isFilled = true;
            return this;
        }
    }
#pragma warning restore ORLEANS0004
}
