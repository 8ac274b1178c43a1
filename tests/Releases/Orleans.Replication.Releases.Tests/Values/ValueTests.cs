using System.Collections.Immutable;
using System.Text.Json.Nodes;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Releases.Tests.Data;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Releases.Tests.Values;

/// <summary>One silo for the tests of this folder. Each test has its own prefix of grain keys.</summary>
[CollectionDefinition(nameof(ValuesSilo))]
public sealed class ValuesSiloDefinition : ICollectionFixture<ValuesSilo>;

public sealed class ValuesSilo : IAsyncLifetime
{
    internal DataSilo Silo { get; } = Create();

    public async ValueTask InitializeAsync() => await Silo.StartAsync();

    public ValueTask DisposeAsync() => Silo.DisposeAsync();

    internal static DataSilo Create(string? backup = null) => new(shards: 0)
    {
        More = silo => silo.AddRaftGrainStorage("binary").Configure<RaftReplicationOptions>(options => options.RestoreFrom = backup)
            .Services.AddOptions<RaftGrainStorageOptions>("binary")
            .Configure<Serializer>((options, serializer) => options.GrainStorageSerializer = new OrleansGrainStorageSerializer(serializer)),
    };
}

/// <summary>A value is stored as it is meant, or refused, and nothing else changes.</summary>
[Trait("Takes", "long"), Collection(nameof(ValuesSilo))]
public sealed class ValueTests(ValuesSilo shared)
{
    private const string Good = """{"Total":"19.90","Points":2.0,"Due":"2030-01-02","Term":"10:00:00","Weight":0.123456789,"Day":"Monday","IsPaid":1}""";

    private readonly DataSilo _silo = shared.Silo;

    /// <summary>The variable SHAPE_SEEDS sets their number.</summary>
    public static TheoryData<int> Seeds =>
        [.. Enumerable.Range(0, int.TryParse(Environment.GetEnvironmentVariable("SHAPE_SEEDS"), out var seeds) ? seeds : 4)];

