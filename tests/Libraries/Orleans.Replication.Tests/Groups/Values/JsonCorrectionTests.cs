using System.Runtime.Serialization;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Newtonsoft.Json;
using Newtonsoft.Json.Converters;
using Orleans.Replication.Internals;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Tests.Providers.States;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Groups.Values;

/// <summary>What the generated classes do not show: errors, warnings, threads, and callers that only have the settings.</summary>
public sealed class JsonCorrectionTests : IDisposable
{
    private readonly OrdinaryCodeTests.Entries _log = new();
    private readonly LoggerFactory _loggers;
    private readonly IGrainStorageSerializer _ofOptions;
    private readonly JsonSerializerSettings _settings;

    public JsonCorrectionTests()
    {
        var stock = new JsonGrainStorageSerializer(new(Options.Create(new OrleansJsonSerializerOptions())));
        _loggers = new([_log]);
        _ofOptions = JsonContracts.AddTo(stock, new(_loggers), new(_loggers));
        _settings = StorageSerializers.FindJson(new(_loggers), _ofOptions)!;
    }

    public void Dispose()
    {
        _loggers.Dispose();
        _log.Dispose();
    }

    [Theory]
    [InlineData("""{"Last":{"Amount":"much"}}""")]
    [InlineData("""{"Last":{"$type":"Former.Money, Former","Amount":1}}""")]
    [InlineData("""{"Balance":{"Amount":"much"}}""")]
    public void An_error_in_a_skipped_object_is_thrown(string json) =>
        Assert.ThrowsAny<JsonException>(() => Read<Account>(new(json)));

    [Fact]
    public void An_object_that_JSON_cannot_create_is_skipped_with_a_warning()
    {
        Assert.Empty(Read<Account>(_ofOptions.SerializeFormer(new Account().Rank())).Top);
        Assert.Single(_log.Of(LogLevel.Warning, "Account.Top is not read"));
    }

    [Fact]
    public void A_getter_that_uses_the_clock_does_not_prevent_a_correction() =>
        Assert.Equal(new(5), Read<Account>(new("""{"Last":{"Amount":5},"Overdue":[]}""")).Last);

    [Theory]
    [InlineData("""{"Accounts":[{"Number":-1},{"Last":{"Amount":5}}]}""")]
    [InlineData("""{"Accounts":[{"$id":"1","Number":-1},{"$id":"2","Last":{"Amount":5}}]}""")]
    public void A_callback_that_removes_items_does_not_hide_a_loss(string json) =>
        Assert.Equal(new(5), Assert.Single(Read<Bank>(new(json)).Accounts).Last);

    [Fact]
    public void The_order_of_items_does_not_leave_a_number_unread()
    {
        var bank = Read<Bank>(new("""{"Accounts":[{"Number":5},{"Number":1}]}"""));

        Assert.Equal([1, 5], bank.Accounts.Select(account => account.Number));
    }

    [Fact]
    public void A_list_that_its_getter_creates_is_read_without_a_warning()
    {
        Assert.Equal([1], Read<Basket>(_ofOptions.SerializeFormer(new Basket { Lines = { 1 } })).Lines);
        Assert.Empty(_log);
    }

    [Fact]
    public void A_skipped_member_stays_out_of_the_extension_data()
    {
        var read = Read<Extended>(new("""{"Lines":[1],"Shown":[1],"Codes":[],"Unknown":1}"""));

        Assert.Equal(["Unknown"], read.More.Keys);
    }

    [Fact]
    public void A_new_member_of_an_initial_object_causes_no_warning()
    {
        Assert.Equal(1, Read<Extended>(new("""{"Account":{}}""")).Account.Number);
        Assert.Empty(_log);
    }

    [Fact]
    public void A_getter_of_the_values_above_a_dictionary_does_not_hide_them() =>
        Assert.Equal([new(5)], Read<Prices>(_ofOptions.SerializeFormer(new Prices { ByDay = { [1] = new(5) } })).All);

    [Fact]
    public void A_former_name_reaches_an_object_that_starts_shared() =>
        Assert.Equal(5, Read<Invoice>(new("""{"Fee":{"Pence":5}}""")).Fee.Cents);

    [Fact]
    public void A_singleton_that_JSON_cannot_create_does_not_lock_its_state()
    {
        Assert.Same(JsonContractsTests.Status.Open, Read<Invoice>(new("""{"Status":{"Name":"paid"}}""")).Status);
        Assert.Single(_log.Of(LogLevel.Warning, "Invoice.Status is not read"));
    }

