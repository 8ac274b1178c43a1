using CsCheck;

namespace Orleans.Replication.Raft.Tests.Members;

/// <summary>Tests the decisions about automatic changes, with simulated members.</summary>
public sealed class MembershipPolicyTests
{
    /// <summary>The maximum number of changes until nothing more may change.</summary>
    private const int MaxSteps = 100;

    private static readonly Gen<World> Worlds = Gen.Select(
        Gen.Select(Gen.Int[0, 2].Array[0, 6], Gen.Bool.Array[0, 5], Gen.Int[0, 20]), Gen.Bool, Gen.Bool, Gen.Int[0, 2].Select(i => (2 * i) + 1),
        (members, autoAdmit, replaceDead, maxVoters) => World.Of(members.Item1, members.Item2, members.Item3, autoAdmit, replaceDead, maxVoters));

    [Fact]
    public void No_change_loses_the_majority_or_reduces_the_failures_that_the_group_survives() => Worlds.Sample(world =>
    {
        for (var i = 0; i < MaxSteps && MembershipPolicy.Decide(world.Facts) is { } step; i++)
        {
            var (before, voters) = (world.Spare, world.Facts.Voters.Count);
            if (before < 0)
                return false;
            world.Make(step);
            if (world.Spare < before || Math.Abs(world.Facts.Voters.Count - voters) > 1)
                return false;
        }

        return true;
    });

    [Fact]
    public void Repeated_decisions_make_all_possible_repairs_and_then_end() => Worlds.Sample(world =>
    {
        var most = Math.Max(world.Facts.Voters.Count, world.Facts.MaxVoters);
        var wasLed = world.Spare >= 0;
        var steps = 0;
        while (MembershipPolicy.Decide(world.Facts) is { } step)
        {
            world.Make(step);
            if (++steps > MaxSteps)
                return false;
        }

        var facts = world.Facts;
        if (!wasLed)
            return steps == 0;
        var isReady = facts.Learners.Any(learner => learner.IsReady);
        var isDead = facts.Voters.Any(voter => voter.IsDead);
        return facts.Voters.Count <= most
            && !(facts.ReplaceDeadVoters && isDead && (isReady || facts.Voters.Count % 2 == 0 || facts.Voters.Count(voter => voter.IsDead) > 1))
            && !(facts.AutoAdmit && isReady && facts.Voters.Count < facts.MaxVoters)
            && !(facts.AutoAdmit && facts.Waiting.Count > 0 && facts.Voters.Count + facts.Learners.Count < RaftOptions.DefaultMaxMembers);
    });

    [Fact]
    public void Disabled_options_cause_no_changes() => Worlds.Sample(world =>
        MembershipPolicy.Decide(world.Facts with { AutoAdmit = false, ReplaceDeadVoters = false }) is null
        && MembershipPolicy.Decide(world.Facts with { AutoAdmit = false }) is null or { Change: MemberChange.Promote or MemberChange.Demote }
        && MembershipPolicy.Decide(world.Facts with { ReplaceDeadVoters = false }) is null or { Change: MemberChange.Promote or MemberChange.AddLearner });

    [Fact]
    public void A_dead_voter_of_three_is_replaced_by_first_promoting_a_learner()
    {
        var world = World.Of([2, 0], [true], waiting: 0, autoAdmit: false, replaceDead: true, maxVoters: 3);
        Assert.Equal(new MembershipStep(MemberChange.Promote, "learner-0"), MembershipPolicy.Decide(world.Facts));
        world.Make(MembershipPolicy.Decide(world.Facts)!.Value);
        Assert.Equal(new MembershipStep(MemberChange.Demote, "voter-0"), MembershipPolicy.Decide(world.Facts));
        world.Make(MembershipPolicy.Decide(world.Facts)!.Value);
        Assert.Null(MembershipPolicy.Decide(world.Facts));
    }

    [Fact]
    public void A_dead_voter_of_three_is_not_removed_without_a_ready_learner() =>
        Assert.Null(MembershipPolicy.Decide(World.Of([2, 0], [false], waiting: 0, autoAdmit: false, replaceDead: true, maxVoters: 3).Facts));

