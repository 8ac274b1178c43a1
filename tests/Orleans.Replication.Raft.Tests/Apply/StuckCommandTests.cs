using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Apply;

/// <summary>If the code of a table never returns, only this command is affected.</summary>
public sealed class StuckCommandTests
{
    [Fact]
    [Trait("Takes", "long")]
    public async Task A_command_that_never_ends_is_rejected_and_other_commands_continue()
    {
        using var release = new ManualResetEventSlim();
        await using var cluster = await TestCluster.StartAsync(3, options => options with
        {
            Tables = [new BlockingTable(release)],

            // A pause of the process counts too. With a short limit, it would get one of the other commands rejected.
            EvaluationTimeout = TimeSpan.FromSeconds(4),
            ProposalTimeout = TimeSpan.FromSeconds(60),
        });

        // A member can stop only after its commands have ended.
        using var end = new Ending(release.Set);
        foreach (var member in cluster.Members)
        {
            var commands = Enumerable.Range(0, 20).Select(i => member.Group.ProposeAsync(i == 10 ? KeyValueTable.Put("stuck", "") : KeyValueTable.Add("n")).AsTask()).ToList();
            var refused = await Assert.ThrowsAsync<CommandFailedException>(() => commands[10]);
            Assert.Contains("EvaluationTimeout", refused.Message, StringComparison.Ordinal);
            commands.RemoveAt(10);
            await Task.WhenAll(commands);
        }

        // The command is not in the log, so it does not delay a restart either.
        foreach (var member in cluster.Members)
        {
            await member.StopAsync();
            await member.StartAsync();
        }

        await cluster.WaitForLeaderAsync();
        var last = await cluster.Members[0].Group.ProposeAsync(KeyValueTable.Add("n"));
        Assert.Equal(58, BitConverter.ToInt64(last.Payload.Span));
        release.Set();
        await cluster.ReplicasAreEqualAsync();
        Assert.Null(cluster.Members[0].Read("stuck"));
    }

    private sealed class Ending(Action end) : IDisposable
    {
        public void Dispose() => end();
    }

    /// <summary>A command for the key "stuck" does not return until the event is set.</summary>
    private sealed class BlockingTable(ManualResetEventSlim release) : IReplicatedTable
    {
        private readonly KeyValueTable _table = new();

        public string Name => _table.Name;

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
        {
            if (context.Key.SequenceEqual("stuck"u8))
                release.Wait();
            return _table.Apply(context, state);
        }
    }
}
