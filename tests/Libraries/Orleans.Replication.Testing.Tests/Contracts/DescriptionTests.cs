using System.Collections.Concurrent;
using System.ComponentModel;
using System.Globalization;
using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Configuration;
using Orleans.EventSourcing;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Serialization.Contracts;
using Orleans.Replication.Testing.Silos;
using Orleans.Replication.TestSupport;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Testing.Tests.Contracts;

/// <summary>
/// The description of contracts does not disturb an application. The grain classes are private, so that only these silos have them.
/// </summary>
[Trait("Takes", "medium")]
public sealed class DescriptionTests(Builds builds) : IClassFixture<Builds>, IDisposable
{
    private static byte? _fetchedKey;

    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory();

    internal interface IKeeper : IGrainWithStringKey
    {
        Task Save();

        Task<string?> Load();
    }

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task A_resolver_that_a_startup_task_prepares_reads_its_names()
    {
        var names = new StoredNames();

        using var host = await StartAsync<AccountGrain>(
            silo => UseResolver(silo, names), prepare: () => names.Table[nameof(Account.Balance)] = "bal");
        await host.Services.GetRequiredKeyedService<IGrainStorage>("Default").WriteStateAsync(
            "state", KeeperOf(host).GetGrainId(), new GrainState<Dictionary<string, int>>(new() { ["bal"] = 500 }));

        Assert.Equal("500", await KeeperOf(host).Load());
        await host.StopAsync(TestContext.Current.CancellationToken);
    }

    [Fact]
    public async Task A_converter_gets_the_key_that_a_startup_task_fetches_and_its_state_is_noted_before_the_first_write()
    {
        using var host = await StartAsync<CustomerGrain>(prepare: () => _fetchedKey = 7);
        Assert.Single(Noted(host).States);

        await KeeperOf(host).Save();

        Assert.Equal("DE12", await KeeperOf(host).Load());
        await host.StopAsync(TestContext.Current.CancellationToken);
    }

    [Fact]
    public async Task A_static_constructor_may_register_a_type_converter()
    {
        using var host = await StartAsync<LineGrain>(silo => UseResolver(silo, new CamelCasePropertyNamesContractResolver()));

        await KeeperOf(host).Save();

        Assert.Equal("A-1", await KeeperOf(host).Load());
        await host.StopAsync(TestContext.Current.CancellationToken);
    }

    [Fact]
    public async Task A_deferred_state_is_noted_with_the_names_that_a_startup_task_has_prepared()
    {
        var names = new StoredNames();

        using var host = await StartAsync<AccountGrain>(
            silo => UseResolver(silo, names), prepare: () => names.Table[nameof(Account.Balance)] = "bal");
        var contract = Assert.Single(Noted(host).States).Value.Unpack()!;

        Assert.Contains("member bal int", ContractText.Write(contract), StringComparison.Ordinal);
        await host.StopAsync(TestContext.Current.CancellationToken);
    }

    [Fact]
    public async Task A_state_that_cannot_be_described_is_opaque_and_the_silo_stays_healthy()
    {
        using var host = await StartAsync<SumGrain>(silo => silo.AddRaftLogConsistencyProviderAsDefault());

        await KeeperOf(host).Save();

        Assert.Equal("3", await KeeperOf(host).Load());
        Assert.Null(host.Services.GetRequiredService<LifecycleLoops>().Problem);
        Assert.True(Assert.Single(Noted(host).States).Value.Unpack()!.States.Values.Single().Type.IsOpaque);
        await host.StopAsync(TestContext.Current.CancellationToken);
    }

    [Fact]
    public void A_generic_class_that_nests_itself_in_three_ways_has_a_small_contract() =>
        Assert.Equal(257, builds.Describe(Builds.Json, typeof(Field<int>)).Types.Count());

    [Fact]
    public void Many_instances_of_a_generic_class_that_does_not_nest_itself_are_all_described() =>
        Assert.Equal(1 + 7 + (7 * 7) + (7 * 7 * 6), builds.Describe(Builds.Json, typeof(Book)).Types.Count());

    private static CatalogContracts Noted(IHost host) =>
        ContractTable.ReadLocal(host.Services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default));

    private static IKeeper KeeperOf(IHost host) => host.Services.GetRequiredService<IGrainFactory>().GetGrain<IKeeper>("ann");

    private static void UseResolver(ISiloBuilder silo, IContractResolver resolver) =>
        silo.Configure<OrleansJsonSerializerOptions>(json =>
        {
            json.JsonSerializerSettings.ContractResolver = resolver;
            json.JsonSerializerSettings.TypeNameHandling = TypeNameHandling.Auto;
        });

    /// <param name="prepare">Runs in a startup task, after the silo has noted the contracts that it does not defer.</param>
    private async Task<IHost> StartAsync<TGrain>(Action<ISiloBuilder>? configure = null, Action? prepare = null)
    {
        var ports = FreePorts.Take(2);
        IHost host = null!;
        host = TestHosts.Silo(silo =>
        {
            silo.UseLocalhostClustering(ports[0], ports[1]).FoundFreely();
            silo.AddRaftReplication(options => options.DataDirectory = _folder.FullName);
            silo.AddRaftGrainStorageAsDefault();
            silo.AddStartupTask(async (_, _) =>
            {
                await Eventually.HoldsAsync(() => Noted(host).Version > 0, "the silo has noted its contracts");
                prepare?.Invoke();
            });
            silo.Services.PostConfigure<GrainTypeOptions>(types =>
            {
                types.Classes.RemoveWhere(type => type.Assembly == typeof(TGrain).Assembly);
                types.Classes.Add(typeof(TGrain));
            });
            configure?.Invoke(silo);
        });
        await host.StartAsync();
        return host;
    }

    [GenerateSerializer]
    internal sealed class Account
    {
        [Id(0)] public int Balance { get; set; }
    }

    [GenerateSerializer]
    internal sealed class Customer
    {
        [Id(0)] public List<Bank> Banks { get; set; } = [];
    }

    [GenerateSerializer]
    internal sealed class Bank
    {
        [Id(0), JsonConverter(typeof(Masked))] public string? Account { get; set; }
    }