    /// <summary>As when two of five silos are stopped for good. Otherwise, the group would survive no further failure.</summary>
    [Fact]
    public void Five_voters_become_three_when_two_are_dead_and_no_learner_is_ready()
    {
        var world = World.Of([2, 2, 0, 0], [false], waiting: 0, autoAdmit: true, replaceDead: true, maxVoters: 5);
        foreach (var dead in new[] { "voter-0", "voter-1" })
        {
            Assert.Equal(new MembershipStep(MemberChange.Demote, dead), MembershipPolicy.Decide(world.Facts));
            world.Make(MembershipPolicy.Decide(world.Facts)!.Value);
        }

        Assert.Null(MembershipPolicy.Decide(world.Facts));
        Assert.Equal(1, world.Spare);
    }

    [Fact]
    public void A_voter_that_is_silent_for_a_short_time_stays() =>
        Assert.Null(MembershipPolicy.Decide(World.Of([1, 0], [true], waiting: 0, autoAdmit: false, replaceDead: true, maxVoters: 3).Facts));

    [Fact]
    public void A_dead_learner_makes_room_for_a_new_process_when_the_group_is_full()
    {
        var learners = Enumerable.Range(0, RaftOptions.DefaultMaxMembers - 3).Select(i => i != 5).ToArray();
        var world = World.Of([0, 0], learners, waiting: 2, autoAdmit: true, replaceDead: true, maxVoters: 3);
        Assert.Equal(new MembershipStep(MemberChange.Remove, "learner-5"), MembershipPolicy.Decide(world.Facts));
        world.Make(MembershipPolicy.Decide(world.Facts)!.Value);
        Assert.Equal(new MembershipStep(MemberChange.AddLearner, "waiting-0"), MembershipPolicy.Decide(world.Facts));
        world.Make(MembershipPolicy.Decide(world.Facts)!.Value);
        Assert.Null(MembershipPolicy.Decide(world.Facts));
    }

    /// <summary>Simulated members. They stay alive or dead, except for new members, which catch up at once.</summary>
    private sealed class World
    {
        private readonly List<VoterFact> _voters;
        private readonly List<LearnerFact> _learners;
        private readonly List<string> _waiting;
        private readonly MembershipFacts _switches;

        private World(List<VoterFact> voters, List<LearnerFact> learners, List<string> waiting, MembershipFacts switches) =>
            (_voters, _learners, _waiting, _switches) = (voters, learners, waiting, switches);

        public MembershipFacts Facts => _switches with { Voters = [.. _voters], Learners = [.. _learners], Waiting = [.. _waiting] };

        /// <summary>The number of further failures that the group survives. Negative if the group has stopped.</summary>
        public int Spare => _voters.Count(voter => voter.IsAlive) - ((_voters.Count / 2) + 1);

        /// <param name="others">The voters other than the leader: 0 for alive, 1 for silent, 2 for dead.</param>
        /// <param name="learners">The learners; true if the learner is ready, false if it is dead.</param>
        public static World Of(int[] others, bool[] learners, int waiting, bool autoAdmit, bool replaceDead, int maxVoters) => new(
            [.. others.Select((state, i) => new VoterFact("voter-" + i, state == 0, state == 2)), new VoterFact("leader", IsAlive: true, IsDead: false)],
            [.. learners.Select((isReady, i) => new LearnerFact("learner-" + i, isReady, IsDead: !isReady))],
            [.. Enumerable.Range(0, waiting).Select(i => "waiting-" + i)],
            new MembershipFacts { Voters = [], Learners = [], AutoAdmit = autoAdmit, ReplaceDeadVoters = replaceDead, MaxVoters = maxVoters });

        public void Make(MembershipStep step)
        {
            switch (step.Change)
            {
                case MemberChange.AddLearner:
                    _waiting.RemoveAll(id => id == step.Id);
                    _learners.Add(new LearnerFact(step.Id, IsReady: true));
                    break;
                case MemberChange.Promote:
                    Assert.True(_learners.Single(learner => learner.Id == step.Id).IsReady);
                    _learners.RemoveAll(learner => learner.Id == step.Id);
                    _voters.Add(new VoterFact(step.Id, IsAlive: true, IsDead: false));
                    break;
                case MemberChange.Demote:
                    Assert.True(_voters.Single(voter => voter.Id == step.Id).IsDead);
                    _voters.RemoveAll(voter => voter.Id == step.Id);
                    _learners.Add(new LearnerFact(step.Id, IsReady: false, IsDead: true));
                    break;
                case MemberChange.Remove:
                    Assert.True(_learners.Single(learner => learner.Id == step.Id).IsDead);
                    _learners.RemoveAll(learner => learner.Id == step.Id);
                    break;
                default:
                    Assert.Fail($"{step} was not to be expected.");
                    break;
            }
        }
    }
}