    [Theory]
    [MemberData(nameof(Seeds))]
    public async Task Each_shape_of_class_comes_back_equal_and_an_edit_changes_one_member_or_nothing(int seed)
    {
        var random = new Random(seed);
        string[] Texts() => random.GetItems(["", "old", "ü\"\n😀", "2030-01-02T03:04:05Z", "$id"], random.Next(4));
        Positional Record() => new("old", random.Next(2) == 0 ? null : random.Next(), [.. Texts()], (seed, new(seed, 1, 2, new byte[8])));
        var (graph, ticks) = (new Graph(), random.NextInt64(1L << 58, 1L << 60));
        graph.Others.AddRange(random.GetItems<IShape>([graph, Record(), new PrivateSetters(random)], 5));
        object[] odd = [7, new HashSet<string>(["a"], StringComparer.OrdinalIgnoreCase), new Stack<int>([1, 2]), new List<int> { 1 }];

        await CheckAsync(new PrivateSetters(random));
        await CheckAsync(Record());
        await CheckAsync(new Initializers { Roles = [.. Texts()], Home = seed % 3 == 0 ? null : Record(), IsActive = seed % 2 == 0 });
        await CheckAsync(graph);
        await ((seed % 4) switch
        {
            0 => CheckMembersAsync((new Money(500, "EUR"), (decimal?)7, random.NextSingle(), 'x'), new byte[] { 1 }, ImmutableArray.Create(1)),
            1 => CheckMembersAsync((new DateOnly(2030, 1, 2), new TimeSpan(ticks), DayOfWeek.Friday), GrainId.Create("a", "b"), new Uri("urn:b")),
            2 => CheckMembersAsync(ImmutableDictionary<Guid, Money>.Empty.Add(default, default), Texts().ToHashSet(), new Queue<int>([1, 2])),
            _ => CheckMembersAsync(
                (IReadOnlyList<string>)[.. Texts(), "a"], new SortedDictionary<int, double> { [1] = 2 }, _silo.Grains.GetGrain<IBillGrain>("a")),
        });
        await CheckAsync(new PrivateFields(seed + 1));
        await CheckAsync(new Computed(
            "old", -random.NextInt64(), ulong.MaxValue - (uint)seed, seed % 4 == 0 ? double.NaN : random.NextDouble() * 1e-9,
            new(ticks, (DateTimeKind)random.Next(2)), new(ticks, TimeSpan.FromHours(random.Next(-9, 9)))));
        await CheckAsync(new BeyondJson("old", odd[seed % 4], seed % 4 == 3 ? odd[3] : null), isEditable: false);

        async Task CheckMembersAsync<T1, T2, T3>(T1 one, T2 two, T3 three)
        {
            await CheckAsync(new Common<T1> { Value = one });
            await CheckAsync(new Common<T2> { Value = two });
            await CheckAsync(new Common<T3> { Value = three });
        }

        async Task CheckAsync<T>(T value, bool isEditable = true) where T : IShape
        {
            var (key, rest) = ($"{typeof(T)}-{seed}.", value.Rest());
            var grain = _silo.Grains.GetGrain<IShapeGrain<T>>(key);
            await grain.Write(value);
            var export = await _silo.ExportAsync(key);
            foreach (var entry in (await _silo.LinesAsync(key)).GroupBy(line => (string?)line["name"]))
            {
                entry.First()["value"]!["Label"] = "edited";
                if (random.Next(2) == 0)
                    entry.First().Remove("base64");
                string[] put = ["state", "put", Save(entry)];
                await (isEditable ? _silo.SucceedAsync(put) : _silo.FailAsync(2, "would lose the rest", put));
            }

            Assert.All(await grain.Read(), read => Assert.Equal((isEditable ? "edited" : "old", rest), (read.Label, read.Rest())));
            Assert.StartsWith("Imported 3", await _silo.SucceedAsync("import", export, "--overwrite"), StringComparison.Ordinal);
            Assert.All(await grain.Read(), read => Assert.Equal(("old", rest), (read.Label, read.Rest())));
        }
    }

    [Theory]
    [InlineData("""{"Total":"19,90"}""")]
    [InlineData("""{"Weight":"1,500"}""")]
    [InlineData("""{"Weight":16777217}""")]
    [InlineData("""{"Points":2.7}""")]
    [InlineData("""{"Points":0.4}""")]
    [InlineData("""{"Count":1500.5}""")]
    [InlineData("""{"Count":1e-40}""")]
    [InlineData("""{"Count":3e9}""")]
    [InlineData("""{"Count":null}""")]
    [InlineData("""{"Total":null}""")]
    [InlineData("""{"IsPaid":null}""")]
    [InlineData("""{"Day":null}""")]
    [InlineData("""{"Due":null}""")]
    [InlineData("""{"Term":null}""")]
    [InlineData("""{"Id":null}""")]
    [InlineData("""{"Sizes":[1,null]}""")]
    [InlineData("""{"Points":9007199254740993.0}""")]
    [InlineData("""{"Points":2.0,"Points":3.0}""")]
    [InlineData("""{"Points":2,"points":3}""")]
    [InlineData("""{"Due":"01/02/2030"}""")]
    [InlineData("""{"Term":"25:00:00"}""")]
    [InlineData("""{"Term":"5"}""")]
    [InlineData("""{"IsPaid":2}""")]
    [InlineData("""{"$id":"1","Notes":{"17":"gift","$id":"2"}}""")]
    [InlineData("""{"Payment":{"$ref":"2"}}""")]
    public async Task A_value_that_the_grain_would_misread_is_refused_also_after_a_good_line(string value)
    {
        foreach (var name in (string[])["json", "state"])
        {
            await _silo.FailAsync(2, "Line 2: ", "import", _silo.Save(Line("misread1", name, Good), Line("misread2", name, value)));

            Assert.Equal(0, (await _silo.Grains.GetGrain<IBillGrain>("misread1").Read(name)).Total);
        }
    }

