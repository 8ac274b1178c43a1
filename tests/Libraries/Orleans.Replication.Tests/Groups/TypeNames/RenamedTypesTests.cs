using System.Collections.Concurrent;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Hosting;
using Orleans.Replication.Providers.Transactions;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Replication.Tests.Providers.Journals;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Storage;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.Tests.Groups.TypeNames;

/// <summary>Records are written with other class names, as another release of the application would, and read again.</summary>
public sealed class RenamedTypesTests(RenamedTypesTests.Silo silo) : IClassFixture<RenamedTypesTests.Silo>
{
    private const string Here = "Orleans.Replication.Tests.Groups.TypeNames.";

    private readonly GrainId _grain = GrainId.Create("shelf", Guid.NewGuid().ToString());

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private OtherRelease Release => silo.Services(0).GetRequiredService<OtherRelease>();

    [Fact]
    public Task A_silo_records_the_aliases_of_the_application() => Wait.UntilAsync("the alias is recorded", async () =>
        await silo.Services(0).GetRequiredService<AliasHistory>().FindAsync(Here + "Jar", Cancelled) is ["Tests.Jar"]);

    [Fact]
    public async Task Declared_classes_are_read_without_a_recorded_alias_also_in_collections()
    {
        const string text = "\"$type\":\"Old.Jar, Old\"";
        var jar = new Jar { Label = text };
        var shelf = new Shelf { Jars = [jar], Rows = [[new() { Label = "row" }]], Boxes = { ["top"] = new() { Content = jar } } };

        var read = await WriteAndReadAsync(shelf, (Here, "Old."), (", Orleans.Replication.Tests", ", Old"));

        Assert.Equal((text, "row"), (read.Jars[0].Label, read.Rows[0][0].Label));
        Assert.Same(read.Jars[0], read.Boxes["top"].Content);
    }

    [Theory]
    [InlineData("Recorded.Can")]
    [InlineData("Tests.Can")]
    [InlineData(Silo.NamedCan)]
    public async Task A_subclass_is_found_by_its_recorded_alias_by_an_alias_with_its_name_or_by_the_setting(string former)
    {
        await RecordAsync("Recorded.Can", "Tests.Can");

        var read = await WriteAndReadAsync(new Shelf { Goods = new Can { Grams = 400 } }, (Here + "Can", former));

        Assert.Equal(400, Assert.IsType<Can>(read.Goods).Grams);
    }

