using Orleans.Replication.Cluster.Discovery;

namespace Orleans.Replication.Tests.Cluster.Discovery;

public sealed class WitnessRulesTests
{
    private const int Runs = 1000;

    private static readonly FounderList Abc = ListOf("a", "b", "c");

    [Fact]
    public void The_remaining_silos_become_witnesses_only_when_all_names_have_answered()
    {
        FounderOffer[] offers = [Offer("b", Abc), Offer("d", null)];

        Assert.Equal(FoundersAction.Wait, Next("a", Abc, offers, "10.0.0.3:4001").Action);
        Assert.Equal(new(FoundersAction.Write, Abc with { Number = 2, Witnesses = ["a/1", "b/1", "d/1"] }), Next("a", Abc, offers));
    }

    [Fact]
    public void A_silo_with_data_or_with_older_software_prevents_witnesses() =>
        Assert.Equal(FoundersAction.Wait, Next("a", Abc, [Offer("b", Abc), Offer("d", null) with { Disk = "" }]).Action);

    /// <summary>The two missing founders may run a cluster.</summary>
    [Fact]
    public void A_silo_is_no_witness_without_a_majority_of_each_list_that_it_has_written()
    {
        var witnessed = Abc with { Number = 2, Witnesses = ["a/1", "b/1", "e/1"] };

        Assert.Equal(FoundersAction.Wait, Next("a", Abc, [Offer("d", null), Offer("e", null)]).Action);
        Assert.Equal(FoundersAction.Wait, Next("e", ListOf("c", "d", "e"), [Offer("a", witnessed), Offer("b", witnessed)]).Action);
    }

    /// <summary>c has made the first list and was lost. Then a, b and f have started, and have seen no list.</summary>
    [Fact]
    public void A_list_is_not_final_while_a_silo_has_one_without_a_common_member()
    {
        var cde = ListOf("c", "d", "e");
        FounderOffer[] members = [Offer("c", cde) with { IsRecent = false }, Offer("e", cde)];

        Assert.Equal(FoundersAction.Settle, Next("d", cde, members).Action);
        Assert.Equal(FoundersAction.Wait, Next("d", cde, members, "10.0.0.1:4001").Action);
        Assert.Equal(FoundersAction.Write, Next("d", cde, [.. members, Offer("a", ListOf("a", "b", "f"))]).Action);
    }

    [Fact]
    public void A_witness_does_not_follow_other_founders_from_a_silo_that_returns()
    {
        var witnessed = Abc with { Number = 2, Witnesses = ["a/1", "b/1", "e/1"] };
        var returned = Offer("c", ListOf("c", "d", "e")) with { IsSettled = true };

        Assert.Equal(FoundersAction.Wait, Next("e", witnessed, [returned], "10.0.0.1:4001").Action);
    }

    [Theory]
    [InlineData(3)]
    [InlineData(5)]
    [Trait("Takes", "medium")]
    public void A_cluster_forms_when_a_minority_of_the_disks_is_lost(int voters)
    {
        var witnessed = 0;
        for (var seed = 0; seed < Runs; seed++)
        {
            var world = new World(seed, voters) { Losses = voters / 2 };
            Assert.True(world.Run(maxSteps: 100_000), $"Seed {seed}: no cluster has formed.");
            witnessed += world.HadWitnesses ? 1 : 0;
        }

        Assert.True(witnessed > Runs / 20, $"Only {witnessed} runs needed witnesses: they prove little.");
    }

    /// <summary>A hidden silo is alive, but no name leads to it. It can still ask the others.</summary>
    [Theory]
    [InlineData(3)]
    [InlineData(5)]
    [Trait("Takes", "long")]
    public void No_second_cluster_forms_when_disks_are_lost_and_a_silo_is_hidden(int voters)
    {
        var formed = Enumerable.Range(0, Runs).Count(seed => new World(seed, voters) { Losses = 1 + (seed % 4), Hides = true }.Run(2000));

        Assert.True(formed > Runs / 2, $"Only {formed} runs formed a cluster: they prove little.");
    }

    private static FounderList ListOf(params string[] members)
    {
        string[] disks = [.. members.Select(member => $"{member}/1")];
        return new(1, members) { Disks = disks, Partners = disks };
    }

    private static FounderOffer Offer(string peer, FounderList? list) => new(peer, list, IsSettled: false) { Disk = $"{peer}/1" };

    private static FoundersStep Next(string self, FounderList own, FounderOffer[] offers, params string[] silent) =>
        FoundersRules.Next(self, 3, own, offers, silent, $"{self}/1");

    /// <summary>Silos ask each other in rounds, with late answers, while they restart and lose their disks.</summary>
    private sealed class World(int seed, int voters)
    {
        private readonly Random _random = new(seed);
        private readonly List<Silo> _silos = [];

        /// <summary>The final list of each disk that has founded the groups, also of lost ones.</summary>
        private readonly List<FounderList> _founded = [];
        private Silo? _hidden;

        public int Losses { get; set; }

        public bool Hides { get; init; }

        public bool HadWitnesses { get; private set; }

