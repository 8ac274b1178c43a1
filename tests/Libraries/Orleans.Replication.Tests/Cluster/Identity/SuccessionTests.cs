using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Rules;

namespace Orleans.Replication.Tests.Cluster.Identity;

/// <summary>The choice between two incarnations of a group. The cluster uses "current", with the voters a, b and c.</summary>
public sealed class SuccessionTests
{
    private const string Group = "orders.0";

    private static readonly GroupIdentity Current = new("current", OriginKind.Restored)
    {
        Voters = ["a", "b", "c"],
        Since = new(100, TimeSpan.Zero),
        Former = ["former"],
    };

    /// <param name="other">The folder of the other incarnation, on silo d.</param>
    /// <param name="voters">For each voter: h has the current incarnation, n has none, s is silent, - has left the cluster.</param>
    [Theory]
    [InlineData("founded", "nnn", false)]
    [InlineData("founded", "---", false)]
    [InlineData("served", "---", false)]
    [InlineData("served child", "nnn", true)]
    [InlineData("served child", "ssn", false)]
    [InlineData("from elsewhere", "hhh", false)]
    [InlineData("from elsewhere", "sss", false)]
    [InlineData("from elsewhere", "hsn", false)]
    [InlineData("from elsewhere", "hnn", true)]
    [InlineData("from elsewhere", "s--", true)]
    [InlineData("restored here", "hss", true)]
    [InlineData("restored here earlier", "sss", false)]
    [InlineData("restored here and served", "sss", false)]
    public void Only_a_restore_replaces_a_group_and_one_from_elsewhere_only_a_group_that_is_gone(string other, string voters, bool replaces)
    {
        var folder = other switch
        {
            "founded" => new FolderStatus(),
            "served" => new() { Restored = true, Served = true, Parent = "former" },
            "served child" => new() { Recovered = true, Served = true, Parent = "current" },
            "from elsewhere" => new() { Restored = true, Parent = "current", Cluster = "a test cluster", CreatedTicks = 200 },
            "restored here" => new() { Restored = true, Cluster = "cluster", CreatedTicks = 200 },
            "restored here earlier" => new() { Restored = true, Cluster = "cluster", CreatedTicks = 50 },
            _ => new() { Restored = true, Served = true, Cluster = "cluster", CreatedTicks = 200 },
        };
        var silos = Current.Voters.Zip(voters).Where(voter => voter.Second != '-').ToDictionary(
            voter => voter.First, voter => voter.Second switch { 'h' => Reply("current", new()), 'n' => new FoldersReply(), _ => null });
        silos["d"] = Reply("other", folder);

        Assert.Equal(replaces, new ClusterFolders("cluster", silos).MayReplace(Group, Current, hasLeader: false, "other"));
    }

    [Fact]
    public void The_map_never_returns_to_a_replaced_incarnation()
    {
        var shard = new Shard(["a"], "a", new([new("a", "a1")]));
        var former = shard.Genesis!.Incarnation;
        var stored = ShardTable.Decode(ShardTable.Encode(new(1, [ShardSuccession.Adopt(shard, "backup", ["b"])]))).Shards[0];
        var folders = Folders(Reply(former, new() { Restored = true, Cluster = "cluster", CreatedTicks = 200 }));

        Assert.Equal("backup", stored.Genesis!.Incarnation);
        Assert.Null(ShardSuccession.ChooseLeader(Group, stored, [new() { Incarnation = former, Term = 9 }], folders));
    }

    [Fact]
    public void A_higher_term_of_another_incarnation_does_not_hide_a_restored_shard()
    {
        var founded = new Genesis([new("a", "a1")]);
        GroupStatus[] leaders =
            [new() { Incarnation = founded.Incarnation, Term = 9 }, new() { Incarnation = "backup", Term = 1 },
                new() { Incarnation = "backup", Term = 2 }];
        var folders = Folders(
            Reply(founded.Incarnation, new()), Reply("backup", new() { Restored = true, Cluster = "cluster", CreatedTicks = 200 }));

        foreach (var genesis in new[] { founded, new([new("a", "")], "backup"), new([new("a", "")], Incarnation.Unknown) })
            Assert.Same(leaders[2], ShardSuccession.ChooseLeader(Group, new(["a"], "a", genesis), leaders, folders));
    }

    [Theory]
    [InlineData("former", "restored")]
    [InlineData("unrelated", null)]
    public void A_new_map_takes_the_descendant_of_two_incarnations_and_otherwise_waits(string parent, string? taken)
    {
        var folders = Folders(Reply("former", new()), Reply("restored", new() { Restored = true, Parent = parent }));
        FounderReport[] reports = [new("0", FounderState.Member) { Restored = "former" }, new("1", FounderState.Member) { Restored = "restored" }];

        var next = ShardPlan.Next(ShardMap.Create(1, 1), new()
        {
            Silos = new Dictionary<string, SiloPresence> { ["0"] = SiloPresence.Active, ["1"] = SiloPresence.Active },
            Groups = [null],
            Prepared = [ShardSuccession.KeepLatest(Group, reports, folders)],
            MaxMoves = 1,
        });

        Assert.Equal(taken, next.Shards[0].Genesis?.Incarnation);
    }

    private static ClusterFolders Folders(params FoldersReply?[] silos) =>
        new("cluster", silos.Index().ToDictionary(silo => $"{silo.Index}", silo => silo.Item));

    private static FoldersReply Reply(string incarnation, FolderStatus folder) =>
        new() { Folders = { new FolderStatus(folder) { Group = Group, Incarnation = incarnation } } };
}
