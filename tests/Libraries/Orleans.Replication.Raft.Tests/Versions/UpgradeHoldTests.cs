using Microsoft.Extensions.Time.Testing;

namespace Orleans.Replication.Raft.Tests.Versions;

/// <summary>The hold time counts only while no process is known to be older.</summary>
public sealed class UpgradeHoldTests
{
    private static readonly TimeSpan Hour = TimeSpan.FromHours(1);

    private readonly FakeTimeProvider _time = new();
    private readonly UpgradeHold _hold;

    public UpgradeHoldTests() => _hold = new(_time);

    [Fact]
    public void The_time_starts_when_all_have_answered_and_continues_while_one_is_silent()
    {
        _hold.Observe([new("a", 3), new("b", null)], 3);
        Assert.Null(_hold.Held);
        _hold.Observe([new("a", 3), new("b", 3)], 3);
        _time.Advance(Hour);
        _hold.Observe([new("a", 3), new("b", null)], 3);
        Assert.Equal(Hour, _hold.Held);
    }

    [Fact]
    public void An_older_process_resets_the_time_whatever_others_report()
    {
        _hold.Observe([new("a", 3), new("b", 3)], 3);
        _time.Advance(Hour);
        _hold.Observe([new("a", 3, Hour), new("b", 2)], 3);
        Assert.Null(_hold.Held);
        _hold.Observe([new("a", 3), new("b", 3)], 3);
        Assert.Equal(TimeSpan.Zero, _hold.Held);
    }

    [Fact]
    public void A_restarted_member_takes_over_the_longest_time_for_the_same_version()
    {
        _hold.Observe([new("a", 3, Hour), new("b", null), new("c", 4, 5 * Hour)], 3);
        Assert.Equal(Hour, _hold.Held);
    }
}