        /// <returns>True if all silos have a final list, and a majority of its founders runs.</returns>
        public bool Run(int maxSteps)
        {
            var count = voters + _random.Next(4);
            for (var (step, place) = (0, 0); step < maxSteps; step++)
            {
                if (_silos.Count < count && _random.Next(_silos.Count < voters ? 1 : 30) == 0)
                    _silos.Add(Create(peer: null));

                // In most runs, a silo takes many steps while the others take none.
                place = _random.Next(1 + (seed % 3 * 5)) == 0 ? _random.Next(_silos.Count) : place;
                var silo = _silos[place];
                if (_random.Next(100) == 0)
                    Disturb(place);
                else if (Losses > 0 && _silos.Exists(one => one.List is not null) && _random.Next(8 * count) == 0)
                    Lose(place);
                else if (!silo.IsSettled)
                    Act(silo);
                if (_silos.Count == count && _silos.TrueForAll(one => one.IsSettled))
                    return _silos.Count(one => one.List!.Disks.Contains(one.Disk)) > voters / 2;
            }

            return false;
        }

        private Silo Create(string? peer) => new(peer ?? $"{_random.Next():x8}", $"{_random.Next():x8}");

        private void Disturb(int place)
        {
            if (Hides && _random.Next(2) == 0)
                _hidden = _hidden is null ? _silos[place] : null;
            else if (_random.Next(4) == 0)
                _silos[place].Restart();
            _hidden?.WasHidden = true;
        }

        private void Lose(int place)
        {
            // Without the data of a group, and with its last silo hidden, nothing can prevent a new one.
            var lost = _silos[place];
            if (!_silos.Exists(one => one.List is not null && one != lost && one != _hidden) && _founded.Count > 0)
                return;
            Losses--;
            _silos[place] = Create(_random.Next(3) == 0 ? lost.Peer : null);
        }

        private void Act(Silo silo)
        {
            silo.ToAsk ??= [.. Enumerable.Range(0, _silos.Count).Where(place => _silos[place] != silo && _silos[place] != _hidden)];
            if (silo.Arriving.Count > 0 && _random.Next(2) == 0)
            {
                silo.Learn(silo.Arriving.Dequeue());
            }
            else if (silo.ToAsk.Count > 0)
            {
                var place = silo.ToAsk[_random.Next(silo.ToAsk.Count)];
                silo.ToAsk.Remove(place);
                _silos[place].Learn(silo.Offer);
                silo.Arriving.Enqueue(_silos[place].Offer);
            }
            else if (silo.Arriving.Count == 0)
            {
                Decide(silo);
            }
        }

        private void Decide(Silo silo)
        {
            var step = FoundersRules.Next(silo.Peer, voters, silo.List, silo.Offers.Values, [], silo.Disk);
            silo.EndRound();
            if (step.Action == FoundersAction.Wait)
                return;
            (silo.List, silo.IsSettled) = (step.List!, step.Action != FoundersAction.Write);
            HadWitnesses |= silo.List.Witnesses.Count > 0;
            if (!silo.IsSettled || !silo.List.Disks.Contains(silo.Disk))
                return;
            _founded.Add(silo.List);
            var clusters = _founded.GroupBy(list => string.Join(' ', list.Disks))
                .Count(same => same.Count() > voters / 2 && !HasVanished(same.First()));
            Assert.True(clusters <= 1, $"Seed {seed}: a second cluster has a majority.");
        }

        /// <summary>True if a cluster has lost most of its disks, and no name has led to the others. Nobody can know of it then.</summary>
        private bool HasVanished(FounderList list) => _silos.FindAll(silo => list.Disks.Contains(silo.Disk)) is var left
            && left.Count <= voters / 2 && left.TrueForAll(silo => silo.WasHidden);
    }

    private sealed class Silo(string peer, string random)
    {
        public string Peer => peer;

        public string Disk { get; } = $"{peer}/{random}";

        public FounderList? List { get; set; }

        public bool IsSettled { get; set; }

        public bool WasHidden { get; set; }

        public Dictionary<string, FounderOffer> Offers { get; } = [];

        /// <summary>The places of the silos that this round has not asked yet; null between two rounds.</summary>
        public List<int>? ToAsk { get; set; }

        public Queue<FounderOffer> Arriving { get; } = [];

        public FounderOffer Offer => new(peer, List, IsSettled) { Disk = Disk };

        public void Learn(FounderOffer offer) => Offers[offer.Peer] =
            Offers.GetValueOrDefault(offer.Peer) is { } known && known.Disk == offer.Disk && !offer.IsSettled
                && (known.IsSettled || known.List?.CompareTo(offer.List) > 0)
                ? known with { IsRecent = true }
                : offer;

        public void EndRound()
        {
            ToAsk = null;
            foreach (var offer in Offers.Values.ToList())
            {
                if (offer is { IsRecent: false, List: null })
                    Offers.Remove(offer.Peer);
                else
                    Offers[offer.Peer] = offer with { IsRecent = false };
            }
        }

        public void Restart()
        {
            ToAsk = null;
            Offers.Clear();
            Arriving.Clear();
        }
    }
}