#pragma warning disable ORLEANS0004 // Only JSON stores the item.
    [GenerateSerializer]
    internal sealed class Line
    {
        [Id(0)] public int Count { get; set; }

        public Sku? Item { get; set; }
    }
#pragma warning restore ORLEANS0004

    internal sealed class Sku(string text)
    {
        static Sku() => TypeDescriptor.AddAttributes(typeof(Sku), new TypeConverterAttribute(typeof(SkuText)));

        public override string ToString() => text;
    }

    internal sealed class SkuText : TypeConverter
    {
        public override bool CanConvertFrom(ITypeDescriptorContext? context, Type sourceType) => sourceType == typeof(string);

        public override object ConvertFrom(ITypeDescriptorContext? context, CultureInfo? culture, object value) =>
            new Sku((string)value);
    }

    internal sealed class Masked : JsonConverter<string>
    {
        private static readonly byte Key;

        // An initializer of the field would run only at its first use.
#pragma warning disable CA1065, CA1810
        static Masked() => Key = _fetchedKey ?? throw new InvalidOperationException("The key has not been fetched.");
#pragma warning restore CA1065, CA1810

        public override void WriteJson(JsonWriter writer, string? value, JsonSerializer serializer) =>
            writer.WriteValue(Mask(value!));

        public override string ReadJson(
            JsonReader reader, Type objectType, string? existingValue, bool hasExistingValue, JsonSerializer serializer) =>
            Mask((string)reader.Value!);

        private static string Mask(string text) => string.Concat(text.Select(letter => (char)(letter ^ Key)));
    }

    [GenerateSerializer]
    public sealed record Added(int Amount);

    [GenerateSerializer]
    public sealed class Total
    {
        [Id(0)] public int Sum { get; set; }

        public void Apply(Added added) => Sum += added.Amount;

        public unsafe int Apply(delegate*<int, int> function) => function(Sum);
    }

    internal sealed class Field<T>
    {
        public T? Value { get; set; }

        public Field<List<T>>? Choices { get; set; }

        public Field<T[]>? History { get; set; }

        public Field<Dictionary<string, T>>? ByLanguage { get; set; }
    }

    /// <summary>Leads to 7 × 7 × 6 instances of <see cref="Cell{T}"/>, none of which contains another one.</summary>
    internal sealed record Book(
        Page<int> A, Page<long> B, Page<byte> C, Page<bool> D, Page<char> E, Page<short> F, Page<string> G);

    internal sealed record Page<T>(
        Row<T> A, Row<T[]> B, Row<List<T>> C, Row<Queue<T>> D, Row<Stack<T>> E, Row<HashSet<T>> F, Row<IList<T>> G);

    internal sealed record Row<T>(
        Cell<T[,]> A, Cell<ISet<T>> B, Cell<LinkedList<T>> C, Cell<SortedSet<T>> D, Cell<IEnumerable<T>> E, Cell<Tuple<T>> F);

    internal sealed record Cell<T>(T Value);

    private sealed class StoredNames : DefaultContractResolver
    {
        public ConcurrentDictionary<string, string> Table { get; } = [];

        protected override JsonProperty CreateProperty(MemberInfo member, MemberSerialization memberSerialization)
        {
            var property = base.CreateProperty(member, memberSerialization);
            property.PropertyName = Table.GetValueOrDefault(member.Name, member.Name);
            return property;
        }
    }

    private abstract class Keeper<T>(IPersistentState<T> state, Func<T> sample, Func<T, object?> show) : Grain, IKeeper
    {
        public Task Save()
        {
            state.State = sample();
            return state.WriteStateAsync();
        }

        public async Task<string?> Load()
        {
            await state.ReadStateAsync();
            return Convert.ToString(show(state.State), CultureInfo.InvariantCulture);
        }
    }

    private sealed class AccountGrain([PersistentState("state")] IPersistentState<Account> state)
        : Keeper<Account>(state, () => new(), account => account.Balance);

    private sealed class CustomerGrain([PersistentState("state")] IPersistentState<Customer> state)
        : Keeper<Customer>(state, () => new() { Banks = [new() { Account = "DE12" }] }, customer => customer.Banks[0].Account);

    private sealed class LineGrain([PersistentState("state")] IPersistentState<Line> state)
        : Keeper<Line>(state, () => new() { Item = new("A-1") }, line => line.Item);

    private sealed class SumGrain : JournaledGrain<Total>, IKeeper
    {
        public Task Save()
        {
            RaiseEvent(new Added(3));
            return ConfirmEvents();
        }

        public Task<string?> Load() => Task.FromResult<string?>($"{State.Sum}");
    }
}
