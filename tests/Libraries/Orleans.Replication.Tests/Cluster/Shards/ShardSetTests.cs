using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.GrainDirectory;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Hosting;
using Orleans.Replication.Providers.Reminders;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Storage;
using Orleans.Replication.Tests.Groups;
using Orleans.Replication.Tests.Providers.Clustering;
using Orleans.Replication.Tests.Providers.GrainDirectories;
using Orleans.Replication.Tests.Providers.Journals;
using Orleans.Replication.Tests.Providers.Reminders;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Replication.Tests.Providers.Transactions;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Cluster.Shards;

/// <summary>Providers on a shard set, in real silos.</summary>
public sealed class ShardSetTests
{
    private const string Set = "orders";
    private const int Shards = 8;

    [Fact]
    [Trait("Takes", "long")]
    public async Task Each_grain_of_a_shard_set_is_stored_in_its_shard_and_survives_the_loss_of_a_silo()
    {
        await using var cluster = await SiloCluster.CreateAsync(3, WithShards);
        var vaults = Enumerable.Range(0, 40).Select(i => (Key: $"vault-{i}", Amount: i)).ToList();
        await Task.WhenAll(vaults.Select(vault => cluster.Grains(vault.Amount % 3).GetGrain<IVaultGrain>(vault.Key).SetAsync(vault.Amount)));
        await cluster.Grains(0).GetGrain<ILedgerGrain>("Ада").BookAsync(30, "rent");
        await cluster.Grains(0).GetGrain<IAccountGrain>("Ада").AddAsync(70);

        var gone = cluster.Address(0);
        await cluster.StopAsync(0);
        await cluster.WaitUntilAllSeeAsync(gone, SiloStatus.Dead);

        var grains = cluster.Grains(1);
        foreach (var (key, amount) in vaults)
            Assert.Equal(amount, await grains.GetGrain<IVaultGrain>(key).GetAsync());
        Assert.Equal(30, (await grains.GetGrain<ILedgerGrain>("Ада").LookAsync()).Sum);
        Assert.Equal(70, await grains.GetGrain<IAccountGrain>("Ада").GetAsync());

        var shards = vaults.ToLookup(vault => ShardKey.GetShard(grains.GetGrain<IVaultGrain>(vault.Key).GetGrainId(), Shards));
        var host = cluster.Services(1).GetRequiredService<IReplicationHost>();
        for (var shard = 0; shard < Shards; shard++)
            Assert.Equal(shards[shard].Count(), await CountStatesAsync(host.GetGroup($"{Set}.{shard}")));
        Assert.Equal(0, await CountStatesAsync(host.GetGroup(ReplicationGroups.Default)));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Reminders_and_directory_entries_are_in_the_shards_of_their_grains_and_are_found_by_range_and_by_silo()
    {
        await using var cluster = await SiloCluster.CreateAsync(3, silo => AddSet(silo, Shards)
            .UseRaftReminderService(options => options.Group = Set)
            .AddRaftGrainDirectory(PreciousGrain.DirectoryName, options => options.Group = Set));
        var reminders = cluster.Reminders(0);
        var clocks = Enumerable.Range(0, 40).Select(i => cluster.Grains(0).GetGrain<IClockGrain>($"{i}").GetGrainId()).ToList();
        foreach (var clock in clocks)
            await reminders.UpsertRow(new() { GrainId = clock, ReminderName = "wake", StartAt = DateTime.UtcNow.AddDays(1), Period = TimeSpan.FromDays(1) });

        Assert.Equal(clocks.Order(), await ReadAsync(0, 0));
        const uint Middle = uint.MaxValue / 2;
        Assert.Equal(clocks.Where(clock => clock.GetUniformHashCode() is > 0 and <= Middle).Order(), await ReadAsync(0, Middle));
        Assert.Equal(clocks.Where(clock => clock.GetUniformHashCode() is 0 or > Middle).Order(), await ReadAsync(Middle, 0));
        var row = Assert.Single((await cluster.Reminders(1).ReadRows(clocks[0])).Reminders);
        Assert.True(await cluster.Reminders(1).RemoveRow(clocks[0], "wake", row.ETag!));
        Assert.Equal(clocks.Skip(1).Order(), await ReadAsync(0, 0));

        var host = cluster.Services(0).GetRequiredService<IReplicationHost>();
        var shards = clocks.Skip(1).ToLookup(clock => ShardKey.GetShard(clock, Shards));
        for (var shard = 0; shard < Shards; shard++)
            Assert.Equal(shards[shard].Count(), await CountAsync(host.GetGroup($"{Set}.{shard}"), ReminderStateTable.TableName));

        var gone = cluster.Address(2);
        await cluster.WaitUntilAllSeeAsync(gone, SiloStatus.Active);
        var silos = await Task.WhenAll(Enumerable.Range(0, 30).Select(i => Precious(0, i).WhoAsync()));
        Assert.Contains(silos, grain => grain.Silo == gone.ToParsableString());
        await cluster.StopAsync(2);
        await cluster.WaitUntilAllSeeAsync(gone, SiloStatus.Dead);
        var directory = cluster.Services(1).GetRequiredKeyedService<IGrainDirectory>(PreciousGrain.DirectoryName);
        for (var i = 0; i < silos.Length; i++)
        {
            var (activation, silo) = await Precious(1, i).WhoAsync();
            Assert.Equal(silos[i].Silo != gone.ToParsableString(), silos[i].Activation == activation);
            Assert.Equal((activation, silo), await directory.Lookup(Precious(1, i).GetGrainId()) is { } entry ? (entry.ActivationId.ToParsableString(), entry.SiloAddress!.ToParsableString()) : default);
        }

        async Task<IEnumerable<GrainId>> ReadAsync(uint begin, uint end) => (await reminders.ReadRows(begin, end)).Reminders.Select(reminder => reminder.GrainId).Order();

        IPreciousGrain Precious(int silo, int grain) => cluster.Grains(silo).GetGrain<IPreciousGrain>($"{grain}");
    }

    /// <summary>Orleans stops the reminders that are missing in an answer.</summary>
    [Fact]
    public async Task A_range_of_reminders_is_not_read_without_an_unavailable_shard()
    {
        await using var one = await TestGroup.StartAsync(1);
        await using var other = await TestGroup.StartAsync(1);
        var (healthy, lost) = (one.Members[0].Client, other.Members[0].Client);
        var table = new RaftReminderTable(Options.Create(new ClusterOptions { ServiceId = "s" }), _ => healthy, () => [healthy, lost]);
        await table.UpsertRow(new() { GrainId = GrainId.Create("clock", "1"), ReminderName = "wake" });
        Assert.Single((await table.ReadRows(0, 0)).Reminders);

        await other.Members[0].StopAsync();
        await Assert.ThrowsAsync<ReplicationUnavailableException>(() => table.ReadRows(0, 0));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Three_silos_elect_a_leader_for_each_of_64_shards()
    {
        const int many = 64;
        await using var cluster = await SiloCluster.CreateAsync(3, silo => AddSet(silo, many));
        for (var silo = 0; silo < cluster.Count; silo++)
        {
            var groups = cluster.Services(silo).GetRequiredService<IReplicationHost>().Groups;
            Assert.Equal(many + 1, groups.Count);
            await Task.WhenAll(groups.Select(group => group.ReadBarrierAsync(TestContext.Current.CancellationToken).AsTask()));
        }
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task The_shards_of_a_set_are_measured_together()
    {
        using var folder = new TestFolder();
        await using var silo = await TestSilo.StartOneAsync(folder.Sub("silo"), options => options.Shards[Set] = new() { Count = Shards, Replicas = 1 });
        var measured = new ConcurrentQueue<string>();
        using var listener = new MeterListener();
        listener.InstrumentPublished = (instrument, _) =>
        {
            if (instrument.Meter.Name == "Orleans.Replication.Raft")
                listener.EnableMeasurementEvents(instrument);
        };
        listener.SetMeasurementEventCallback<long>((instrument, value, tags, _) =>
        {
            if (tags.ToArray() is var all && all.Contains(new("member", silo.Replication.PeerId)))
                measured.Enqueue($"{instrument.Name["orleans.replication.raft.".Length..]} {string.Join(' ', all.Where(tag => tag.Key != "member").Select(tag => tag.Value))} {value}");
        });
        listener.Start();
        listener.RecordObservableInstruments();

        Assert.Equal(["default 1", $"{Set} 1"], ValuesOf("leader.known"));
        Assert.Equal(["default leader 1", $"{Set} leader {Shards}"], ValuesOf("role"));

        IEnumerable<string> ValuesOf(string instrument) => measured.Where(line => line.StartsWith($"{instrument} ", StringComparison.Ordinal)).Select(line => line[(instrument.Length + 1)..]).Order(StringComparer.Ordinal);
    }

    /// <summary>The shard has no data yet, so another silo can found it.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public async Task A_shard_whose_silo_was_lost_before_it_was_founded_gets_another_one()
    {
        using var folder = new TestFolder();
        await using (var silo = await StartAsync("other"))
        {
            var map = new ShardMap(1, [new(["lost"], "lost", Genesis: null)]);
            await silo.Group.ProposeAsync(new Command(ShardTable.TableName, ShardTable.Key(Set), ShardTable.Encode(map), ExpectedVersion: 0), TestContext.Current.CancellationToken);
        }

        await using var next = await StartAsync(Set);
        await next.Replication.GetGroup($"{Set}.0").ReadBarrierAsync(TestContext.Current.CancellationToken);

        Task<TestSilo> StartAsync(string set) => TestSilo.StartOneAsync(folder.Sub("silo"), options => options.Shards[set] = new() { Count = 1, Replicas = 1 });
    }

    /// <summary>A silo that was lost before the shard was founded has such a folder.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public async Task A_silo_deletes_its_folder_of_a_shard_that_other_silos_have_founded()
    {
        await using var cluster = await SiloCluster.CreateAsync(3, silo => AddSet(silo, Shards, replicas: 1));
        var host = cluster.Services(0).GetRequiredService<ReplicationHost>();
        var folder = cluster.Services(0).GetRequiredService<IOptions<RaftReplicationOptions>>().Value.DataDirectory;

        // If a silo answers late at the founding, the balancer moves shards to it afterwards.
        var silos = Enumerable.Range(0, 3).Select(silo => cluster.Services(silo).GetRequiredService<ReplicationHost>().PeerId).ToList();
        string? elsewhere = null;
        await Wait.UntilAsync("a shard stays on another silo", () =>
        {
            if (ShardMaps.Find(host.GetGroup(ReplicationGroups.Default), Set) is var (map, _) && ShardSilos.IsFinal(map, silos))
            {
                elsewhere = map.Shards.Index().Where(shard => !shard.Item.Silos.Contains(host.PeerId))
                    .Select(shard => $"{Set}.{shard.Index}").FirstOrDefault(shard => !GroupFolder.Exists(folder, shard));
            }

            return Task.FromResult(elsewhere is not null);
        });
        Assert.NotNull(elsewhere);
        host.PrepareShard(elsewhere, create: true);
        Assert.True(GroupFolder.Exists(folder, elsewhere));

        await Wait.UntilAsync("the folder is deleted", () => Task.FromResult(!GroupFolder.Exists(folder, elsewhere)));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_new_shard_with_an_unusable_folder_does_not_delay_the_others()
    {
        using var folder = new TestFolder();
        var data = folder.Sub("silo");
        Directory.CreateDirectory(Path.Combine(data, "groups"));
        await File.WriteAllTextAsync(Path.Combine(data, "groups", $"{Set}.0"), "This file has the name of the folder.", TestContext.Current.CancellationToken);
        await using var silo = await TestSilo.StartOneAsync(data, options =>
        {
            options.Shards[Set] = new() { Count = 4, Replicas = 1 };
            options.CatchUpTimeout = TimeSpan.FromSeconds(1);
        });

        await Wait.UntilAsync("three shards have a leader", () => Task.FromResult(Led().Count() >= 3));

        // They have not waited for the next attempt at the folder, and its error has not failed a round for all shards.
        var log = TestContext.Current.TestOutputHelper!.Output;
        Assert.Equal([$"{Set}.1", $"{Set}.2", $"{Set}.3"], Led().Order());
        Assert.Equal(1, log.AsSpan().Count($"The folder of the new shard '{Set}.0' on this silo cannot be used."));
        Assert.DoesNotContain("could not apply the shard maps", log, StringComparison.Ordinal);

        IEnumerable<string> Led() => ShardSilos.ShardsOn(silo).Where(shard => shard.Role == RaftRole.Leader).Select(shard => shard.Name);
    }

    /// <summary>The group counts the votes of its founders, until it has removed them.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public async Task A_founder_founds_the_shard_even_if_the_map_has_moved_it_to_other_silos()
    {
        const string shard = $"{Set}.0";
        await using var cluster = new SiloCluster(3, silo => AddSet(silo, shards: 1, replicas: 1).Services.Configure<RaftReplicationOptions>(options => options.CatchUpTimeout = TimeSpan.FromSeconds(5)));

        // The shard is not founded by itself, because one silo cannot read its folder.
        Directory.CreateDirectory(Path.Combine(cluster.Folder(0), "groups"));
        await File.WriteAllTextAsync(Path.Combine(cluster.Folder(0), "groups", shard), "This file has the name of the folder.", TestContext.Current.CancellationToken);
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StartAsync));
        var (founder, next) = (cluster.Services(1).GetRequiredService<ReplicationHost>(), cluster.Services(2).GetRequiredService<ReplicationHost>());
        var genesis = new Genesis([new(founder.PeerId, founder.PrepareShard(shard, create: true).Folder)]);
        var group = founder.GetGroup(ReplicationGroups.Default);

        // The balancer writes the map too, when it chooses a silo for the shard.
        await Wait.UntilAsync("the map is changed", async () =>
        {
            if (ShardMaps.Find(group, Set) is not var (map, version))
                return false;
            Assert.Null(map.Shards[0].Genesis);
            var moved = ShardTable.Encode(map with { Shards = [new([next.PeerId], next.PeerId, genesis)] });
            var change = new Command(ShardTable.TableName, ShardTable.Key(Set), moved, version);
            return (await group.ProposeAsync(change, TestContext.Current.CancellationToken)).Status == CommandStatus.Ok;
        });

        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(TestContext.Current.CancellationToken);
        deadline.CancelAfter(TimeSpan.FromMinutes(2));
        while (next.Find(shard)?.GetStatus() is not { Role: RaftRole.Leader, Members.Count: 1 } || founder.Find(shard) is not null)
            await Task.Delay(100, deadline.Token);
        Assert.Equal(genesis.Incarnation, next.Find(shard)!.GetStatus().Incarnation);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_silo_with_another_number_of_shards_does_not_start()
    {
        using var folder = new TestFolder();
        await (await StartAsync(4)).DisposeAsync();
        foreach (var count in new[] { 3, 5 })
        {
            var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => StartAsync(count));
            Assert.Contains($"set 'orders' has 4 shards, and its Count is {count}.", error.Message, StringComparison.Ordinal);
        }

        await (await StartAsync(4)).DisposeAsync();

        Task<TestSilo> StartAsync(int count) => TestSilo.StartOneAsync(folder.Sub("silo"), options => options.Shards[Set] = new() { Count = count });
    }

    [Theory]
    [InlineData(1, true, "Restore a backup with 1 shards")]
    [InlineData(2, true, "Restore a backup with 1 shards")]
    [InlineData(2, false, "was interrupted. Repeat")]
    [Trait("Takes", "long")]
    public async Task A_silo_with_an_unusable_restore_reports_what_to_do(int count, bool isComplete, string message)
    {
        using var folder = new TestFolder();
        await (await StartAsync(1)).DisposeAsync();
        new RestoredSet(2, isComplete, []).Write(folder.Sub("silo"), Set);
        Assert.Contains(message, (await Assert.ThrowsAsync<ReplicationConfigurationException>(() => StartAsync(count))).Message, StringComparison.Ordinal);

        Task<TestSilo> StartAsync(int shards) => TestSilo.StartOneAsync(folder.Sub("silo"), options => options.Shards[Set] = new() { Count = shards });
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_replica_of_a_replaced_incarnation_serves_no_calls()
    {
        const string name = $"{Set}.0";
        await using var cluster = await SiloCluster.CreateAsync(1, silo => AddSet(silo, shards: 1, replicas: 1));
        var replicas = cluster.Services(0).GetRequiredService<ShardReplicas>();
        var group = cluster.Services(0).GetRequiredService<ReplicationHost>().GetGroup(ReplicationGroups.Default);
        using var deadline = new CancellationTokenSource(TimeSpan.FromMinutes(2));
        while (replicas.FindServing(name) is null)
            await Task.Delay(100, deadline.Token);

        var (map, version) = ShardMaps.Find(group, Set)!.Value;
        var restored = map with { Shards = [map.Shards[0] with { Genesis = new([new("other", "")], "backup"), Replaced = [map.Shards[0].Genesis!.Incarnation] }] };
        Assert.Equal(CommandStatus.Ok, (await group.ProposeAsync(new Command(ShardTable.TableName, ShardTable.Key(Set), ShardTable.Encode(restored), version), deadline.Token)).Status);
        while (replicas.FindPlacement(name)!.Replaced.IsEmpty)
            await Task.Delay(100, deadline.Token);
        Assert.Null(replicas.FindServing(name));
        Assert.Equal(ShardStates.WithoutLeader, (await cluster.Services(0).GetRequiredService<ShardBalancer>().DescribeAsync(deadline.Token)).Shards[0].State);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_shard_is_under_replicated_while_one_of_three_silos_is_down()
    {
        await using var cluster = await SiloCluster.CreateAsync(3, silo => AddSet(silo, shards: 1));
        var balancer = cluster.Services(0).GetRequiredService<ShardBalancer>();
        using var deadline = new CancellationTokenSource(TimeSpan.FromMinutes(2));
        while ((await balancer.DescribeAsync(deadline.Token)).Shards[0].State != ShardStates.Ok)
            await Task.Delay(100, deadline.Token);

        await cluster.StopAsync(2);
        string state;
        while ((state = (await balancer.DescribeAsync(deadline.Token)).Shards[0].State) == ShardStates.WithoutLeader)
            await Task.Delay(100, deadline.Token);
        Assert.Equal(ShardStates.UnderReplicated, state);
    }

    private static void WithShards(ISiloBuilder silo)
    {
        AddSet(silo, Shards)
            .AddRaftLogConsistencyProvider(LedgerGrain.ProviderName)
            .UseTransactions()
            .AddRaftTransactionalStateStorageAsDefault();
        silo.Services.ConfigureAll<RaftGrainStorageOptions>(options => options.Group = Set);
        silo.Services.ConfigureAll<RaftLogConsistencyOptions>(options => options.Group = Set);
        silo.Services.ConfigureAll<RaftTransactionalStateOptions>(options => options.Group = Set);
    }

    private static ISiloBuilder AddSet(ISiloBuilder silo, int shards, int replicas = 3) => silo.AddRaftReplication(options =>
    {
        ShardSilos.BePatient(options);
        options.Shards[Set] = new() { Count = shards, Replicas = replicas };

        // After this time, a silo starts without the replicas that are not open yet.
        options.CatchUpTimeout = TimeSpan.FromMinutes(2);
    });

    private static Task<int> CountStatesAsync(RaftGroup group) => CountAsync(group, GrainStorageTable.TableName);

    private static async Task<int> CountAsync(RaftGroup group, string table)
    {
        await group.ReadBarrierAsync(TestContext.Current.CancellationToken);
        using var snapshot = group.OpenSnapshot(table);
        return snapshot.Scan(default).Count();
    }
}
