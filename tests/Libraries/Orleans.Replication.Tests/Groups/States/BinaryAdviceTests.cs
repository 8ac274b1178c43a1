using System.Collections;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Serialization.RoundTrips;
using Orleans.Replication.Serialization.Values;
using Orleans.Replication.Tests.Providers.States;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Storage;
using static Orleans.Replication.Tests.Groups.States.StockVersions;
using static Orleans.Replication.Tests.Groups.States.StockVersions.Around;

namespace Orleans.Replication.Tests.Groups.States;

/// <summary>The warnings and remedies for classes that the binary serializer does not keep. The silo is strict.</summary>
[Trait("Takes", "medium")]
public sealed partial class BinaryAdviceTests(BinaryAdviceTests.Silo silo) : IClassFixture<BinaryAdviceTests.Silo>
{
    private const string RecordRemedy = "IncludePrimaryConstructorParameters = false";

    private IServiceProvider Services => silo.Services(0);

    private IReplicationGroup Group => Services.GetRequiredService<IReplicationGroup>();

    [Fact]
    public async Task Each_lost_member_that_no_getter_shows_is_named_once_and_the_write_succeeds()
    {
        var price = new Price(0) { Currency = "NOK", Note = "a", Discount = 5, Cache = 1 };

        Assert.Equal("NOK", (await StoreAsync<Price, Price>(price)).Currency);
        await StoreAsync<List<object>, List<object>>([price]);

        Assert.All((string[])["Note", "Discount"], name => Assert.Single(Warnings($"+Price.{name} is not stored")));
        Assert.Equal(2, Warnings("+Price.").Count());
    }

    [Fact]
    public async Task Each_kind_of_data_refuses_a_lost_member_that_a_getter_shows()
    {
        var values = ProviderValues.Of(Services, DataNames.Journals, "Default");
        var serializer = Services.GetRequiredService<Serializer>();

        var checks = Services.GetRequiredService<WriteChecks>();
        Exception[] errors =
        [
            Assert.Throws<ArgumentException>(() => values.WriteAndRead<object>(new Counted(1), "The event", state: default)),
            Assert.Throws<ArgumentException>(() => EventBatch.Encode(StreamId.Create("a", "b"), [new Counted(1)], context: null, serializer, checks)),
            await Assert.ThrowsAsync<ArgumentException>(() => EditAsync<Counted, Counted>(new(1), "agreed")),
        ];

        Assert.All(errors, error => Assert.Matches(@"\+Counted\.count .* keep the parameter in a field", error.Message));
    }

    [Fact]
    public async Task A_field_that_a_setter_restores_causes_no_warning()
    {
        Assert.Equal(4, (await StoreAsync<Restored, Restored>(new(0) { Count = 4 })).Count);
        Assert.Empty(Warnings("+Restored."));
    }

    [Fact]
    public async Task A_comparison_that_throws_does_not_fail_the_write() =>
        Assert.Equal(4, (await StoreAsync<Cached, Cached>(new() { Count = 4 })).Count);

