using CsCheck;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Members;

/// <summary>Tests which configuration is used while entries are appended, cut off, committed and replaced by snapshots.</summary>
public sealed class ConfigurationHistoryTests
{
    private static readonly GroupConfiguration Bootstrap = GroupConfiguration.Of([TestMember.Peer("a")]);

    /// <summary>Compares with a simple model: a log whose entries may contain a configuration.</summary>
    [Fact]
    public void The_last_configuration_in_the_log_is_used_after_any_sequence_of_changes() =>
        Gen.Select(Gen.Int[0, 3], Gen.Int[0, 5]).Array[0, 40].Sample(steps =>
        {
            var history = new ConfigurationHistory(new LoggedConfiguration(0, Bootstrap), applied: null);
            var log = new List<GroupConfiguration?>();
            var committed = 0;
            foreach (var (step, number) in steps)
            {
                switch (step)
                {
                    case 0:
                        log.Add(null);
                        break;
                    case 1:
                        log.Add(GroupConfiguration.Of([TestMember.Peer("member-" + log.Count)]));
                        history.Append(log.Count, log[^1]!);
                        break;
                    case 2:
                        var keep = Math.Max(committed, log.Count - number);
                        log.RemoveRange(keep, log.Count - keep);
                        history.TruncateFrom(keep + 1);
                        break;
                    default:
                        committed = Math.Min(log.Count, committed + number);
                        history.Forget(committed);
                        break;
                }

                var index = log.FindLastIndex(configuration => configuration is not null) + 1;
                if (history.Current.Index != index || history.Current.Configuration != (index == 0 ? Bootstrap : log[index - 1]))
                    return false;
                var atCommit = log.Take(committed).ToList().FindLastIndex(configuration => configuration is not null) + 1;
                if (history.At(committed).Index != atCommit)
                    return false;
            }

            return true;
        });

    [Fact]
    public void A_snapshot_replaces_the_configurations_before_it_and_keeps_later_ones()
    {
        var (first, second, third) = (Other("b"), Other("c"), Other("d"));
        var history = new ConfigurationHistory(new LoggedConfiguration(0, Bootstrap), new LoggedConfiguration(3, first));
        history.Append(5, second);
        history.Append(9, third);
        history.Install(7, new LoggedConfiguration(6, first));
        Assert.Equal(9, history.Current.Index);
        Assert.Equal(6, history.At(8).Index);
        history.TruncateFrom(8);
        Assert.Same(first, history.Current.Configuration);
        history.Install(20, null);
        Assert.Same(Bootstrap, history.Current.Configuration);
    }

    [Fact]
    public void Majorities_of_consecutive_configurations_always_have_a_common_member()
    {
        var members = Enumerable.Range(1, 7).Select(i => TestMember.Peer("member-" + i)).ToList();
        for (var count = 1; count < 7; count++)
        {
            var (smaller, larger) = (GroupConfiguration.Of(members.Take(count)), GroupConfiguration.Of(members.Take(count + 1)));
            for (var set = 0; set < 1 << (count + 1); set++)
            {
                bool IsIn(string id) => (set & (1 << (id[^1] - '1'))) != 0;
                Assert.False(ConfigurationRule.IsMajority(smaller, IsIn) && ConfigurationRule.IsMajority(larger, id => !IsIn(id)));
            }
        }
    }

    private static GroupConfiguration Other(string id) => GroupConfiguration.Of([TestMember.Peer(id)]);
}
