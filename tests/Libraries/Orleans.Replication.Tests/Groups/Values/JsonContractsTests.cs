using System.Collections.Immutable;
using System.ComponentModel;
using System.Net;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Newtonsoft.Json;
using Newtonsoft.Json.Converters;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.Values;
using Orleans.Replication.Tests.Providers.States;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Groups.Values;

/// <summary>Our JSON beside Orleans' own, with which earlier releases and other providers read and write.</summary>
public sealed class JsonContractsTests : IDisposable
{
    private readonly OrdinaryCodeTests.Entries _log = new();
    private readonly OrleansJsonSerializerOptions _options = new();
    private readonly LoggerFactory _loggers;
    private readonly JsonGrainStorageSerializer _stock;

    public JsonContractsTests()
    {
        _options.JsonSerializerSettings.Converters = [new IPAddressConverter(), new GrainIdConverter()];
        (_loggers, _stock) = (new([_log]), new(new(Options.Create(_options))));
    }

    private IGrainStorageSerializer Ours => field ??= JsonContracts.AddTo(_stock, new(_loggers), new(_loggers));

    public void Dispose()
    {
        _loggers.Dispose();
        _log.Dispose();
    }

    [Fact]
    public void Defaults_replace_initial_values_without_a_warning()
    {
        Assert.Equivalent(Initialized.Emptied(), ReadBack(Initialized.Emptied()), strict: true);
        Assert.Equivalent(new Initialized(), ReadBack(new Initialized()), strict: true);
        Assert.Empty(_log);
    }

    [Fact]
    public void An_earlier_release_reads_a_new_record_like_its_own() => Assert.Equivalent(
        _stock.Deserialize<Initialized>(_stock.Serialize(Initialized.Emptied())),
        _stock.Deserialize<Initialized>(Ours.Serialize(Initialized.Emptied())),
        strict: true);

    [Fact]
    public void A_record_without_a_member_gets_its_initial_value() =>
        Assert.Equivalent(new Initialized(), Ours.Deserialize<Initialized>(new BinaryData("""{"Limits":{}}""")), strict: true);

    [Fact]
    public void A_shared_initial_object_is_not_changed()
    {
        Assert.Equal(5, ReadBack(new Wallet { Balance = new(5) }).Balance.Amount);
        Assert.Equal(0, Money.Zero.Amount);
    }

    [Fact]
    public void Singletons_are_not_changed_and_an_unchanged_one_keeps_its_identity()
    {
        var changed = ReadBack(new Customer { Points = 20, Bought = Tier.Gold, Status = Status.Paid });

        Assert.Equal(("gold", "basic", "open"), (changed.Bought.Name, Tier.Basic.Name, Status.Open.Name));
        Assert.Same(Tier.Basic, ReadBack(new Customer()).Bought);
        Assert.Single(_log.Of(LogLevel.Warning, "Customer.Status is not read"));
    }

    [Fact]
    public void What_a_class_derives_behind_a_private_setter_still_works()
    {
        var read = Ours.Deserialize<Customer>(_stock.Serialize(new Customer { Points = 1, Items = { 1 } }))!;
        read.Items.Add(2);

        Assert.Same(Status.Paid, read.Derived);
        Assert.Equal([1, 2], read.View);
    }

    [Fact]
    public void Other_classes_keep_their_bytes_and_their_comparers()
    {
        var plain = new Plain { Link = new(null, default), Names = { "a" }, Lines = null! };

        Assert.Equal($"{_stock.Serialize(plain)}", $"{Ours.SerializeFormer(plain)}");
        var ofVersion9 = JsonContracts.AddTo(_stock, new(_loggers), new(_loggers), mayUseNewest: () => false).Serialize(plain);
        Assert.Equal($"{_stock.Serialize(plain)}"[..^1] + ""","$exact":true}""", $"{ofVersion9}");
        Assert.Empty(Ours.Deserialize<Plain>(ofVersion9)!.Lines);
        Assert.True(ReadBack(plain) is { Lines: null } read && read.Names.Contains("A"));
        Assert.Empty(_log);
    }

    [Fact]
    public void A_default_that_a_converter_cannot_read_is_logged_once_and_the_record_stays_readable()
    {
        ReadBack(ReadBack(new Remaining { Address = null }));

        Assert.Single(_log.Of(LogLevel.Warning, "Remaining.Address "));
    }

    [Fact]
    public void A_resolver_of_the_application_stays()
    {
        _options.JsonSerializerSettings.ContractResolver = new CamelCasePropertyNamesContractResolver();

        Assert.Same(_stock, Ours);
        Assert.Single(_log.Of(LogLevel.Warning, nameof(CamelCasePropertyNamesContractResolver)));
    }