    [Theory]
    [InlineData("buffer")]
    [InlineData("many buffers")]
    [InlineData("set")]
    [InlineData("chain")]
    public void The_work_of_a_comparison_does_not_grow_with_the_data_that_is_not_stored(string kind)
    {
        var value = new Canvas { Scratch = ScratchOf(kind) };
        var copy = new Canvas { Scratch = ScratchOf(kind) };
        var before = GC.GetAllocatedBytesForCurrentThread();

        Assert.Null(Services.GetRequiredService<WriteChecks>().CompareBinary(value, copy));

        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, 8 << 20);
        Assert.Empty(Warnings("+Canvas.Scratch"));
        Assert.InRange(Warnings("+Canvas has so much data").Count(), kind == "buffer" ? 0 : 1, 1);
    }

    [Fact]
    public async Task A_large_buffer_does_not_hide_a_lost_member()
    {
        await StoreAsync<Sketch, Sketch>(new() { Earlier = 1, Later = 2 });

        Assert.All((string[])["Earlier", "Later"], name => Assert.Single(Warnings($"+Sketch.{name} ")));
        Assert.Empty(Warnings("+Sketch.Scratch"));
    }

    [Fact]
    public async Task The_error_for_a_plain_class_or_base_class_names_the_attribute()
    {
        await AssertRemedyAsync(() => StoreAsync<Bare, Bare>(new()));
        await AssertRemedyAsync(() => StoreAsync<Shelf<Bare>, Shelf<Bare>>(new(new(), 1)));
        await AssertRemedyAsync(() => StoreAsync<OnBare, OnBare>(new()));
        await AssertRemedyAsync(() => EditAsync<OnBare, OnBare>(new(), "bare"));
        await AssertRemedyAsync(() => EditAsync<Shelf<object>, Shelf<object>>(new(new OnBare(), 1), "bare"));

        static async Task AssertRemedyAsync(Func<Task> write) =>
            Assert.Matches(@"\+Bare\b.*Add \[GenerateSerializer\]", (await Assert.ThrowsAnyAsync<Exception>(write)).Message);
    }

    [Fact]
    public async Task A_longer_name_with_the_former_id_only_warns()
    {
        var stored = new AsClass { Available = 10, Sold = 3 };

        Assert.Equal(3, (await EditAsync<AsClass, WithMaximum>(stored, "forth")).MaxSold);
        Assert.Equal(9, (await EditAsync<WithMaximum, AsClass>(new() { MaxSold = 9, Sold = 3 }, "back")).Sold);

        Assert.Contains("'MaxSold'", Assert.Single(Warnings("'forth'")), StringComparison.Ordinal);
        Assert.Contains("'MaxSold'", Assert.Single(Warnings("'back'")), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_name_that_marks_the_former_member_causes_no_warning()
    {
        Assert.Equal(3, (await EditAsync<AsClass, Versioned>(new() { Sold = 3 }, "former")).SoldV1);
        Assert.Equal(3, (await EditAsync<Versioned, AsClass>(new() { SoldV1 = 3 }, "former")).Sold);
        Assert.Empty(Warnings("'former'"));
    }

    [Fact]
    public async Task A_warning_does_not_hide_an_edit_that_is_refused() => await RefactoringTests.RefusedAsync(
        "Available", () => EditAsync<AsClass, WithMaximumAndMove>(new() { Available = 10, Sold = 3 }, "both"));

    [Fact]
    public async Task The_error_for_a_class_that_became_a_record_names_the_option_that_reads_it()
    {
        var stored = new AsClass { Available = 10, Sold = 3 };

        var atRoot = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => EditAsync<AsClass, AsRecord>(stored, "a"));
        var inside = await Assert.ThrowsAsync<ReplicationConfigurationException>(
            () => EditAsync<Shelf<AsClass>, Shelf<AsRecord>>(new(stored, 1), "b"));

        Assert.Contains(RecordRemedy, atRoot.Message, StringComparison.Ordinal);
        Assert.Contains(RecordRemedy, inside.Message, StringComparison.Ordinal);
        Assert.Equal(3, (await EditAsync<Shelf<AsClass>, Shelf<LikeClass>>(new(stored, 1), "c")).Item.Sold);
    }

    /// <summary>The analyzer ORLREP018 and the manual rely on this.</summary>
    [Fact]
    public async Task An_added_member_has_its_initial_value_only_with_a_public_constructor_without_parameters()
    {
        Assert.Equal(100, (await StoreAsync<OnlyAvailable, PublicEmpty>(new())).Added);
        Assert.Equal(0, (await StoreAsync<OnlyAvailable, InternalEmpty>(new())).Added);
        Assert.Equal(0, (await StoreAsync<WithoutLast, OptionalParameters>(new(1))).Added);
        Assert.Equal(0, (await StoreAsync<OnlyAvailable, EmptyStruct>(new())).Added);
        Assert.Equal(100, (await StoreAsync<OnlyAvailable, ActivatedStruct>(new())).Added);
    }

    private static object ScratchOf(string kind) => kind switch
    {
        "buffer" => new byte[1 << 20],
        "many buffers" => Enumerable.Range(0, 1000).Select(_ => new byte[1000]).ToList(),
        "set" => Enumerable.Range(0, 300_000).Shuffle().ToHashSet(),
        _ => Enumerable.Range(0, 300_000).Aggregate(new object(), (next, _) => Tuple.Create(next)),
    };

    private IEnumerable<string> Warnings(string part) => silo.Log.Of(LogLevel.Warning, part);

    private async Task<TNew> StoreAsync<TOld, TNew>(TOld value)
    {
        var storage = Services.GetRequiredService<IGrainStorage>();
        var grain = RefactoringTests.NewGrain();
        var read = new GrainState<TNew>();
        await storage.WriteStateAsync("stored", grain, new GrainState<TOld>(value));
        await storage.ReadStateAsync("stored", grain, read);
        return read.State!;
    }

    private async Task<TNew> EditAsync<TOld, TNew>(TOld value, string name)
    {
        var grain = RefactoringTests.NewGrain();
        await Group.GetState(new StateReference<TOld>(grain, name)).WriteAsync(value);
        return await Group.GetState(new StateReference<TNew>(grain, name)).ReadAsync();
    }

    [GenerateSerializer]
    internal sealed partial class Price(long cents)
    {
        [NonSerialized] private int _cache;

        [Id(0)] public string Currency { get; set; } = "EUR";

        public long Cents => cents;

        internal string? Note { get; set => field = value?.Trim(); }

        public int Cache { get => _cache; set => _cache = value; }
    }

    internal sealed partial class Price
    {
        internal int Discount { get; set; }
    }

    [GenerateSerializer]
    internal sealed class Counted(int count)
    {
        [Id(0)] public int Number { get; set; }

        public int Count => count;
    }

    [GenerateSerializer]
    internal sealed class Restored(int count)
    {
        [Id(0)] public int Count { get => count; set => count = value; }
    }

    [GenerateSerializer]
    internal sealed partial class Cached
    {
        [Id(0)] public int Count { get; set; }
    }

    internal sealed partial class Cached
    {
        public ArrayList Cache { get; } = new Changing();

        private sealed class Changing : ArrayList
        {
            public override IEnumerator GetEnumerator() => throw new InvalidOperationException("The collection was modified.");
        }
    }

    [GenerateSerializer]
    internal sealed partial class Canvas
    {
        [Id(0)] public int Strokes { get; set; }
    }

    internal sealed partial class Canvas
    {
        internal object? Scratch { get; set; }
    }

    [GenerateSerializer]
    internal sealed partial class Sketch
    {
        [Id(0)] public int Strokes { get; set; }
    }

    internal sealed partial class Sketch
    {
        internal int Earlier { get; set; }

        public byte[] Scratch { get; } = new byte[1 << 20];

        internal int Later { get; set; }
    }

    internal class Bare
    {
        public int Count { get; set; }
    }

    [GenerateSerializer]
    internal sealed class OnBare : Bare;

    [GenerateSerializer]
    internal sealed class WithMaximum
    {
        [Id(0)] public int Available { get; set; }

        [Id(1)] public int MaxSold { get; set; }

        [Id(2)] public int Sold { get; set; }
    }

    [GenerateSerializer]
    internal sealed class WithMaximumAndMove
    {
        [Id(1)] public int MaxSold { get; set; }

        [Id(2)] public int Sold { get; set; }

        [Id(3)] public OnlyAvailable? Stock { get; set; }
    }

    [GenerateSerializer]
    internal sealed class Versioned
    {
        [Id(0)] public int Available { get; set; }

        [Id(1)] public int SoldV1 { get; set; }

        [Id(2)] public int Sold { get; set; }
    }

    [GenerateSerializer]
    internal sealed record AsRecord
    {
        [Id(0)] public int Available { get; set; }

        [Id(1)] public int Sold { get; set; }
    }

    [GenerateSerializer(IncludePrimaryConstructorParameters = false)]
    internal sealed record LikeClass
    {
        [Id(0)] public int Available { get; set; }

        [Id(1)] public int Sold { get; set; }
    }

    [GenerateSerializer]
    internal sealed class PublicEmpty
    {
        [Id(1)] public int Added { get; set; } = 100;
    }

    [GenerateSerializer]
    internal sealed class InternalEmpty
    {
        internal InternalEmpty()
        {
        }

        [Id(1)] public int Added { get; set; } = 100;
    }

    [GenerateSerializer]
    internal sealed record OptionalParameters(int Available = 0, int Added = 100);

    [GenerateSerializer]
    internal struct EmptyStruct()
    {
        [Id(1)] public int Added { get; set; } = 100;
    }

    [GenerateSerializer, UseActivator]
    internal struct ActivatedStruct()
    {
        [Id(1)] public int Added { get; set; } = 100;
    }

    public sealed class Silo : TestSilos
    {
        public Silo()
            : this(new())
        {
        }

        private Silo(OrdinaryCodeTests.Entries log)
            : base(1, silo => silo.ConfigureLogging(logging => logging.AddProvider(log))
                .Configure<RaftReplicationOptions>(options => options.StrictGrains = true)
                .AddRaftLogConsistencyProviderAsDefault()
                .Services.AddSingleton<IGrainStorageSerializer, OrleansGrainStorageSerializer>()) =>
            Log = log;

        internal OrdinaryCodeTests.Entries Log { get; }
    }
}
