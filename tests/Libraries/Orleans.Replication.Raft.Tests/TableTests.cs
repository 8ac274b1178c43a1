using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests;

/// <summary>What a table of an application must implement.</summary>
public sealed class TableTests
{
    [Theory]
    [InlineData(typeof(LoadingTable))]
    [InlineData(typeof(ResettingTable))]
    public async Task A_table_with_memory_that_does_not_follow_changes_is_refused(Type type)
    {
        var table = (IReplicatedTable)Activator.CreateInstance(type)!;
        await using var cluster = new TestCluster(1, options => options with { Tables = [table] });

        var error = await Assert.ThrowsAsync<ArgumentException>(() => cluster.Members[0].StartAsync());

        Assert.Contains("the table 'own' with Load or Reset, but without Changed", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_context_that_is_created_without_a_cache_has_its_own()
    {
        var context = new CommandContext { Index = 1, Timestamp = default, Seed = 0, Key = default, Payload = default };
        context.Cache["a"] = 1;
        Assert.Equal(1, context.Cache["a"]);
    }

    private sealed class LoadingTable : IReplicatedTable
    {
        private bool _hasRecord;

        public string Name => "own";

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state) => new(_hasRecord, default);

        public void Load(IStateReader state) => _hasRecord = state.TryGet("a"u8, out _);
    }

    private sealed class ResettingTable : IReplicatedTable
    {
        private int _commands;

        public string Name => "own";

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state) => new(++_commands == 1, default);

        public void Reset() => _commands = 0;
    }
}