    [Fact]
    public void Known_ways_to_an_unreadable_record_are_refused_also_without_the_checks()
    {
        var writer = new ProviderValues(Ours);

        AssertRefused(new Validated(), new Validated().Reset());
        AssertRefused<IReadOnlyList<int>[]>([[]], [[1, 2]]);
        AssertRefused<Dictionary<string, int>>([], new() { ["$type"] = 1 });

        void AssertRefused<T>(T first, T second)
        {
            writer.Write(first, "It");
            Assert.Throws<ArgumentException>(() => writer.Write(second, "It"));
        }
    }

    private T ReadBack<T>(T value) => Ours.Deserialize<T>(Ours.Serialize(value))!;

    internal sealed class Initialized
    {
        public bool Enabled { get; set; } = true;

        public decimal Credit { get; init; } = 100;

        public int? Limit { get; set; } = 5;

        public string? Note { get; set; } = "new";

        public TimeSpan Pause { get; set; } = TimeSpan.FromSeconds(1);

        [JsonConverter(typeof(StringEnumConverter))]
        public DayOfWeek Day { get; set; } = DayOfWeek.Monday;

        [DefaultValue(7)]
        public int Declared { get; set; }

        public (int From, int To) Range { get; set; } = (1, 2);

        public IList<string> Roles { get; set; } = ["reader"];

        public Limits Limits { get; set; } = new() { Max = 10 };

        public Price Price { get; set; } = new(3);

        public Loan? Loan { get; set; }

        [Id(0)]
        public int Private { get; private set; }

        public static Initialized Emptied() => new()
        {
            Enabled = false,
            Credit = 0,
            Limit = null,
            Note = null,
            Pause = default,
            Day = default,
            Declared = 7,
            Range = default,
            Roles = [],
            Limits = new(),
            Price = new(4),
            Loan = new(100) { Open = 0 },
            Private = 5,
        };
    }

    internal sealed class Limits
    {
        public int Max { get; set; }
    }

    internal sealed class Price(int cents)
    {
        public int Cents { get; } = cents;
    }

    internal sealed record Loan(decimal Amount)
    {
        public decimal Open { get; set; } = Amount;

        public IPAddress? Origin { get; set; }

        public GrainId Lender { get; set; }
    }

    internal sealed record Money(decimal Amount)
    {
        public static Money Zero { get; } = new(0);
    }

    internal sealed class Wallet
    {
        public Money Balance { get; set; } = Money.Zero;
    }

    internal sealed record Link(IPAddress? Address, GrainId Grain);

    internal sealed class Plain
    {
        public int Positive { get; set => field = value > 0 ? value : throw new ArgumentOutOfRangeException(nameof(value)); }

        public Link? Link { get; set; }

        public string Text { get; set; } = "";

        public List<int> Lines { get; set; } = [];

        public ImmutableList<int> Started { get; set; } = [1];

        public ImmutableArray<int> Frozen { get; set; } = [];

        public HashSet<string> Names { get; } = new(StringComparer.OrdinalIgnoreCase);
    }

    internal sealed class Remaining
    {
        public int Hidden { get; private set; }

        [Id(0)] public HashSet<int> Set { get; set; } = [1];

        [Id(1)] public Dictionary<int, int> Map { get; set; } = new() { [1] = 1 };

        [Id(2)] public List<int> Fixed { get; } = [1];

        [Id(3)] public IPAddress? Address { get; set; } = IPAddress.Parse("127.0.0.1");

        [Id(4)] public Stack<int>? Undo { get; set; }

        [Id(5)] public Guid Created { get; } = Guid.NewGuid();

        public Enclosed Enclosed { get; set; } = new();
    }

    [GenerateSerializer]
    internal sealed class Enclosed
    {
        [Id(1)] private readonly List<int> _items = [];

        public IReadOnlyList<int> Items => _items;

        [Id(0)] internal int Inner { get; set; }
    }

    internal sealed class Tier(string name)
    {
        public static Tier Basic { get; } = new("basic");

        public static Tier Gold { get; } = new("gold");

        [Id(0)] public string Name { get; private set; } = name;
    }

    internal sealed class Status
    {
        private Status(string name) => Name = name;

        public static Status Open { get; } = new("open");

        public static Status Paid { get; } = new("paid");

        [Id(0)] public string Name { get; private set; }
    }

    internal sealed class Customer
    {
        public Customer() => View = Items.AsReadOnly();

        public Tier Earned => Points > 10 ? Tier.Gold : Tier.Basic;

        public Tier Bought { get; set; } = Tier.Basic;

        public Status Status { get; set; } = Status.Open;

        [Id(0)] public Status? Derived { get; private set; }

        public int Points { get; set => (field, Derived) = (value, Status.Paid); }

        public List<int> Items { get; } = [];

        [Id(1)] public IReadOnlyList<int> View { get; private set; }
    }

    internal sealed class Validated
    {
        private int _count = 1;

        public int Count { get => _count; set => _count = value > 0 ? value : throw new ArgumentOutOfRangeException(nameof(value)); }

        public Validated Reset()
        {
            _count = 0;
            return this;
        }
    }
}