    [Theory]
    [InlineData("json")]
    [InlineData("state")]
    public async Task The_members_of_a_value_can_be_in_any_order(string name)
    {
        var key = $"order-{name}";
        var type = $"{typeof(CardPayment)}, {typeof(CardPayment).Assembly.GetName().Name}";
        await _silo.SucceedAsync("import", _silo.Save(Line(key, name, $$"""
            {"Count":5.0,"Sizes":{"$values":[1],"$id":"3"},"Payment":{"Amount":4,"$type":"{{type}}"},
             "Notes":{"$id":"2","17":"gift"},"$id":"1"}
            """)));
        var line = Assert.Single(await _silo.LinesAsync(key));
        line["value"]!["Points"] = 6;

        await _silo.SucceedAsync("import", Save([Reversed(line)!]), "--if-unchanged");

        var bill = await _silo.Grains.GetGrain<IBillGrain>(key).Read(name);
        Assert.True(bill is { Count: 5, Points: 6, Sizes: [1], Payment: CardPayment(4) });
        Assert.Equal(new("17", "gift"), Assert.Single(bill.Notes));
    }

    [Fact]
    public async Task A_reference_can_come_before_its_object()
    {
        var grain = _silo.Grains.GetGrain<IShapeGrain<Common<Dictionary<string, Note>>>>("early");
        var note = new Note { Text = "shared" };
        await grain.Write(new() { Value = new() { ["a"] = note, ["b"] = note } });
        var lines = await _silo.LinesAsync("early");
        foreach (var line in lines.Where(line => line["value"] is not null))
            line["value"]!["Label"] = "edited";

        await _silo.SucceedAsync("import", Save(lines.Select(line => Reversed(line)!)), "--if-unchanged");

        Assert.All(await grain.Read(), read => Assert.Equal(("edited", "shared"), (read.Label, read.Value!["b"].Text)));
    }

    [Theory]
    [InlineData("json")]
    [InlineData("state")]
    public async Task Other_spellings_of_a_value_are_accepted(string name)
    {
        await _silo.SucceedAsync("import", _silo.Save(Line("spelled", name, Good)));

        var bill = await _silo.Grains.GetGrain<IBillGrain>("spelled").Read(name);
        Assert.Equal((19.9m, 2, 1, DayOfWeek.Monday, true), (bill.Total, bill.Points, bill.Due.Month, bill.Day, bill.IsPaid));
    }

    [Theory]
    [InlineData("json")]
    [InlineData("state")]
    public async Task Whole_numbers_fit_integers_and_null_fits_only_what_can_hold_it(string name)
    {
        const string Whole = """{"Total":20.00,"Count":1500.0,"Limit":1.5e3,"Sizes":[1.0,2,-3E0],"Day":1.0}""";
        const string Nulls = """{"Count":7.0,"Limit":null,"Sizes":null,"Remark":null,"PaidAt":null,"Payment":null}""";

        await _silo.SucceedAsync(
            "import", _silo.Save(Line("whole1", name, Whole), Line("whole2", name, Whole), Line("whole3", name, Nulls)));
        await _silo.FailAsync(2, "Count", "state", "put", _silo.Save(Line("whole4", name, """{"Count":null}""")));

        // The error of a grain's JSON reader names the member, and leaves the value out.
        var cause = name == "json" ? "The member is 'Limit'" : "2.5";
        await _silo.FailAsync(2, cause, "state", "put", _silo.Save(Line("whole4", name, """{"Count":1.0,"Limit":2.5}""")));
        await _silo.SucceedAsync("state", "put", _silo.Save(Line("whole4", name, Whole)));

        foreach (var key in (string[])["whole1", "whole2", "whole4"])
        {
            var bill = await _silo.Grains.GetGrain<IBillGrain>(key).Read(name);
            Assert.Equal((20m, (byte)2, 1500, (int?)1500, DayOfWeek.Monday),
                (bill.Total, bill.Total.Scale, bill.Count, bill.Limit, bill.Day));
            Assert.Equal([1, 2, -3], bill.Sizes!);
        }

        Assert.True(await _silo.Grains.GetGrain<IBillGrain>("whole3").Read(name) is { Count: 7, Limit: null, Remark: null });
    }

