using Orleans.Replication.Cluster.Discovery;

namespace Orleans.Replication.Tests.Cluster.Discovery;

public sealed class FoundersRulesTests
{
    private static readonly FounderList Abc = new(1, ["a", "b", "c"]);

    [Fact]
    public void A_silo_waits_until_enough_silos_have_answered()
    {
        var step = FoundersRules.Next("a", 3, null, [Fresh("b")], []);

        Assert.Equal((FoundersAction.Wait, "3 silos are needed to found the cluster, and 2 are here."), (step.Action, step.Reason));
    }

    [Fact]
    public void No_silo_proposes_founders_while_a_configured_silo_does_not_answer()
    {
        var step = FoundersRules.Next("a", 3, null, [Fresh("b"), Fresh("c")], ["10.0.0.4:4001"]);

        Assert.Equal(FoundersAction.Wait, step.Action);
        Assert.Contains("No answer from 10.0.0.4:4001", step.Reason, StringComparison.Ordinal);
    }

    [Fact]
    public void The_founders_are_the_first_silos_in_the_order_of_their_ids()
    {
        Assert.Equal(new FoundersStep(FoundersAction.Write, Abc), FoundersRules.Next("b", 3, null, [Fresh("d"), Fresh("c"), Fresh("a")], []));
        Assert.Equal(FoundersAction.Wait, FoundersRules.Next("d", 3, null, [Fresh("a"), Fresh("b"), Fresh("c")], []).Action);
    }

    [Fact]
    public void A_silo_accepts_a_list_of_founders_that_contains_it() =>
        Assert.Equal(new FoundersStep(FoundersAction.Write, Abc), FoundersRules.Next("c", 3, null, [new("a", Abc, IsSettled: false)], ["b"]));

    [Fact]
    public void A_list_of_founders_is_final_when_all_its_members_have_written_it()
    {
        Assert.Equal(FoundersAction.Wait, FoundersRules.Next("a", 3, Abc, [new("b", Abc, IsSettled: false), Fresh("c")], []).Action);
        Assert.Equal(new FoundersStep(FoundersAction.Settle, Abc), FoundersRules.Next("a", 3, Abc, [new("b", Abc, IsSettled: false), new("c", Abc, IsSettled: false)], []));
    }

    [Fact]
    public void A_silo_replaces_its_list_of_founders_only_after_a_member_has_written_a_later_one()
    {
        var later = new FounderList(2, ["a", "b", "d"]);

        Assert.Equal(FoundersAction.Wait, FoundersRules.Next("a", 3, Abc, [new("d", later, IsSettled: false), Fresh("b")], []).Action);
        Assert.Equal(new FoundersStep(FoundersAction.Write, later), FoundersRules.Next("a", 3, Abc, [new("d", later, IsSettled: false), new("b", later, IsSettled: false)], []));
    }

    [Fact]
    public void A_later_silo_joins_the_cluster() =>
        Assert.Equal(new FoundersStep(FoundersAction.Join, Abc), FoundersRules.Next("d", 3, null, [new("a", Abc, IsSettled: true)], ["b", "c"]));

    /// <summary>
    /// Silos start, hear of each other, and die, in random order. What they know of each other may be old. Some know only a part of the others: then two clusters are excluded only while too
    /// few silos are there for two lists without a common member.
    /// </summary>
    [Fact]
    [Trait("Takes", "long")]
    public void The_silos_always_form_exactly_one_cluster()
    {
        for (var seed = 0; seed < 20_000; seed++)
        {
            var random = new Random(seed);
            var voters = random.Next(1, 6);
            var knowsAll = random.Next(2) == 0;
            var count = random.Next(voters, knowsAll ? 9 : 2 * voters);
            var silos = Enumerable.Range(0, count).Select(i => new Silo($"{(char)('a' + i)}")).ToArray();
            foreach (var silo in silos)
            {
                silo.Names = [.. silos.Where(other => other != silo && (knowsAll || random.Next(3) > 0))];
            }

            var deaths = random.Next(2 * count);
            for (var step = 0; silos.Any(silo => silo.Cluster is null); step++)
            {
                Assert.True(step < 200_000, $"Seed {seed}: no cluster has come of {count} silos that wait for {voters} voters.");
                var silo = silos[random.Next(count)];
                var before = silo.Cluster;
                if (deaths > 0 && random.Next(20) == 0)
                {
                    silo.Restart();
                    deaths--;
                }
                else if (random.Next(2) == 0)
                {
                    silo.Ask(silos[random.Next(count)]);
                }
                else
                {
                    silo.Decide(voters);
                }

                // A second cluster can only appear when a silo chooses its cluster.
                if (ReferenceEquals(silo.Cluster, before))
                    continue;
                Assert.True(
                    silos.Select(one => one.Cluster).OfType<FounderList>().Distinct().Count() <= 1,
                    $"Seed {seed}: two clusters of {count} silos with {voters} voters: {string.Join(" and ", silos.Select(one => one.Cluster).OfType<FounderList>().Distinct())}.");
            }
        }
    }

    private static FounderOffer Fresh(string peer) => new(peer, null, IsSettled: false);

    private sealed class Silo(string id)
    {
        private readonly Dictionary<string, FounderOffer> _offers = [];
        private FounderList? _written;
        private bool _isSettled;

        /// <summary>The silos that its settings name.</summary>
        public Silo[] Names { get; set; } = [];

        /// <summary>The founders of the cluster that it founds or joins.</summary>
        public FounderList? Cluster { get; private set; }

        /// <summary>Only what is on disk is left.</summary>
        public void Restart()
        {
            _offers.Clear();
            Cluster = _isSettled ? _written : null;
        }

        /// <summary>Both hear of each other.</summary>
        public void Ask(Silo other)
        {
            if (other == this)
                return;
            _offers[other.Id] = other.Offer;
            other._offers[Id] = Offer;
        }

        public void Decide(int voters)
        {
            if (Cluster is not null)
                return;
            var step = FoundersRules.Next(Id, voters, _written, _offers.Values, [.. Names.Select(name => name.Id).Where(name => !_offers.ContainsKey(name))]);
            if (step.Action is FoundersAction.Write or FoundersAction.Settle)
                _written = step.List;
            if (step.Action is FoundersAction.Settle or FoundersAction.Join)
                Cluster = step.List;
            _isSettled = step.Action == FoundersAction.Settle;
        }

        private string Id => id;

        private FounderOffer Offer => new(id, _written, _isSettled);
    }
}
