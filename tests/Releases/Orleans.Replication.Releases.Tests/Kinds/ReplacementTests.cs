using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Releases.Tests.Data;

namespace Orleans.Replication.Releases.Tests.Kinds;

/// <summary>An entry is replaced whole or not at all.</summary>
[Trait("Takes", "long")]
public sealed class ReplacementTests(KindsSilo shared) : IClassFixture<KindsSilo>
{
    private readonly DataSilo _silo = shared.Silo;

    public static TheoryData<string> KindsWithParts => [.. RecordLayout.All.Where(kind => kind.HasParts).Select(kind => kind.Kind)];

    private IGroupClient Group => _silo.Get<IGroupClient>(ReplicationGroups.Default);

    /// <summary>The sizes need one command, one batch of the tool, and several batches.</summary>
    [Theory]
    [InlineData(10, 1)]
    [InlineData(5000, 1)]
    [InlineData(600, 6000)]
    public async Task A_dictionary_in_use_is_never_seen_half_and_its_watch_follows(int count, int length)
    {
        var key = $"used-{count}";
        var items = await FillAsync(_silo, key, count, new('a', length));
        var file = await _silo.ExportAsync(key);
        await items.ClearAsync();
        await FillAsync(_silo, key, count + 1, "b");
        var page = await ReadAllAsync();

        var import = _silo.SucceedAsync("import", file, "--overwrite");
        while (!import.IsCompleted)
        {
            await items.OverwriteAsync(-1, "-");
            var seen = Assert.Single((await ReadAllAsync()).Items.Where(item => item.Key >= 0).CountBy(item => item.Value[0]));
            Assert.Equal(seen.Key == 'a' ? count : count + 1, seen.Value);
        }

        await import;
        var (last, copy) = (await items.OverwriteAsync(-1, "a"), page.Items.ToDictionary(item => item.Key));
        await foreach (var change in items.WatchAsync(page.Version))
        {
            if (change.Kind != StateChangeKind.Written)
                copy.Clear();
            foreach (var item in change.Kind == StateChangeKind.Compacted ? (await ReadAllAsync()).Items : change.Written)
                copy[item.Key] = item;
            foreach (var removed in change.Removed)
                copy.Remove(removed);
            if (change.Version >= last)
                break;
        }

        Assert.Equal((count + 1, count + 1), (await items.CountAsync(), copy.Count));
        Assert.All(copy.Values, item => Assert.True(item.Value[0] == 'a' && item.Version > page.Version));

        ValueTask<DictionaryPage<int, string>> ReadAllAsync() => items.GetRangeAsync(default, int.MaxValue, int.MaxValue);
    }

    [Theory]
    [MemberData(nameof(KindsWithParts))]
    public async Task After_the_switch_each_step_shows_the_new_entry_and_the_leader_does_the_rest(string kind)
    {
        var (sample, key) = (KindSample.Of(kind), $"steps-{kind}");
        var (copy, place, head, id) = await StageAsync(_silo, sample, key);
        Assert.Equal("134", await sample.ReadAsync(_silo, key));
        Assert.False(await copy.SwitchAsync(head, expected: 1, default));

        Assert.True(await copy.SwitchAsync(head, expected: null, default));

        // The smallest limit settles one record in each step.
        var switched = await ScanAsync();
        var step = new ReplacementCommand { Step = ReplacementStep.Settle, Copy = StagedCopy.Describe(place, copy.Id) };
        await Group.ProposeAsync(ReplacementTable.ToCommand(step), default);
        Assert.Equal(switched, await ScanAsync());
        await new LoadNotice(_silo.Get<IServiceProvider>(), TimeProvider.System, NullLogger.Instance).DeactivateAsync([id.Grain]);
        Assert.Equal("13", await sample.ReadAsync(_silo, key));
        await sample.AddAsync(_silo, key, "5");
        Assert.Equal("135", await sample.ReadAsync(_silo, key));
        await UntilNoCopyAsync(_silo);

        async Task<IEnumerable<string>> ScanAsync() =>
            (await Group.ScanAsync(new(place.Layout.Table, place.Layout.PartRanges(place.Head)), default).SingleAsync()).Records
                .Select(part => $"{Convert.ToHexString(part.Key.Span)} {part.Version} {Convert.ToHexString(part.Value.Span)}");
    }

    [Fact]
    public async Task An_abandoned_copy_is_deleted_and_cannot_switch()
    {
        var sample = new LogSample();
        var (copy, _, head, _) = await StageAsync(_silo, sample, "abandoned");

        await copy.AbandonAsync();

        await Assert.ThrowsAsync<Network.Rpc.RpcException>(() => copy.SwitchAsync(head, null, default));
        await UntilNoCopyAsync(_silo);
        Assert.Equal("134", await sample.ReadAsync(_silo, "abandoned"));
    }

