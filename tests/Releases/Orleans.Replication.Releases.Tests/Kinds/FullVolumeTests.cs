using System.Security.Cryptography;
using Orleans.Configuration;
using Orleans.GrainDirectory;
using Orleans.Hosting;
using Orleans.Replication.Raft.Tests.Disk;
using Orleans.Replication.Releases.Tests.Data;
using Orleans.Runtime;
using Orleans.Storage;
using Orleans.Streams;

namespace Orleans.Replication.Releases.Tests.Kinds;

/// <summary>The advice of an alarm or an error works in the state that has raised it.</summary>
public sealed class FullVolumeTests
{
    private const int VolumeBytes = 192 << 20;
    private const int EntryBytes = 96 << 20;
    private const int Reserve = 32 << 20;

    private static readonly string[] GrainKinds =
        ["stored", "replicated", "dictionary", "queue", "journal", "durable", "transactional", "storedtransactional"];

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Theory]
    [InlineData("stored", 0)]
    [InlineData("stored", 8)]
    [InlineData("replicated", 0)]
    [InlineData("dictionary", 0)]
    [InlineData("queue", 0)]
    [InlineData("journal", 0)]
    [InlineData("durable", 0)]
    [InlineData("transactional", 0)]
    [InlineData("storedtransactional", 0)]
    [Trait("Takes", "longest")]
    public async Task Deleting_some_data_of_a_full_volume_brings_writes_back(string kind, int shards)
    {
        using var volume = Mount();
        await using var silo = await StartAsync(options => options.DataDirectory = volume.Folder, shards);
        var count = await FillAsync(silo, i => Hoard(silo, kind, i).Add());
        await silo.RestartAsync();

        var deleted = count * 4 / 10;
        for (var i = 0; i < deleted; i++)
            await Hoard(silo, kind, i).Clear();

        await WriteAgainAsync(silo, deleted / 2);
        for (var i = 0; i < count; i++)
            Assert.Equal(i < deleted ? 0 : Hoards.Length, await Hoard(silo, kind, i).Measure());
    }

    [Fact]
    [Trait("Takes", "longest")]
    public async Task A_lower_limit_for_the_events_of_a_full_volume_brings_writes_back()
    {
        using var volume = Mount();
        var limit = (long)VolumeBytes;
        await using var silo = await StartAsync(options => options.DataDirectory = volume.Folder, more: builder => builder.AddRaftStreams(
            "hoard",
            options => (options.Queues, options.MaxQueueBytes, options.CheckpointInterval) = (2, limit, TimeSpan.FromMilliseconds(200)),
            stream => stream.ConfigureStreamPubSub(StreamPubSubType.ImplicitOnly)));
        var count = await FillAsync(silo, PublishAsync);

        limit = count * Hoards.Length / 4;
        await silo.RestartAsync();

        await WriteAgainAsync(silo, count / 5);
        await RepeatAsync(() => PublishAsync(0));

        Task PublishAsync(int i) => silo.Get<IStreamProvider>("hoard").GetStream<string>("hoard", $"{i}").OnNextAsync(Hoards.Draw());
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Each_kind_is_read_and_deleted_while_writes_are_refused_and_the_command_limit_is_lowered()
    {
        long? reserve = null;
        await using var silo = await StartAsync(options => options.MinFreeDiskBytes = reserve);
        foreach (var kind in GrainKinds)
            await Task.WhenAll(Hoard(silo, kind, 0).Add(), Hoard(silo, kind, 1).Add());
        await silo.Grains.GetGrain<IJournalHoard>("long").AddEmpty(5000);
        reserve = 1L << 60;
        await silo.RestartAsync();

        foreach (var kind in GrainKinds)
        {
            var grain = Hoard(silo, kind, 0);
            Assert.Equal((kind, Hoards.Length), (kind, await grain.Measure()));
            await grain.Clear();
            Assert.Equal((kind, 0), (kind, await grain.Measure()));
            if (kind != "journal")
                Assert.Contains("nearly full", $"{await Assert.ThrowsAnyAsync<Exception>(grain.Add)}", StringComparison.Ordinal);
        }

        // A journal repeats a refused append, which must not keep its deletion waiting.
        await silo.SucceedAsync("settings", "set", "--max-command-bytes", "16384");
        await silo.Grains.GetGrain<IJournalHoard>("long").AddAndClear();
        Assert.Equal(0, await silo.Grains.GetGrain<IJournalHoard>("long").Count());
        await silo.Grains.GetGrain<IJournalHoard>(KeyOf(1)).AddUnconfirmed();
        foreach (var entry in await silo.Get<IStateListing>().ListAsync(new StateFilter { KeyPrefix = KeyOf(1) }).ToListAsync(Cancelled))
            await silo.SucceedAsync("state", "delete", $"{entry.Grain}", "--etag", $"{entry.Version}");
        foreach (var kind in GrainKinds)
            Assert.Equal((kind, 0), (kind, await Hoard(silo, kind, 1).Measure()));
        await silo.SucceedAsync("compact");
        await silo.SucceedAsync("settings", "set", "--max-command-bytes", "1048576");
    }

    /// <summary>With long keys, the deletion of the former entry writes as much as the entry has.</summary>
    [Theory]
    [InlineData(8, 32 << 10)]
    [InlineData(4000, 8)]
    [Trait("Takes", "longest")]
    public async Task An_overwrite_with_room_for_only_two_copies_ends_within_the_reserve(int keyBytes, int valueBytes)
    {
        using var volume = Mount(2 * VolumeBytes);
        await using var silo = await StartWithLargeEntryAsync(volume, keyBytes, valueBytes);
        var (file, count) = (await silo.ExportAsync("large"), await LargeEntry(silo).CountAsync());
        await LargeEntry(silo).SetAsync("later", []);
        await silo.SucceedAsync("compact");
        volume.Fill(leave: EntryBytes + (2 * Reserve));

        await RequireRoomForMergesAsync(silo, volume, silo.SucceedAsync("import", file, "--overwrite"));

        Assert.Equal(count, await LargeEntry(silo).CountAsync());
        await RepeatAsync(() => LargeEntry(silo).SetAsync("later", []).AsTask());
    }

    [Theory]
    [InlineData("tool")]
    [InlineData("clear")]
    [Trait("Takes", "longest")]
    public async Task The_deletion_of_an_entry_with_long_keys_ends_within_the_reserve(string way)
    {
        using var volume = Mount(2 * VolumeBytes);
        await using var silo = await StartWithLargeEntryAsync(volume, keyBytes: 4000, valueBytes: 8);
        var etag = (await LargeEntry(silo).GetRangeAsync(default, 1)).Version;
        await silo.SucceedAsync("compact");
        volume.Fill(leave: Reserve * 7 / 8);

        await RequireRoomForMergesAsync(silo, volume, DeleteAsync());

        await RepeatAsync(() => LargeEntry(silo).SetAsync("later", []).AsTask());

        async Task DeleteAsync()
        {
            await (way == "tool"
                ? (Task)silo.SucceedAsync("state", "delete", "sample/large", "--etag", $"{etag}")
                : LargeEntry(silo).ClearAsync().AsTask());
            using var patience = new CancellationTokenSource(TimeSpan.FromMinutes(3));
            while (volume.Free < EntryBytes)
                await Task.Delay(50, patience.Token);
        }
    }

    /// <summary>Both are accepted on a nearly full disk, although they add a record.</summary>
    [Theory]
    [InlineData("tombstone")]
    [InlineData("registration")]
    [Trait("Takes", "longest")]
    public async Task New_records_of_a_full_volume_leave_room_to_delete(string kind)
    {
        using var volume = Mount(2 * VolumeBytes);
        await using var silo = await StartWithLargeEntryAsync(volume, keyBytes: 8, valueBytes: 32 << 10, builder => builder
            .AddRaftGrainDirectory("directory")
            .AddRaftGrainStorage("tombstones", options => options.DeleteStateOnClear = false)
            .Configure<RaftReplicationOptions>(options => options.ProposalTimeout = TimeSpan.FromSeconds(5)));
        await silo.SucceedAsync("compact");
        volume.Fill(leave: Reserve * 7 / 8);

        await RequireRoomForMergesAsync(silo, volume, AddUntilRefusedAsync());

        await LargeEntry(silo).ClearAsync();
        await RepeatAsync(() => LargeEntry(silo).SetAsync("later", []).AsTask());

        async Task AddUntilRefusedAsync()
        {
            var (added, error) = (0, default(Exception));
            for (; error is null; added++)
                error = await Record.ExceptionAsync(() => AddAsync(GrainId.Create("new", Draw(4 << 10))));
            Assert.True($"{error}".Contains("nearly full", StringComparison.Ordinal), $"{error}");
            Assert.InRange(added, 100, int.MaxValue);
        }

        Task AddAsync(GrainId grain) => kind == "tombstone"
            ? silo.Get<IGrainStorage>("tombstones").ClearStateAsync("state", grain, new GrainState<int>())
            : silo.Get<IGrainDirectory>("directory").Register(new GrainAddress
            {
                GrainId = grain,
                ActivationId = ActivationId.NewId(),
                SiloAddress = silo.Get<ILocalSiloDetails>().SiloAddress,
            });
    }

    private static string Draw(int length) => Convert.ToBase64String(RandomNumberGenerator.GetBytes(length * 3 / 4));

    private static IReplicatedDictionary<string, byte[]> LargeEntry(DataSilo silo) => silo.Get<IReplicationGroup>()
        .GetDictionary(new DictionaryReference<string, byte[]>(GrainId.Create("sample", "large"), "items"));

    private static async Task<DataSilo> StartWithLargeEntryAsync(
        SmallDisk volume, int keyBytes, int valueBytes, Action<ISiloBuilder>? more = null)
    {
        var silo = await StartAsync(
            options => (options.DataDirectory, options.MinFreeDiskBytes, options.DiskProbeInterval) =
                (volume.Folder, Reserve, TimeSpan.FromSeconds(1)),
            more: more);
        foreach (var some in Enumerable.Range(0, EntryBytes / (keyBytes + valueBytes)).Chunk(16))
        {
            await LargeEntry(silo).SetManyAsync(
                some.Select(_ => KeyValuePair.Create(Draw(keyBytes), RandomNumberGenerator.GetBytes(valueBytes))));
        }

        return silo;
    }

    /// <summary>A merge may use all but a quarter of the reserve. Writes must not take half of that rest.</summary>
    private static async Task RequireRoomForMergesAsync(DataSilo silo, SmallDisk volume, Task work)
    {
        var group = silo.Get<IReplicationHost>().GetGroup(ReplicationGroups.Default);
        for (; !work.IsCompleted; await Task.Delay(5, Cancelled))
        {
            Assert.InRange(volume.Free, Reserve / 8, long.MaxValue);
            Assert.Null(group.GetStatus().Fault);
        }

        await work;
    }

    private static SmallDisk Mount(int bytes = VolumeBytes)
    {
        var volume = SmallDisk.TryMount(bytes);
        Assert.SkipWhen(volume is null, "This process may not mount a file system.");
        return volume;
    }

    /// <summary>Spreads neighbouring numbers over all files.</summary>
    private static string KeyOf(int number) => $"{unchecked((uint)number * 2654435761):x8}";

    private static IHoard Hoard(DataSilo silo, string kind, int number) =>
        silo.Grains.GetGrain<IHoard>(GrainId.Create($"{kind}hoard", KeyOf(number)));

    private static async Task<DataSilo> StartAsync(Action<RaftReplicationOptions> configure, int shards = 0, Action<ISiloBuilder>? more = null)
    {
        var silo = new DataSilo(shards)
        {
            More = builder =>
            {
                builder.Configure<RaftReplicationOptions>(options => options.DiskProbeInterval = TimeSpan.FromMilliseconds(200));
                builder.Configure(configure);

                // The deactivation of a journal waits for its refused append.
                builder.Configure<GrainCollectionOptions>(options => options.DeactivationTimeout = TimeSpan.FromSeconds(1));
                more?.Invoke(builder);
            },
        };
        await silo.StartAsync();
        return silo;
    }

    /// <summary>Writes until the silo cannot make room any more, even with a merge.</summary>
    /// <returns>The number of acknowledged writes.</returns>
    private static async Task<int> FillAsync(DataSilo silo, Func<int, Task> write)
    {
        var groups = silo.Get<IReplicationHost>().Groups;
        for (var count = 0; ; count++)
        {
            var writing = write(count);
            while (!writing.IsCompletedSuccessfully)
            {
                await Task.WhenAny(writing, Task.Delay(1000, Cancelled));
                if (!writing.IsCompletedSuccessfully && await StaysFullAsync())
                {
                    Assert.InRange(count * Hoards.Length, VolumeBytes / 3, 2 * VolumeBytes);
                    return count;
                }

                if (writing.Exception is not { } error)
                    continue;
                Assert.Contains("nearly full", $"{error}", StringComparison.Ordinal);
                writing = write(count);
            }
        }

        async Task<bool> StaysFullAsync()
        {
            await silo.SucceedAsync("compact");
            await silo.SucceedAsync("compact");
            Assert.All(groups, group => Assert.Null(group.GetStatus().Fault));
            return groups.Any(group => group.GetStatus().DiskAlarm is not null);
        }
    }

    private static async Task WriteAgainAsync(DataSilo silo, int count)
    {
        for (var i = 1; i <= count; i++)
            await RepeatAsync(Hoard(silo, "replicated", -i).Add);
        Assert.Equal(Hoards.Length, await Hoard(silo, "replicated", -count).Measure());
    }

    private static async Task RepeatAsync(Func<Task> write)
    {
        using var patience = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        while (await Record.ExceptionAsync(write) is { } error)
        {
            Assert.True(error is ReplicationDiskFullException && !patience.IsCancellationRequested, $"{error}");
            await Task.Delay(50, Cancelled);
        }
    }
}
