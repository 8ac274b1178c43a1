namespace Orleans.Replication.Raft.Tests.Rules;

/// <summary>Tests the decisions during the founding of a group, without disks and networks.</summary>
public sealed class FoundingRulesTests
{
    private const string Voters = "a b c";

    /// <summary>The format of a report is "member state folder confirmed". "confirmed" lists the folders of a, b and c.</summary>
    [Theory]
    [InlineData("one voter has not answered", "", "b ready b1|c silent", nameof(FoundingAction.Wait), "Waiting for c, which has not answered: group 'default' can only be founded, or joined, with it.")]
    [InlineData("nobody has answered", "", "", nameof(FoundingAction.Wait), "Waiting for b, which has not answered, and for c, which has not answered: group 'default' can only be founded, or joined, with them.")]
    [InlineData("all have answered for the first time", "", "b ready b1|c ready c1", nameof(FoundingAction.Confirm), "a1 b1 c1")]
    [InlineData("this voter has confirmed, and one of the others has not yet", "a1 b1 c1", "b ready b1 a1 b1 c1|c ready c1", nameof(FoundingAction.Wait), "")]
    [InlineData("all have confirmed the same", "a1 b1 c1", "b ready b1 a1 b1 c1|c ready c1 a1 b1 c1", nameof(FoundingAction.Found), "a1 b1 c1")]
    [InlineData("another voter lost its disk after all had confirmed", "a1 b1 c1", "b ready b2|c ready c1 a1 b1 c1", nameof(FoundingAction.Confirm), "a1 b2 c1")]
    [InlineData("the new list is not confirmed by all yet", "a1 b2 c1", "b ready b2 a1 b2 c1|c ready c1 a1 b1 c1", nameof(FoundingAction.Wait), "")]
    [InlineData("a founder has this folder in its agreement", "", "b member b1 a1 b1 c1|c silent", nameof(FoundingAction.Found), "a1 b1 c1")]
    [InlineData("a founder has an earlier folder of this voter in its agreement", "", "b member b1 a0 b1 c1|c ready c1", nameof(FoundingAction.Join), "")]
    [InlineData("a member that joined later has no agreement", "", "b member b1|c ready c1", nameof(FoundingAction.Join), "")]
    [InlineData("a voter was part of the group and does not vote", "a1 b1 c1", "b former b1|c ready c1 a1 b1 c1", nameof(FoundingAction.Join), "")]
    [InlineData("the group runs without this member", "", "b refusing|c silent", nameof(FoundingAction.Join), "")]
    public void Next_returns_the_next_step_of_a_voter(string situation, string confirmed, string reports, string expected, string result)
    {
        var step = FoundingRules.Next(
            "default", new FoundingMember("a", "a1"), Voters.Split(' '), "", Agreement(confirmed),
            [.. reports.Split('|', StringSplitOptions.RemoveEmptyEntries).Select(Report)]);
        Assert.True(expected == $"{step.Action}", $"{situation}: {step}");
        Assert.Equal(result, step.Genesis is { } genesis ? string.Join(' ', genesis.Founders.Select(founder => founder.Folder)) : step.Reason);
    }

    /// <summary>
    /// Voters ask each other in any order, answers arrive late, and disks are lost. If a majority has founded the group with one agreement, no majority may found it with another
    /// one, unless a majority of the disks was lost since.
    /// </summary>
    [Theory]
    [InlineData(3)]
    [InlineData(5)]
    [Trait("Takes", "long")]
    public void No_order_of_events_founds_a_second_group(int voters)
    {
        var founded = 0;
        for (var seed = 0; seed < 20_000; seed++)
            founded += new Simulation(voters, seed).Run() ? 1 : 0;
        Assert.True(founded > 1_000, $"Only {founded} runs founded a group: they prove little.");
    }

    private static FounderReport Report(string text)
    {
        var words = text.Split(' ');
        return new FounderReport(words[0], Enum.Parse<FounderState>(words[1], ignoreCase: true))
        {
            Folder = words.ElementAtOrDefault(2) ?? "",
            Voters = Voters.Split(' '),
            Genesis = Agreement(string.Join(' ', words.Skip(3))),
        };
    }

    private static Genesis? Agreement(string folders) =>
        folders.Length == 0
            ? null
            : new Genesis([.. folders.Split(' ').Zip(Voters.Split(' '), (folder, member) => new FoundingMember(member, folder))]);

    private sealed class Simulation(int count, int seed)
    {
        private readonly Random _random = new(seed);
        private readonly string[] _voters = [.. Enumerable.Range(0, count).Select(i => $"{(char)('a' + i)}")];
        private readonly Voter[] _states = [.. Enumerable.Range(0, count).Select(i => new Voter { Folder = $"first-{i}" })];
        private int _folders;

        public bool Run()
        {
            Genesis? group = null;
            var holders = new HashSet<string>();
            for (var step = 0; step < 60 * count; step++)
            {
                var i = _random.Next(count);
                if (_random.Next(8 * count) == 0)
                {
                    // A disk is lost, but never a majority of the disks with the founded group.
                    if (group is not null && holders.Contains(_states[i].Folder) && holders.Count <= 1)
                        continue;
                    holders.Remove(_states[i].Folder);
                    _states[i] = new Voter { Folder = NewFolder() };
                    continue;
                }

                // A group can only become founded when a voter takes its last step.
                if (!Act(i))
                    continue;
                foreach (var founded in _states.Where(state => state.IsFounded).GroupBy(state => state.Genesis!).Where(same => same.Count() > count / 2))
                {
                    group ??= founded.Key;
                    Assert.True(group.Equals(founded.Key), $"seed {seed}: a second group was founded after {step} steps.");
                    holders.UnionWith(founded.Select(state => state.Folder));
                }
            }

            return group is not null;
        }

        /// <summary>Delivers one answer of one peer. When all answers have arrived, decides on the next step.</summary>
        /// <returns>True if the voter has founded the group.</returns>
        private bool Act(int i)
        {
            var self = _states[i];
            if (self.IsFounded)
                return false;
            var missing = Enumerable.Range(0, count).Where(j => j != i && !self.Answers.ContainsKey(j)).ToList();
            if (missing.Count > 0)
            {
                var j = missing[_random.Next(missing.Count)];
                self.Answers[j] = _random.Next(10 * count) == 0 ? new FounderReport(_voters[j], FounderState.Silent) : _states[j].Report(_voters[j], _voters);
                return false;
            }

            var next = FoundingRules.Next(
                "default", new FoundingMember(_voters[i], self.Folder), _voters, "", self.Genesis, [.. self.Answers.Values]);
            self.Answers.Clear();
            if (next.Action is FoundingAction.Confirm or FoundingAction.Found)
                self.Genesis = next.Genesis;
            return self.IsFounded = next.Action == FoundingAction.Found;
        }

        private string NewFolder() => $"{_folders++}";
    }

    private sealed class Voter
    {
        public required string Folder { get; init; }

        public Genesis? Genesis { get; set; }

        public bool IsFounded { get; set; }

        public Dictionary<int, FounderReport> Answers { get; } = [];

        public FounderReport Report(string id, IReadOnlyList<string> voters) =>
            new(id, IsFounded ? FounderState.Member : FounderState.Ready) { Folder = Folder, Voters = voters, Genesis = Genesis };
    }
}
