using System.Buffers;
using System.Text;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Compatibility;

/// <summary>Members of groups, options and folders that only programs of the first release use.</summary>
public sealed class GroupCompatibilityTests
{
    [Fact]
    public async Task Watches_on_a_follower_end_when_the_change_can_be_read()
    {
        await using var cluster = await TestCluster.StartSteadyAsync(3);
        var (writer, watcher) = (cluster.Members[0], cluster.Members[1]);
        using IRecordWatch record = watcher.Group.WatchRecord("kv", "a"u8), table = watcher.Group.WatchTable("kv");
        var (recordChanged, tableChanged) = (record.WaitAsync().AsTask(), table.WaitAsync().AsTask());

        await writer.Group.ProposeAsync(KeyValueTable.Put("b", "1"));
        await Eventually.EndsAsync("the watch of the table", tableChanged);
        Assert.Equal(("1", false), (watcher.Read("b"), recordChanged.IsCompleted));

        await writer.Group.ProposeAsync(KeyValueTable.Put("a", "2"));
        await Eventually.EndsAsync("the watch of the record", recordChanged);
        Assert.Equal("2", watcher.Read("a"));
    }

    [Fact]
    public async Task Each_running_member_reports_its_own_version()
    {
        var version = 0;
        await using var cluster = new TestCluster(3, options => options with { StateMachineVersion = ++version });
        foreach (var member in cluster.Members)
            await member.StartAsync();
        await cluster.WaitForLeaderAsync();
        await cluster.Members[2].StopAsync();

        // On a busy machine, a running member may miss the time limit.
        var deadline = DateTime.UtcNow.AddSeconds(30);
        MemberVersions? versions;
        do
        {
            versions = await cluster.Members[0].Group.GetStateMachineVersionsAsync();
        }
        while (versions?.Members["member-2"] is null && DateTime.UtcNow < deadline);

        Assert.Equal([1, 2, null], cluster.Ids.Select(id => versions!.Members[id]));
    }

    [Fact]
    public async Task A_negative_version_is_refused()
    {
        await using var cluster = new TestCluster(1, options => options with { StateMachineVersion = -1 });
        var error = await Assert.ThrowsAsync<ArgumentException>(() => cluster.Members[0].StartAsync());
        Assert.Contains("StateMachineVersion", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task LogChunkBytes_sets_the_size_of_the_log_files()
    {
        await using var cluster = await TestCluster.StartAsync(1, options => options with { LogChunkBytes = 128 << 10 });
        var member = cluster.Members[0];
        await member.Group.ProposeAsync(KeyValueTable.Put("a", "1"));
        await member.StopAsync();
        Assert.Equal(128 << 10, new DirectoryInfo(Path.Combine(member.Folder, "log")).GetFiles().Max(file => file.Length));
    }

    [Fact]
    public async Task The_log_of_a_stopped_member_shows_the_kind_and_the_key_of_each_command()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var member = cluster.Members[0];
        await member.Group.ProposeAsync(KeyValueTable.Put("a", "value"));
        await member.StopAsync();

        var commands = RaftGroupFolder.ReadLog(member.Folder, "default").SelectMany(entry => entry.Commands).ToList();
        var (kind, _, _, _, key, expectedVersion, payloadBytes) = commands.First(command => command.Table == "kv");
        Assert.Equal("open-session", commands[0].Kind);
        Assert.Equal(("apply", "a", null, 5), (kind, Encoding.UTF8.GetString(key.Span), expectedVersion, payloadBytes));
    }

    [Fact]
    public async Task A_write_with_a_similar_value_stores_and_returns_the_value()
    {
        await using var cluster = await TestCluster.StartAsync(1, options => options with { Tables = [new SimilarTable()] });
        var group = cluster.Members[0].Group;
        var result = await group.ProposeAsync(new Command("similar", "a"u8.ToArray(), "new"u8.ToArray()));
        Assert.True(group.GetReader("similar").TryGet("a"u8, out var record));
        Assert.Equal(("new", "new"), (Encoding.UTF8.GetString(record.Value.Span), Encoding.UTF8.GetString(result.Payload.Span)));
    }

    [Fact]
    public void A_context_that_is_created_without_a_cache_has_its_own()
    {
        var context = new CommandContext { Index = 1, Timestamp = default, Seed = 0, Key = default, Payload = default };
        context.Cache["a"] = 1;
        Assert.Equal(1, context.Cache["a"]);
    }

    private sealed class SimilarTable : IReplicatedTable
    {
        public string Name => "similar";

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state) =>
            CommandOutcome.Ok(state.Put(context.Key, context.Payload.Span, new ReadOnlySequence<byte>("old"u8.ToArray())).ToArray());
    }
}