    [Fact]
    public void Threads_do_not_see_the_corrections_of_each_other() => Parallel.For(0, 2000, number =>
    {
        var account = Read<Account>(new($$$"""{"Balance":{"Amount":{{{number % 2}}}}}"""));

        Assert.Equal(number % 2, account.Balance.Amount);
        Assert.Equal(number % 2 == 0, ReferenceEquals(Money.Zero, account.Balance));
    });

    [Fact]
    public async Task The_serializer_of_the_options_keeps_digits_and_dates()
    {
        var at = new DateTimeOffset(2026, 1, 2, 3, 4, 5, TimeSpan.FromHours(7));
        var values = Enumerable.Range(0, 300)
            .Select(number => (number + 0.1234567890123456789012m, 1e300, -1e-300, "2026-01-02T03:04:05+07:00", at, ulong.MaxValue))
            .ToList();
        var record = _ofOptions.Serialize(values);

        Assert.Equal($"{record}", $"{_ofOptions.Serialize(await ReadLikeAsync(values))}");

        ValueTask<T?> ReadLikeAsync<T>(T _) => Assert.IsType<JsonGrainStorageSerializer>(_ofOptions)
            .DeserializeAsync<T>(record.ToStream(), TestContext.Current.CancellationToken);
    }

    [Fact]
    public void A_provider_that_fills_its_own_object_gets_the_stored_values()
    {
        var read = new Account();

        JsonConvert.PopulateObject($"{_ofOptions.Serialize(new Account().Pay(5))}", read, _settings);

        AssertPaid(read);
    }

    [Fact]
    public void A_converter_that_fills_its_own_object_gets_the_stored_values()
    {
        _settings.Converters.Add(new AccountCreator());
        var record = _ofOptions.Serialize(new Account().Pay(5));

        AssertPaid(Read<Account>(record));
        AssertPaid(_ofOptions.Deserialize<Account>(record)!);
    }

    internal static void AssertPaid(Account account)
    {
        Assert.Equal(5, account.Balance.Amount);
        Assert.Same(account.Balance, account.Last);
        Assert.Equal(["new"], account.Tags);
        Assert.Equal(0, Money.Zero.Amount);
    }

    private T Read<T>(BinaryData record)
    {
        Assert.True(JsonContracts.TryRead(_settings, record, out T? value));
        return value!;
    }

    [GenerateSerializer]
    internal sealed record Money(decimal Amount)
    {
        public static Money Zero { get; } = new(0);
    }

    [GenerateSerializer]
    internal sealed class Account
    {
        [Id(0)] public int Number { get; private set; } = 1;

        [Id(1)] public Money Balance { get; set; } = Money.Zero;

        [Id(2)] public Money? Last { get; private set; }

        [Id(3)] public IReadOnlyList<int> Top { get; private set; } = [];

        [Id(4)] public List<string> Tags { get; set; } = ["new"];

        public Money[] Overdue => Last is null ? [] : [Last];

        public Account Pay(decimal amount)
        {
            Balance = new(amount);
            Last = Balance;
            return this;
        }

        public Account Rank()
        {
            Top = [1, 2];
            return this;
        }
    }

    internal sealed class Extended
    {
        [Id(0)] public List<int> Lines { get; set; } = [];

        [Id(1)] public int[] Codes { get; private set; } = [];

        [Id(2)] public Account Account { get; private set; } = new();

        public IReadOnlyList<int> Shown => Lines;

        [JsonExtensionData]
        public Dictionary<string, object> More { get; } = [];
    }

    internal sealed class Prices
    {
        public IEnumerable<Money> All => ByDay.Values;

        public Dictionary<int, Money> ByDay { get; set; } = [];
    }

    internal sealed class Fee
    {
        public static Fee None { get; } = new();

        public int Cents { get; set; }

        public int Pence { set => Cents = value; }
    }

    internal sealed class Invoice
    {
        public Fee Fee { get; set; } = Fee.None;

        public JsonContractsTests.Status Status { get; set; } = JsonContractsTests.Status.Open;
    }

    internal sealed class Bank
    {
        public List<Account> Accounts { get; set; } = [];

        [OnDeserialized]
        private void Tidy(StreamingContext _) => Accounts = [.. Accounts.Where(one => one.Number > 0).OrderBy(one => one.Number)];
    }

    [GenerateSerializer]
    internal sealed class Basket
    {
        [Id(0)] private List<int>? _lines;

        public List<int> Lines => _lines ??= [];
    }

    private sealed class AccountCreator : CustomCreationConverter<Account>
    {
        public override Account Create(Type objectType) => new();
    }
}