    [Fact]
    public async Task A_large_overwrite_waits_for_room_and_then_outlasts_a_restart_and_a_move()
    {
        var (reserve, sample) = (default(long?), new DictionarySample());
        await using var silo = KindsSilo.Create(options => options.MinFreeDiskBytes = reserve);
        await silo.StartAsync();
        await new StateSample().AddAsync(silo, "large", "1");
        var items = await FillAsync(silo, "large", 5000, "a");
        var file = await silo.ExportAsync("large");
        await Task.WhenAll(items.OverwriteAsync(-1, "b").AsTask(), new StateSample().AddAsync(silo, "large", "2"));
        await FillAsync(silo, "deleted", 5000, "a");
        reserve = 1L << 60;
        await silo.RestartAsync();
        using var patience = new CancellationTokenSource(TimeSpan.FromMinutes(2));
        while (!silo.Get<IReplicationHost>().GetGroup(ReplicationGroups.Default).Replica!.Engine.IsGroupLow)
            await Task.Delay(50, patience.Token);

        // The state is in the second line.
        await silo.FailAsync(1, "room for both copies", "import", file, "--overwrite", "--from-line", "3");
        var etag = (await DictionarySample.In(silo, "deleted").GetRangeAsync()).Version;
        await silo.SucceedAsync("state", "delete", "sample/deleted", "--etag", $"{etag}");
        Assert.Equal((5001, 0), (await DictionarySample.In(silo, "large").CountAsync(), await DictionarySample.In(silo, "deleted").CountAsync()));

        reserve = null;
        await silo.RestartAsync();
        await silo.SucceedAsync("import", file, "--overwrite");
        var (copy, _, head, _) = await StageAsync(silo, sample, "lost");
        await copy.SwitchAsync(head, null, default);
        await silo.RestartAsync();
        await silo.SucceedAsync("move", "states/default", "--shards", "1", "--replicas", "1", "--yes");

        Assert.Equal((5000, "13"), (await DictionarySample.In(silo, "large").CountAsync(), await sample.ReadAsync(silo, "lost")));
        await UntilNoCopyAsync(silo);
    }

    [Fact]
    public async Task A_switched_copy_that_cannot_settle_is_reported_and_later_settles_on_a_disk_that_stays_nearly_full()
    {
        var (reserve, sample) = (default(long?), new DictionarySample());
        await using var silo = KindsSilo.Create(options => options.MinFreeDiskBytes = reserve);
        await silo.StartAsync();
        var (copy, place, head, _) = await StageAsync(silo, sample, "late");
        var stopped = new StagedCopy(silo.Get<IGroupClient>(place.Group), StagedCopy.Describe(place, copy.Id), 1 << 20, new FastTime());
        await copy.SwitchAsync(head, null, default);
        reserve = 1L << 60;
        await silo.RestartAsync();

        var error = await Assert.ThrowsAsync<Network.Rpc.RpcException>(() => stopped.SettleAsync(default));

        Assert.Contains("was replaced, but it accepts no writes", error.Message, StringComparison.Ordinal);
        await UntilNoCopyAsync(silo);
        Assert.Equal("13", await sample.ReadAsync(silo, "late"));
    }

    private static async Task<IReplicatedDictionary<int, string>> FillAsync(DataSilo silo, string key, int count, string value)
    {
        var items = DictionarySample.In(silo, key);
        await items.SetManyAsync(Enumerable.Range(0, count).Select(number => KeyValuePair.Create(number, value)));
        return items;
    }

    /// <summary>Stages a copy with the digits 13 of an entry that then gets the digits 134.</summary>
    private static async Task<(StagedCopy Copy, EntryPlace Place, ReadOnlyMemory<byte> Head, Replication.Data.EntryId Id)> StageAsync(
        DataSilo silo, KindSample sample, string key)
    {
        await sample.AddAsync(silo, key, "1");
        await sample.AddAsync(silo, key, "3");
        var reader = await silo.Get<StateListing>().OpenAsync(default);
        var records = await reader.ReadAsync(new() { KeyPrefix = key }, null, withValues: true, default).ToListAsync();
        var place = new EntryPlace(records[0].Layout, ReplicationGroups.Default, records[0].Record.Key.ToArray());
        var copy = new StagedCopy(silo.Get<IGroupClient>(place.Group), StagedCopy.Describe(place, 0), 1 << 20, TimeProvider.System);
        await copy.AddAsync([.. records.Skip(1).Select(part => new LoadedRecord(part.Record.Key, part.Record.Value))], default);
        await sample.AddAsync(silo, key, "4");
        return (copy, place, place.Layout.CreateHead(records.Count - 1) ?? records[0].Record.Value, records[0].Entry);
    }

    private static async Task UntilNoCopyAsync(DataSilo silo)
    {
        using var patience = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        while (silo.Get<IReplicationHost>().GetGroup(ReplicationGroups.Default).GetReader(ReplacementTable.TableName).Scan(default).Any())
            await Task.Delay(50, patience.Token);
    }

    private sealed class FastTime : TimeProvider
    {
        public override long TimestampFrequency => base.TimestampFrequency / 1000;
    }
}
