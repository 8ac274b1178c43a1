using System.Collections.Concurrent;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Model;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Groups.Access;

/// <summary>The watches of all shards fit on one connection. One group stands for each of the shards.</summary>
public sealed class WatchLimitTests
{
    private static readonly GrainId Grain = GrainId.Create("watched", "1");

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    [Trait("Takes", "medium")]
    public async Task All_journals_follow_and_the_application_keeps_its_watches()
    {
        const int Shards = ShardSets.MaxCount;
        var options = new RaftReplicationOptions { Shards = { ["set"] = new() { Count = Shards } } };
        await using var group = await TestGroup.StartAsync(1);
        var member = group.Members[0];
        await using var door = await GroupDoor.OpenAsync(member, options: options);
        await using var access = GroupDoor.Connect(options, TimeSpan.FromMinutes(1), door.Address);
        var clients = Enumerable.Range(0, Shards).Select(_ => GroupDoor.Group(access)).ToList();
        var journal = member.CreateJournal(Grain);
        var told = new ConcurrentDictionary<RemoteGroupClient, long>();
        foreach (var client in clients)
            _ = client.WatchJournal(journal.Key, version => told[client] = version);
        await Wait.UntilAsync("all journals are followed", () => Task.FromResult(told.Count == Shards));

        var waiting = Enumerable.Range(0, WatchLimits.Basic + Shards).Select(_ => WatchAsync()).ToList();
        await Assert.ThrowsAsync<ReplicationBusyException>(WatchAsync);
        var appended = (await journal.AppendAsync(default, Guid.NewGuid(), [new byte[] { 1 }], Cancelled))!.Value.Version;
        var written = await member.Transactions.GetState(new StateReference<int>(Grain, "state")).WriteAsync(1, null, Cancelled);

        Assert.All(await Task.WhenAll(waiting), changes => Assert.Equal(written, changes[0].Version));
        await Wait.UntilAsync("all journals have the append", () => Task.FromResult(told.Values.All(version => version >= appended)));
        foreach (var client in clients)
            await client.DisposeAsync();

        Task<IReadOnlyList<RecordedChange>> WatchAsync() => clients[0].WatchStates(null, new(0)).FirstAsync(Cancelled).AsTask();
    }
}
