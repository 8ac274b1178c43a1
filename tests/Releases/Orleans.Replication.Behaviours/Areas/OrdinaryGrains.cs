using Newtonsoft.Json;
using Newtonsoft.Json.Converters;
using Orleans.Storage;

namespace Behaviours.Areas;

/// <summary>The providers for ordinary grains: storage, reminders, journals, transactions and the directory.</summary>
public static class OrdinaryGrains
{
    [Behaviour]
    public static async Task GrainStorage(Facts facts, Cluster cluster)
    {
        var storage = cluster.Silos[0].GetRequiredKeyedService<IGrainStorage>("Default");
        var (first, second) = (await ReadAsync(), await ReadAsync());
        facts.Note("before a write", (first.RecordExists, first.ETag, first.State));
        first.State!.Items.Add("tea");
        await storage.WriteStateAsync("basket", facts.Grain, first);
        await facts.Try("a second first write", () => storage.WriteStateAsync("basket", facts.Grain, second));
        await facts.Try("a clear without the etag", () => storage.ClearStateAsync("basket", facts.Grain, second));
        var read = await ReadAsync();
        facts.Note("after a write", (read.RecordExists, read.ETag == first.ETag, read.State));
        await facts.Try("a read as another type", () => storage.ReadStateAsync("basket", facts.Grain, new GrainState<int>()));
        var listed = await cluster.Get<IStateListing>().ListAsync(facts.Grain.Type, facts.Name).ToListAsync();
        facts.Note("the listing", listed.Select(state => (state.Provider, state.Name, state.Bytes)));

        await storage.ClearStateAsync("basket", facts.Grain, read);
        var cleared = await ReadAsync();
        facts.Note("after a clear", (cleared.RecordExists, cleared.ETag is not null, cleared.State));
        await facts.Try("a write with the etag from before", () => storage.WriteStateAsync("basket", facts.Grain, first));
        await storage.WriteStateAsync("basket", facts.Grain, read);
        facts.Note("a write by the caller that has cleared", (await ReadAsync()).RecordExists);

        async Task<GrainState<Basket>> ReadAsync()
        {
            var state = new GrainState<Basket>(new Basket());
            await storage.ReadStateAsync("basket", facts.Grain, state);
            return state;
        }
    }

    /// <summary>
    /// The program wraps the default provider. Later, a test of it replaces that provider, which has data then.
    /// </summary>
    [Behaviour]
    public static async Task WrappedAndReplacedStorage(Facts facts)
    {
        var replaces = false;
        await using var cluster = await Cluster.StartAsync(silo =>
        {
            var create = silo.Services.Last(
                service => service.ServiceType == typeof(IGrainStorage) && "Default".Equals(service.ServiceKey))
                .KeyedImplementationFactory!;
            if (replaces)
                silo.AddMemoryGrainStorageAsDefault();
            else
                silo.Services.AddKeyedSingleton<IGrainStorage>(
                    "Default", (services, key) => new Wrapper((IGrainStorage)create(services, key)));
        });
        await cluster.Grain<ICartGrain>("1").Add("tea");
        await cluster.RestartAsync();
        facts.Note("through the wrapper", await cluster.Grain<ICartGrain>("1").Items());

        replaces = true;
        await facts.Try("in the replacement", async () =>
        {
            await cluster.RestartAsync();
            await cluster.Grain<ICartGrain>("1").Add("milk");
            return await cluster.Grain<ICartGrain>("1").Items();
        });
    }

    /// <summary>
    /// The program has JSON settings of its own. A getter of its state works only after the grain has set it up.
    /// </summary>
    [Behaviour(Alone = true)]
    public static async Task ReadCallsGetters(Facts facts)
    {
        JsonConvert.DefaultSettings = () => new JsonSerializerSettings { Converters = { new StringEnumConverter() } };
        try
        {
            await using var cluster = await Cluster.StartAsync();
            await cluster.Grain<IInvoiceGrain>("1").SetHours(4);
            await cluster.RestartAsync();
            await facts.Try("the amount after a restart", cluster.Grain<IInvoiceGrain>("1").Amount);
        }
        finally
        {
            JsonConvert.DefaultSettings = null;
        }
    }

    /// <summary>A test of an application replaces the provider by a later registration.</summary>
    [Behaviour]
    public static async Task ReplacedProvider(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(silo => silo.AddMemoryGrainStorageAsDefault());
        await cluster.Grain<ICartGrain>("1").Add("tea");
        facts.Note("the grain", await cluster.Grain<ICartGrain>("1").Items());
        facts.Note("states in the group", await cluster.Get<IStateListing>().ListAsync(GrainType.Create("cart")).CountAsync());
    }

