using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.EventSourcing;
using Orleans.Hosting;
using Orleans.Providers;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Providers.Journals;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Providers.Transactions;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Providers.Journals;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Groups.Values;

/// <summary>Each reader of a provider gets the same value from the same stored JSON.</summary>
[Collection(nameof(JsonDefaultsTests))]
public sealed class ReadersAgreeTests(ReadersAgreeTests.Silo silo) : IClassFixture<ReadersAgreeTests.Silo>, IDisposable
{
    private const string Provider = LedgerGrain.ProviderName;

    private readonly IBillsGrain _bills = silo.Grains(0).GetGrain<IBillsGrain>(Guid.NewGuid().ToString());

    public interface IBillsGrain : IGrainWithStringKey
    {
        Task<Bill> FirstAsync();
    }

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private IServiceProvider Services => silo.Services(0);

    private IGroupClient Group => Services.GetRequiredKeyedService<IGroupClient>(ReplicationGroups.Default);

    private GrainId Grain => _bills.GetGrainId();

    private StateSource Source => new(DataNames.Of(DataNames.Storage, Provider), $"{Grain.Type}", "bill");

    public void Dispose() => JsonConvert.DefaultSettings = null;

    [Theory]
    [InlineData("""{"$type":"Former.Bill, Former","TotalCents":5}""", false, "5 30 ")]
    [InlineData("""{"DueDays":0}""", false, "0 0 ")]
    [InlineData("""{"PaidBy":"ann"}""", false, "0 30 ann")]
    [InlineData("""{"total_cents":5}""", true, "5 30 ")]
    [InlineData("""{"$type":"Former.Bill, Former","total_cents":5}""", true, "5 30 ")]
    public async Task All_readers_get_the_same_value(string json, bool hasDefaults, string expected)
    {
        if (hasDefaults)
            UseSnakeCase();
        var stored = Encoding.UTF8.GetBytes(json);

        await AssertStorageReadsAsync(stored, expected);
        Assert.Equal(expected, $"{await ReadEventAsync(stored)}");
        Assert.Equal(expected, $"{await ReadTransactionalAsync(stored)}");
        Assert.Null(await AskToolAsync(DataNames.Journals, stored));
    }

    [Theory]
    [InlineData("""{"TotalCents":5}""", "5 30 ")]
    [InlineData("""{"TotalCents":0,"DueDays":7}""", "0 7 ")]
    [InlineData("""{"$type":"Former.Bill, Former","TotalCents":5}""", "5 30 ")]
    public Task The_readers_of_grain_storage_agree_on_a_state_without_the_defaults(string json, string expected)
    {
        UseSnakeCase();
        return AssertStorageReadsAsync(Encoding.UTF8.GetBytes(json), expected);
    }

    [Theory]
    [InlineData(DataNames.Storage, """{"TotalCents":5,"DueDais":7}""", "DueDais")]
    [InlineData(DataNames.Storage, """{"total_cents":5,"DueDays":7}""", "DueDays")]
    [InlineData(DataNames.Storage, """{"TotalCents":"five"}""", "TotalCents")]
    [InlineData(DataNames.Journals, """{"TotalCents":5}""", "TotalCents")]
    public async Task The_tool_names_a_member_that_the_grain_would_ignore(string kind, string json, string member)
    {
        UseSnakeCase();

        var finding = await AskToolAsync(kind, Encoding.UTF8.GetBytes(json));

        Assert.Contains($"would ignore '{member}'", finding, StringComparison.Ordinal);
    }

    private static void UseSnakeCase() => JsonConvert.DefaultSettings = () => new()
    {
        ContractResolver = new DefaultContractResolver { NamingStrategy = new SnakeCaseNamingStrategy() },
    };

    private async Task AssertStorageReadsAsync(byte[] stored, string expected)
    {
        var key = GrainStorageTable.Key(Provider, Grain, "bill");
        var record = new StateRecord(GrainRecord.Encode(stored), version: 1);
        await Group.ProposeAsync(new(GrainStorageTable.TableName, key, record.Value, 0), Cancelled);

        var state = new GrainState<Bill>();
        await Services.GetRequiredKeyedService<IGrainStorage>(Provider).ReadStateAsync("bill", Grain, state);
        var index = Source.Layout.OpenStates(Source, typeof(BillsGrain), typeof(Bill), Services);
        var query = Source.Layout.OpenDecoder<Bill>(Source, Services);

        Assert.Equal(expected, $"{state.State}");
        Assert.True(index!.TryRead(key, record, out var indexed));
        Assert.Equal(expected, $"{indexed}");
        Assert.Equal(expected, $"{await query!(Grain, key, record, Cancelled)}");
        Assert.Null(await AskToolAsync(DataNames.Storage, stored));
    }

    private async Task<Bill> ReadEventAsync(byte[] stored)
    {
        var journal = new Journal(JournalTable.Header(Provider, Grain), () => Group);
        await journal.AppendAsync(default, Guid.NewGuid(), [stored], Cancelled);
        return await _bills.FirstAsync();
    }

    private async Task<Bill> ReadTransactionalAsync(byte[] stored)
    {
        var writer = new RaftTransactionalStateStorageFactory(
            Provider, new(new FixedBytes(stored)), _ => Group, Services.GetRequiredService<Serializer>());
        await writer.Create<Bill>("bill", Grain)
            .Store(null, new(), [new() { SequenceId = 1, TransactionId = "a", State = new() }], commitUpTo: 1, abortAfter: null);
        var loaded = await RaftTransactionalStateStorageFactory.Create(Services, Provider).Create<Bill>("bill", Grain).Load();
        return loaded.CommittedState;
    }

    /// <summary>Runs the checks of <c>state put</c>. Returns null if the grain would read the value as it is written.</summary>
    private async Task<string?> AskToolAsync(string kind, byte[] stored)
    {
        var values = RecordLayout.Of(DataNames.Of(kind, Provider))!.ValuesOf(Services, Provider)!;
        var format = new ValueFormat<Bill>(values, isJson: true, Services);
        await format.CheckAsync(stored, Cancelled);
        return (await format.FindMisreadingAsync(new(Id: default), stored, Cancelled))?.Text;
    }

    public sealed class Silo() : TestSilos(1, silo => silo
        .AddRaftGrainStorage(Provider).AddRaftLogConsistencyProvider(Provider).AddRaftTransactionalStateStorage(Provider)
        .AddRaftFormerTypeName("Former.Bill", typeof(Bill)));

    [GenerateSerializer]
    public sealed class Bill
    {
        [Id(0)] public int TotalCents { get; set; }

        [Id(1)] public int DueDays { get; set; } = 30;

        [Id(2)] public string? PaidBy { get; private set; }

        public override string ToString() => $"{TotalCents} {DueDays} {PaidBy}";
    }

    [LogConsistencyProvider(ProviderName = Provider)]
    public sealed class BillsGrain : JournaledGrain<List<Bill>, Bill>, IBillsGrain
    {
        public Task<Bill> FirstAsync() => Task.FromResult(State[0]);

        protected override void TransitionState(List<Bill> state, Bill @event) => state.Add(@event);
    }

    private sealed class FixedBytes(byte[] bytes) : IGrainStorageSerializer
    {
        public BinaryData Serialize<T>(T? input) => new(bytes);

        public T? Deserialize<T>(BinaryData input) => default;
    }
}