    [Theory]
    [InlineData("json")]
    [InlineData("state")]
    public async Task A_mistyped_member_in_an_exported_line_is_refused(string name)
    {
        await _silo.SucceedAsync("import", _silo.Save(Line($"mistyped-{name}", name, Good)));
        var line = (await _silo.LinesAsync($"mistyped-{name}")).Single().ToJsonString();

        var edited = _silo.Save(line.Replace("Total", "Totl", StringComparison.Ordinal));
        await _silo.FailAsync(2, "Totl", "import", edited, "--overwrite");

        Assert.Equal(19.9m, (await _silo.Grains.GetGrain<IBillGrain>($"mistyped-{name}").Read(name)).Total);
    }

    [Fact]
    public async Task An_edit_that_would_be_lost_or_was_not_meant_is_refused()
    {
        var (grain, value) = (_silo.Grains.GetGrain<IShapeGrain<Computed>>("edits"), new Computed("old", (1L << 53) + 1, 0, 0, default, default));
        await grain.Write(value);
        var lines = (await _silo.LinesAsync("edits")).FindAll(line => (string?)line["name"] == "items");
        Assert.True(JsonNode.DeepEquals(new JsonArray("ä", 7), lines[0]["key"]));

        await _silo.FailAsync(2, "computes this member", Put(line => line["value"]!["Length"] = 9));
        await _silo.FailAsync(2, "has rounded it", Put(line => line["value"]!["Large"] = 1L << 53));
        await _silo.FailAsync(2, "cannot be edited", Put(line => line["key"]![1] = 8));
        var unmarked = Put(line => (line["value"]!["Label"], line["check"], line["key"]) = ("new", null, null));
        await _silo.FailAsync(2, "differ", unmarked);
        await _silo.FailAsync(0, "and not 'value'", [.. unmarked, "--unchecked"]);
        Assert.All(await grain.Read(), read => Assert.Equal(value, read));

        string[] Put(Action<JsonNode> edit)
        {
            var line = lines[0].DeepClone();
            edit(line);
            return ["state", "put", Save([line, lines[1]])];
        }
    }

    [Fact]
    public async Task An_export_is_imported_after_members_were_renamed_and_removed()
    {
        var (before, after) = (_silo.Grains.GetGrain<IShapeGrain<PrivateSetters>>("older"), _silo.Grains.GetGrain<IShapeGrain<LaterSetters>>("older"));
        await before.Write(new(new Random(2)) { Label = "täble" });
        var lines = await _silo.LinesAsync("older");
        lines.ForEach(line => line["grain"] = after.GetGrainId().ToString());

        await _silo.SucceedAsync("import", Save(lines));

        Assert.All(await after.Read(), read => Assert.Equal(("täble", 1), (read.Title, read.Number)));
    }

    [Fact]
    public async Task An_edit_is_refused_if_it_would_drop_a_member_of_another_build()
    {
        var grain = _silo.Grains.GetGrain<IShapeGrain<LaterSetters>>("lacking");
        await _silo.Grains.GetGrain<IShapeGrain<PrivateSetters>>("source-of-lacking").Write(new(new Random(2)));
        var lines = await _silo.LinesAsync("source-of-lacking");
        lines.ForEach(line => line["grain"] = grain.GetGrainId().ToString());
        await _silo.SucceedAsync("import", Save(lines));
        lines = await _silo.LinesAsync("lacking");
        lines.ForEach(line => line["value"]?["Title"] = "edited");

        await _silo.FailAsync(2, "a member that the class of this silo lacks", "import", Save(lines), "--overwrite");
        await _silo.SucceedAsync("import", Save(lines), "--overwrite", "--unchecked");

        Assert.All(await grain.Read(), read => Assert.Equal("edited", read.Title));
    }