    [Behaviour]
    public static async Task Reminders(Facts facts, Cluster cluster)
    {
        var grain = cluster.Grain<IAlarmGrain>(facts.Name);
        await grain.Set("daily", TimeSpan.FromDays(1));
        await grain.Set("often", TimeSpan.FromDays(1));
        await grain.Set("often", TimeSpan.FromSeconds(1));
        facts.Note("registered", await grain.Names());
        await Wait.For("a reminder ticks", async () => await grain.LastTick() is not null);
        facts.Note("the tick", await grain.LastTick());
        await grain.Remove("often");
        facts.Note("after a removal", await grain.Names());

        var table = cluster.Get<IReminderTable>();
        facts.Note("a removal with a wrong etag", await table.RemoveRow(grain.GetGrainId(), "daily", "1"));
        facts.Note("the stored period", (await table.ReadRow(grain.GetGrainId(), "daily"))?.Period);
    }

    [Behaviour]
    public static async Task OrleansTransactions(Facts facts, Cluster cluster)
    {
        var (from, to) = (cluster.Grain<IAccountGrain>($"{facts.Name}-from"), cluster.Grain<IAccountGrain>($"{facts.Name}-to"));
        await from.Add("coin");
        await from.Give(to, "coin");
        await facts.Try("a transaction that throws", () => from.Give(to, "note"));
        facts.Note("the accounts", (await from.Items(), await to.Items()));
    }

    [Behaviour]
    public static async Task KeptAfterRestart(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync();
        foreach (var grain in Lists())
        {
            await grain.Add("a");
            await grain.Add("b");
        }

        await cluster.Grain<IAccountGrain>("1").Add("coin");
        await cluster.Grain<IAlarmGrain>("1").Set("daily", TimeSpan.FromDays(1));
        var version = await cluster.Group.State<Stock>(facts).WriteAsync(new Stock(3));
        await cluster.Get<IReplicationHost>().GetGroup(ReplicationGroups.Default).TakeSnapshotAsync();
        await Queue().EnqueueManyAsync([1, 2]);
        await Queue().DequeueAsync();
        var token = await cluster.Grain<ICartGrain>("1").FencingToken();

        await cluster.RestartAsync();
        var lists = await Task.WhenAll(Lists().Select(grain => grain.Items()));
        facts.Note("grain storage, journal, durable list", lists);
        facts.Note("a transactional state", await cluster.Grain<IAccountGrain>("1").Items());
        facts.Note("reminders", await cluster.Grain<IAlarmGrain>("1").Names());
        var state = await cluster.Group.State<Stock>(facts).ReadVersionedAsync();
        facts.Note("a replicated state, and whether its version is the same", (state.Value, state.Version == version));
        facts.Note("a queue", (await Queue().DequeueAsync(), await Queue().EnqueueAsync(3)));
        facts.Note("the fencing token rises", await cluster.Grain<ICartGrain>("1").FencingToken() > token);

        IReplicatedQueue<int> Queue() => cluster.Group.GetQueue(new LogReference<int>(facts.Grain, "queue"));

        IListGrain[] Lists() =>
            [cluster.Grain<ICartGrain>("1"), cluster.Grain<IDiaryGrain>("1"), cluster.Grain<INotesGrain>("1")];
    }

    [Behaviour]
    public static async Task Limits(Facts facts)
    {
        await facts.Try("an unknown setting", () => StartAndStopAsync("NoSuchOption=1"));
        await facts.Try("a time without a unit", () => StartAndStopAsync("SessionTimeout=5"));
        await using var cluster = await Cluster.StartAsync(settings: ["MaxCommandBytes=65536", "MaxBatchBytes=65536"]);
        var (large, fitting) = (new string('x', 70_000), new string('x', 60_000));
        await facts.Try("grain storage above the limit", () => cluster.Grain<ICartGrain>("large").Add(large));
        await facts.Try("a state above the limit", () => cluster.Group.State<string>(facts).WriteAsync(large).AsTask());
        await cluster.Grain<ICartGrain>("fitting").Add(fitting);
        await cluster.Group.State<string>(facts).WriteAsync(fitting);
        facts.Note("a state below the limit", (await cluster.Group.State<string>(facts).ReadAsync()).Length);
        await facts.Try("a group that does not exist", () => cluster.Get<IReplicationHost>().GetGroup("missing").TakeSnapshotAsync());

        static async Task StartAndStopAsync(string setting) =>
            await (await Cluster.StartAsync(settings: [setting])).DisposeAsync();
    }

    private sealed class Wrapper(IGrainStorage inner) : IGrainStorage
    {
        public Task ReadStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState) =>
            inner.ReadStateAsync(stateName, grainId, grainState);

        public Task WriteStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState) =>
            inner.WriteStateAsync(stateName, grainId, grainState);

        public Task ClearStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState) =>
            inner.ClearStateAsync(stateName, grainId, grainState);
    }
}
