using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Raft.Tests.Divergence;

namespace Orleans.Replication.Raft.Tests.Proposals;

/// <summary>A command that ends the leader's process must not be sent to one leader after the other.</summary>
public sealed class FatalCommandTests
{
    [Fact]
    [Trait("Takes", "long")]
    public async Task A_command_is_not_sent_again_after_two_leaders_stopped_while_running_it()
    {
        using var end = new ManualResetEventSlim();
        using var errors = new RecordedErrors();
        var tables = new List<HoldingTable>();
        await using var cluster = await StartAsync(5, tables, end, electionSeconds: 1);
        var learner = await AddLearnerAsync(cluster, errors);
        var ended = 0;
        tables.ForEach(table => table.Holding = () =>
        {
            // Other members see the same when a process ends. The learner is first, so that no election comes before its loss.
            Interlocked.Increment(ref ended);
            var leader = cluster.Members.Single(member => member.Group.Replica!.Options.Tables.Contains(table));
            cluster.Network.Isolate(leader.Id, cluster.Ids.Reverse());
        });

        var error = await Assert.ThrowsAsync<OutcomeUnknownException>(() => learner.Group.ProposeAsync(KeyValueTable.Put("held", "")).AsTask());

        Assert.Contains("2 leaders stopped while they ran it", error.Message, StringComparison.Ordinal);
        Assert.Contains("table 'kv', key 68656C64", error.Message, StringComparison.Ordinal);
        Assert.Contains(errors.Messages, message => message.Contains("table 'kv', key 68656C64", StringComparison.Ordinal));
        await learner.Group.ProposeAsync(KeyValueTable.Put("next", "value"));
        Assert.Equal(2, ended);
        end.Set();
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_command_survives_any_number_of_leadership_changes()
    {
        using var end = new ManualResetEventSlim();
        using var held = new SemaphoreSlim(0);
        var tables = new List<HoldingTable>();
        await using var cluster = await StartAsync(5, tables, end);
        await cluster.KeepLeaderAsync();
        var learner = await AddLearnerAsync(cluster);
        var led = new HashSet<string> { learner.Id };
        tables.ForEach(table => table.Holding = () => held.Release());

        var proposal = learner.Group.ProposeAsync(KeyValueTable.Put("held", "value")).AsTask();
        for (var i = 0; i < 3; i++)
        {
            Assert.True(await held.WaitAsync(TimeSpan.FromSeconds(30)));
            var leader = await cluster.WaitForLeaderAsync();

            // A former leader is still running the command, and could run it again only after that.
            led.Add(leader.Id);
            await cluster.MakeLeaderAsync(cluster.Members.First(member => !led.Contains(member.Id)));
        }

        end.Set();
        Assert.Equal(CommandStatus.Ok, (await proposal).Status);
    }

    /// <summary>Regression: the admission of a member cancelled its request, so the loss of that leader was not counted.</summary>
    [Fact]
    public void Requests_to_a_leader_are_cancelled_only_when_the_leader_changes()
    {
        var leader = ("first", 1L);
        var tenure = new LeaderTenure(() => leader);
        tenure.OnLeadershipChanged();
        var token = tenure.Token;
        tenure.OnLeadershipChanged();
        Assert.False(token.IsCancellationRequested);
        leader = ("second", 2);
        tenure.OnLeadershipChanged();
        Assert.True(token.IsCancellationRequested);
    }

    [Fact]
    public void A_late_event_does_not_cancel_a_request_to_the_new_leader()
    {
        var leader = ("first", 1L);
        var tenure = new LeaderTenure(() => leader);
        var first = tenure.Read();
        leader = ("second", 2);
        var second = tenure.Read();
        tenure.OnLeadershipChanged();
        Assert.Equal(("first", true), (first.Leader, first.Token.IsCancellationRequested));
        Assert.Equal(("second", false), (second.Leader, second.Token.IsCancellationRequested));
    }

    /// <param name="electionSeconds">A leader that is replaced because the machine is busy does not count as lost.</param>
    private static Task<TestCluster> StartAsync(
        int members, List<HoldingTable> tables, ManualResetEventSlim end, double electionSeconds = 0.3)
    {
        return TestCluster.StartAsync(members, options =>
        {
            var table = new HoldingTable(end);
            lock (tables)
                tables.Add(table);
            return options with
            {
                Tables = [table],
                MinElectionTimeout = TimeSpan.FromSeconds(electionSeconds),
                MaxElectionTimeout = TimeSpan.FromSeconds(3 * electionSeconds),
                EvaluationTimeout = TimeSpan.FromSeconds(20),
                ProposalTimeout = TimeSpan.FromSeconds(60),
            };
        });
    }

    /// <summary>A member that proposes commands, and is never the leader.</summary>
    private static async Task<TestMember> AddLearnerAsync(TestCluster cluster, RecordedErrors? errors = null)
    {
        var learner = await cluster.StartNewMemberAsync(cluster.Leader);
        await cluster.Leader.Group.AddLearnerAsync(TestMember.Peer(learner.Id));
        await learner.StopAsync();
        await learner.StartAsync(errors);
        await learner.Group.ProposeAsync(KeyValueTable.Put("first", "value"));
        return learner;
    }

    /// <summary>A command for the key "held" does not return until the event is set.</summary>
    private sealed class HoldingTable(ManualResetEventSlim end) : IReplicatedTable
    {
        private readonly KeyValueTable _table = new();

        public Action? Holding { get; set; }

        public string Name => _table.Name;

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
        {
            if (context.Key.SequenceEqual("held"u8) && !end.IsSet)
            {
                Holding!();
                end.Wait();
            }

            return _table.Apply(context, state);
        }
    }
}
