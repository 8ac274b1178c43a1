using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Compatibility;

/// <summary>A table of the first release that updates its own memory while it runs a command.</summary>
public sealed class ReloadedTableTests
{
    private static readonly Command Count = new("total", "n"u8.ToArray(), "count"u8.ToArray());

    [Fact]
    public async Task Every_member_has_the_memory_and_a_new_leader_continues_from_it()
    {
        await using var cluster = await StartAsync(3);
        var total = 0;
        foreach (var member in cluster.Members)
        {
            await cluster.MakeLeaderAsync(member);
            for (var i = 0; i < 3; i++)
                Assert.Equal(++total, await CountAsync(member));
        }

        foreach (var member in cluster.Members)
        {
            await member.Group.ReadBarrierAsync();
            Assert.Equal(9, TableOf(member).Total);
        }
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_command_that_was_never_committed_leaves_nothing_in_the_memory()
    {
        await using var cluster = await StartAsync(3);
        var old = await cluster.WaitForLeaderAsync();
        await CountAsync(old);

        // The table cuts the network while it runs the command, so the entry reaches no other member.
        TableOf(old).Counted = () => cluster.Network.Isolate(old.Id, cluster.Ids);
        using var giveUp = new CancellationTokenSource();
        var lost = old.Group.ProposeAsync(Count, giveUp.Token).AsTask();
        await Eventually.TrueAsync("the command to run", () => TableOf(old).Total == 2);
        await giveUp.CancelAsync();
        await ((Task)lost).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        TableOf(old).Counted = null;
        var next = await cluster.WaitForLeaderAsync(member => member != old);
        await next.Group.ProposeAsync(KeyValueTable.Put("another table", "1"));

        cluster.Network.Heal();
        await Eventually.TrueAsync("the old leader to catch up", () => old.Read("another table") == "1");
        await Eventually.TrueAsync(
            "the memory to equal the record",
            () => old.Group.GetReader("total").TryGet("n"u8, out var record) && TableOf(old).Total == record.Value.Span[0]);
    }

    [Theory]
    [InlineData("throw")]
    [InlineData("too large")]
    public async Task A_failed_command_leaves_nothing_in_the_memory(string failure)
    {
        await using var cluster = await StartAsync(1);
        var member = cluster.Members[0];
        await CountAsync(member);
        var failing = Count with { Payload = System.Text.Encoding.UTF8.GetBytes(failure) };

        // Proposed together, so that the second command can follow the failed one in the same log entry.
        var (failed, next) = (member.Group.ProposeAsync(failing).AsTask(), CountAsync(member));
        await Assert.ThrowsAsync<CommandFailedException>(() => failed);
        Assert.Equal(2, await next);

        await Assert.ThrowsAsync<CommandFailedException>(async () => await member.Group.ProposeAsync(failing));
        Assert.Equal(2, TableOf(member).Total);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_command_that_hangs_stops_only_its_own_table()
    {
        using var release = new ManualResetEventSlim();
        await using var cluster = await TestCluster.StartAsync(
            1, options => options with { Tables = [.. options.Tables, new TotalTable()], EvaluationTimeout = TimeSpan.FromSeconds(2) });
        var member = cluster.Members[0];
        TableOf(member).Counted = release.Wait;
        try
        {
            await Assert.ThrowsAsync<CommandFailedException>(() => CountAsync(member));
            await member.Group.ProposeAsync(KeyValueTable.Put("another table", "1"));
            var refused = await Assert.ThrowsAsync<CommandFailedException>(() => CountAsync(member));
            Assert.Contains("still running", refused.Message, StringComparison.Ordinal);
        }
        finally
        {
            release.Set();
        }

        // The count of the refused command is dropped.
        var deadline = DateTime.UtcNow.AddSeconds(30);
        while (await Record.ExceptionAsync(() => CountAsync(member)) is CommandFailedException && DateTime.UtcNow < deadline)
            await Task.Yield();
        Assert.Equal(1, TableOf(member).Total);
    }

    [Fact]
    public async Task The_leader_does_not_load_the_table_for_its_own_commands()
    {
        await using var cluster = await StartAsync(1);
        var member = cluster.Members[0];
        await CountAsync(member);
        var loads = TableOf(member).Loads;
        for (var i = 0; i < 20; i++)
            await CountAsync(member);
        Assert.Equal((21, loads), (TableOf(member).Total, TableOf(member).Loads));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_table_without_Load_is_reset_only_before_it_runs_a_command_on_stale_memory()
    {
        await using var cluster = await TestCluster.StartSteadyAsync(3, options => options with { Tables = [.. options.Tables, new LazyTable()] });
        var total = 0;
        foreach (var member in cluster.Members.Concat(cluster.Members))
        {
            await cluster.MakeLeaderAsync(member);
            for (var i = 0; i < 10; i++)
                Assert.Equal(++total, await CountAsync(member));
        }

        Assert.All(cluster.Members, member => Assert.InRange(((LazyTable)member.Group.Tables[^1]).Resets, 1, 10));
    }

    [Theory]
    [InlineData(typeof(TotalTable), true)]
    [InlineData(typeof(EmptyResetTable), false)]
    [InlineData(typeof(KeyValueTable), false)]
    [InlineData(typeof(ConsensusTable), false)]
    public void Only_a_table_with_memory_that_does_not_follow_changes_is_reloaded(Type table, bool isReloaded) =>
        Assert.Equal(isReloaded, ReloadedTable.IsNeededFor(table));

    private static Task<TestCluster> StartAsync(int members) => TestCluster.StartAsync(
        members, options => options with { Tables = [.. options.Tables, new TotalTable()], MaxCommandBytes = 1024 });

    private static TotalTable TableOf(TestMember member) => (TotalTable)member.Group.Tables[^1];

    private static async Task<int> CountAsync(TestMember member) => (await member.Group.ProposeAsync(Count)).Payload.Span[0];

    /// <summary>Counts in memory, and writes the count to a record without reading it.</summary>
    private sealed class TotalTable : IReplicatedTable
    {
        public string Name => "total";

        public int Total { get; private set; }

        public int Loads { get; private set; }

        public Action? Counted { get; set; }

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
        {
            byte[] value = [(byte)++Total];
            Counted?.Invoke();
            state.Put(context.Key, context.Payload.Span.SequenceEqual("too large"u8) ? new byte[1 << 20] : value);
            return context.Payload.Span.SequenceEqual("throw"u8) ? throw new InvalidOperationException("A bug.") : CommandOutcome.Ok(value);
        }

        public void Reset() => Total = 0;

        public void Load(IStateReader state) => (Total, Loads) = (state.TryGet("n"u8, out var record) ? record.Value.Span[0] : 0, Loads + 1);
    }

    /// <summary>Reads its record only when its memory is empty.</summary>
    private sealed class LazyTable : IReplicatedTable
    {
        private int? _total;

        public string Name => "total";

        public int Resets { get; private set; }

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
        {
            _total = (_total ?? (state.TryGet(context.Key, out var record) ? record.Value.Span[0] : 0)) + 1;
            byte[] value = [(byte)_total];
            state.Put(context.Key, value);
            return CommandOutcome.Ok(value);
        }

        public void Reset() => (_total, Resets) = (null, Resets + 1);
    }

    private sealed class EmptyResetTable : IReplicatedTable
    {
        public string Name => "empty";

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state) => CommandOutcome.Ok();

        public void Reset()
        {
        }
    }
}