    [Fact]
    public async Task An_export_is_imported_after_a_class_was_renamed()
    {
        await _silo.Get<IGrainStorage>("plain")
            .WriteStateAsync("json", GrainId.Create("bill", "renamed-1"), new GrainState<Bill>(new() { Payment = new CardPayment(5) }));

        // The silo records its names in the background.
        using var patience = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        string export;
        while (!(export = await File.ReadAllTextAsync(await _silo.ExportAsync("renamed-1"))).Contains("card-payment", StringComparison.Ordinal))
            await Task.Delay(100, patience.Token);

        await _silo.SucceedAsync("import", _silo.Save(
            export.Replace(nameof(CardPayment), "Former", StringComparison.Ordinal).Replace("renamed-1", "renamed-2", StringComparison.Ordinal)));

        Assert.Equal(new CardPayment(5), (await _silo.Grains.GetGrain<IBillGrain>("renamed-2").Read("json")).Payment);
    }

    [Fact]
    public async Task An_export_from_a_wrong_clock_expires_nothing()
    {
        var items = _silo.Get<IReplicationGroup>().GetDictionary(new DictionaryReference<int, int>(GrainId.Create("owner", "time"), "items"));
        await items.SetAsync(1, 1, timeToLive: TimeSpan.FromDays(7));
        var grain = _silo.Grains.GetGrain<IBillGrain>("ahead");
        var file = _silo.Save(
            """{"export":1}""", Line("ahead", "state", Good), $$"""{"end":true,"time":"{{DateTime.UtcNow.AddDays(30):O}}"}""");

        await _silo.FailAsync(1, "--keep-time", "import", file, "--check");
        await _silo.FailAsync(1, "Nothing was written", "import", file);
        Assert.Equal(0, (await grain.Read("state")).Points);
        await _silo.SucceedAsync("import", file, "--keep-time");

        Assert.Equal((2, 1), ((await grain.Read("state")).Points, await items.CountAsync()));
    }

    [Fact]
    public async Task Typed_keys_reach_their_grains_and_ambiguous_ones_are_explained()
    {
        var id = Guid.NewGuid();
        var printed = await _silo.SucceedAsync("import", _silo.Save(
            """{"grainType":"order","integerKey":100,"name":"order","value":{"Notes":[{}]}}""",
            $$"""{"grainType":"ticket","guidKey":"{{id}}","stringKey":"eu","name":"text","value":{"Text":"a"} }"""));

        Assert.DoesNotContain("hexadecimal", printed, StringComparison.Ordinal);
        Assert.Equal(1, await _silo.Grains.GetGrain<IOrderGrain>(100).CountNotes());
        Assert.Equal("a", await _silo.Grains.GetGrain<ITicketGrain>(id, "eu").Read());
        await _silo.FailAsync(0, "the key 16", "import", "--check", _silo.Save("""{"grain":"order/10","name":"order","value":{}}"""));
        await _silo.FailAsync(2, "'stringKey'", "import", _silo.Save("""{"grainType":"bill","integerKey":42,"name":"json","value":{}}"""));
    }

    private static string Line(string key, string name, string value) => $$"""{"grain":"bill/{{key}}","name":"{{name}}","value":{{value}}}""";

    private static JsonNode? Reversed(JsonNode? node) => node is JsonObject members
        ? new JsonObject(members.Reverse().Select(member => KeyValuePair.Create(member.Key, Reversed(member.Value))))
        : node?.DeepClone();

    private string Save(IEnumerable<JsonNode> lines) => _silo.Save(lines.Select(line => line.ToJsonString()));
}
