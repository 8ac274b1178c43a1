// Causes each failure of grain storage that storage.md names, and checks what the page's grain reports.
using Orleans.Replication;
using Orleans.Runtime.Placement;
using Orleans.Storage;
using Orleans.TestingHost;
using Xunit;

var builder = new InProcessTestClusterBuilder(3).AddRaftReplication();
builder.ConfigureSilo((_, silo) => silo.AddRaftGrainStorageAsDefault());
await using var cluster = builder.Build();
await cluster.DeployAsync();
var storage = cluster.Silos[0].ServiceProvider.GetRequiredService<IGrainStorage>();

await CheckConflictAsync();
await CheckUnreadableStatesAsync();
await CheckLostMajorityAsync();
Console.WriteLine("Each failure was caught.");

async Task CheckConflictAsync()
{
    var note = cluster.Client.GetGrain<INoteGrain>("conflict");
    Assert.Equal("", await note.Read());
    await storage.WriteStateAsync("note", note.GetGrainId(), new GrainState<Note>(new() { Text = "theirs" }));

    Assert.Equal(SaveResult.Conflict, await note.Save("mine"));

    Assert.Equal("theirs", await note.Read());
    Assert.Equal(SaveResult.Saved, await note.Save("mine"));
}

async Task CheckUnreadableStatesAsync()
{
    var note = cluster.Client.GetGrain<INoteGrain>("unreadable");
    var inherited = cluster.Client.GetGrain<IInheritedNoteGrain>("unreadable");
    await storage.WriteStateAsync("note", note.GetGrainId(), new GrainState<List<int>>([1]));
    await storage.WriteStateAsync("state", inherited.GetGrainId(), new GrainState<List<int>>([1]));

    await Assert.ThrowsAsync<UnreadableRecordException>(note.Read);
    await note.Delete();
    Assert.Equal("", await note.Read());

    await Assert.ThrowsAsync<UnreadableRecordException>(inherited.Delete);
}

// A leader that is cut off still takes writes for a moment. If it has stepped down before the write, the check starts again.
async Task CheckLostMajorityAsync()
{
    var replicas = cluster.GetReplicas();
    for (var attempt = 0; ; attempt++)
    {
        var leader = await replicas.GetLeaderAsync();
        var first = await ActivateAsync($"first {attempt}", leader);
        var second = await ActivateAsync($"second {attempt}", leader);
        replicas.Separate(leader);

        var result = await first.Save("early");
        Assert.Equal(SaveResult.NotSaved, await second.Save("late"));

        replicas.Heal();
        if (result == SaveResult.Unknown)
            return;
        Assert.Equal(SaveResult.NotSaved, result);
        Assert.True(attempt < 3, "No write had an unknown outcome.");
    }
}

async Task<INoteGrain> ActivateAsync(string key, SiloHandle silo)
{
    RequestContext.Set(IPlacementDirector.PlacementHintKey, silo.SiloAddress);
    var note = cluster.Client.GetGrain<INoteGrain>(key);
    await note.Read();
    return note;
}

public interface IInheritedNoteGrain : IGrainWithStringKey
{
    Task Delete();
}

public sealed class InheritedNoteGrain : Grain<Note>, IInheritedNoteGrain
{
    public Task Delete() => ClearStateAsync();
}