    [Fact]
    public async Task An_unknown_subclass_is_not_read_as_its_base_class()
    {
        var error = await Assert.ThrowsAsync<UnreadableRecordException>(
            () => WriteAndReadAsync(new Shelf { Goods = new Can() }, (Here + "Can", "Unknown.Can")));

        Assert.Contains("AddRaftFormerTypeName(\"Unknown.Can\"", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_error_for_a_class_that_Orleans_does_not_allow_names_the_missing_attribute()
    {
        // Orleans allows the classes of this project without the attribute.
        var unmarked = new Microsoft.Extensions.Hosting.ConsoleLifetimeOptions();

        var error = await Assert.ThrowsAsync<RaftGrainStorageException>(() => WriteAndReadAsync(unmarked));

        Assert.Contains("[GenerateSerializer]", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public Task A_class_with_other_properties_is_not_read_as_the_declared_one() => Assert.ThrowsAsync<UnreadableRecordException>(
        () => WriteAndReadAsync(new Jar { Label = "jam" }, (Here + "Jar", "Other.Bottle"), ("Label", "Volume")));

    [Fact]
    public async Task A_class_with_another_recorded_alias_is_not_read_as_the_declared_one()
    {
        await RecordAsync("Other.Pot", "Tests.Removed");

        await Assert.ThrowsAsync<UnreadableRecordException>(() => WriteAndReadAsync(new Jar { Label = "jam" }, (Here + "Jar", "Other.Pot")));
    }

    [Fact]
    public async Task A_name_that_another_class_had_before_is_refused_unless_the_application_confirms_it()
    {
        await RecordAsync(Here + "Pot", "Tests.Jar");
        await RecordAsync(Here + "Mug", "Tests.Jar");
        await silo.RestartAsync(0);
        await Wait.UntilAsync("the names are read", () => Task.FromResult(silo.Services(0).GetRequiredService<AliasHistory>().Reused.Count > 0));

        var error = await Assert.ThrowsAsync<UnreadableRecordException>(() => WriteAndReadAsync(new Shelf { Goods = new Pot() }));
        Assert.Contains($"{Here}Jar had this name before", error.Message, StringComparison.Ordinal);
        Assert.IsType<Mug>((await WriteAndReadAsync(new Shelf { Goods = new Mug() })).Goods);

        // Only the former class fits here.
        Assert.Equal("jam", (await WriteAndReadAsync(new Jar { Label = "jam" }, (Here + "Jar", Here + "Pot"))).Label);
    }

    [Fact]
    public async Task A_recorded_alias_is_used_where_the_class_that_has_the_name_today_does_not_fit()
    {
        await RecordAsync(Here + nameof(RenamedTypesTests), "Tests.Can");

        var read = await WriteAndReadAsync(new Shelf { Goods = new Can { Grams = 400 } }, (Here + "Can", Here + nameof(RenamedTypesTests)));

        Assert.Equal(400, Assert.IsType<Can>(read.Goods).Grams);
    }

    [Fact]
    public async Task A_journal_with_renamed_events_is_replayed()
    {
        await RecordAsync("Former.Booked", "Orleans.Replication.Tests.Booked");
        var ledger = silo.Grains(0).GetGrain<ILedgerGrain>("renamed", typeof(LedgerGrain).FullName);
        Release.Names = [(typeof(Booked).FullName!, "Former.Booked")];
        await ledger.BookAllAsync([1, 2]);
        Release.Names = [];
        await ledger.BookAsync(4);
        await ledger.LeaveAsync();

        Assert.Equal((7, "", 3), await ledger.ReadAsync());
        Assert.Equal([1, 2, 4], (await ledger.AmountsAsync(0, 3)).ToList());
    }

    [Fact]
    public async Task Committed_and_prepared_transactional_states_are_read()
    {
        var factory = (RaftTransactionalStateStorageFactory)silo.Services(0).GetRequiredService<ITransactionalStateStorageFactory>();
        var storage = factory.Create<Jar>("jar", _grain);
        Release.Names = [(Here + "Jar", "Former.Jar")];
        await storage.Store(null, new(), [Pending(1, "committed"), Pending(2, "prepared")], commitUpTo: 1, abortAfter: null);

        var loaded = await storage.Load();

        Assert.Equal(("committed", "prepared"), (loaded.CommittedState.Label, Assert.Single(loaded.PendingStates).State.Label));

        static PendingTransactionState<Jar> Pending(long sequence, string label) =>
            new() { SequenceId = sequence, TransactionId = label, State = new() { Label = label } };
    }

    [Theory]
    [InlineData("Shop.Basket[]", typeof(Jar))]
    [InlineData("Shop.Box`1", typeof(Box<int>))]
    public void A_former_name_must_be_that_of_one_class(string name, Type type) =>
        Assert.Throws<ArgumentException>(() => new ServiceCollection().AsSilo().AddRaftFormerTypeName(name, type));

    private async Task RecordAsync(string name, string alias)
    {
        await A_silo_records_the_aliases_of_the_application();
        await silo[0].Group.ProposeAsync(TypeNameTable.Add([new(name, alias)]), Cancelled);
    }

    private async Task<T> WriteAndReadAsync<T>(T state, params (string Now, string Then)[] names)
    {
        var storage = silo.Services(0).GetRequiredService<IGrainStorage>();
        var name = Guid.NewGuid().ToString();
        Release.Names = names;
        await storage.WriteStateAsync(name, _grain, new GrainState<T>(state));
        var read = new GrainState<T>();
        await storage.ReadStateAsync(name, _grain, read);
        return read.State!;
    }

    public sealed class Silo() : TestSilos(1, silo => silo
        .AddRaftLogConsistencyProvider(LedgerGrain.ProviderName)
        .AddRaftTransactionalStateStorageAsDefault()
        .AddRaftFormerTypeName(NamedCan, typeof(Can))
        .AddRaftFormerTypeName(Here + "Mug", typeof(Mug))
        .Services.AddSingleton<OtherRelease>().AddSingleton<IGrainStorageSerializer>(services => services.GetRequiredService<OtherRelease>()))
    {
        public const string NamedCan = "Named.Outer+Can";
    }

    /// <summary>Orleans' default serializer, which writes other names.</summary>
    private sealed class OtherRelease(Orleans.Serialization.OrleansJsonSerializer json) : IGrainStorageSerializer
    {
        private readonly JsonGrainStorageSerializer _default = new(json);
        private readonly ConcurrentDictionary<string, BinaryData> _originals = [];

        public (string Now, string Then)[] Names { get; set; } = [];

        public BinaryData Serialize<T>(T? input)
        {
            var own = _default.Serialize(input);
            var renamed = Names.Aggregate(own.ToString(), (text, name) => text.Replace(name.Now, name.Then, StringComparison.Ordinal));
            _originals[renamed] = own;
            return new(renamed);
        }

        /// <summary>The other release checks its own write, and knows its own names.</summary>
        public T? Deserialize<T>(BinaryData input) =>
            _default.Deserialize<T>(JsonWatch.IsChecking ? _originals.GetValueOrDefault(input.ToString(), input) : input);
    }
}

[GenerateSerializer, Alias("Tests.Shelf")]
public sealed class Shelf
{
    [Id(0)] public IList<Jar> Jars { get; set; } = [];

    [Id(1)] public IList<Jar[]> Rows { get; set; } = [];

    [Id(2)] public Dictionary<string, Box<Jar>> Boxes { get; set; } = [];

    [Id(3)] public Goods? Goods { get; set; }
}

/// <summary>Not sealed, but without subclasses.</summary>
[GenerateSerializer, Alias("Tests.Jar")]
public class Jar
{
    [Id(0)] public string Label { get; set; } = "";
}

[GenerateSerializer, Alias("Tests.Box`1")]
public sealed class Box<T>
{
    [Id(0)] public T? Content { get; set; }
}

[GenerateSerializer, Alias("Tests.Goods")]
public class Goods;

[GenerateSerializer, Alias("Tests.Pot")]
public sealed class Pot : Goods;

[GenerateSerializer, Alias("Tests.Mug")]
public sealed class Mug : Goods;

[GenerateSerializer, Alias("Tests.Can")]
public sealed class Can : Goods
{
    [Id(0)] public int Grams { get; set; }
}
