using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Raft.Tests.Disk;
using Orleans.Replication.Releases.Tests.Data;
using Orleans.Streams;

namespace Orleans.Replication.Releases.Tests.Kinds;

/// <summary>The advice of an alarm or an error works in the state that has raised it.</summary>
public sealed class FullVolumeTests
{
    private const int VolumeBytes = 192 << 20;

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

    private static SmallDisk Mount()
    {
        var volume = SmallDisk.TryMount(VolumeBytes);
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
