using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Time;

/// <summary>Tests the timestamps of commands while members have wrong wall clocks.</summary>
public sealed class WrongClockTests
{
    private static readonly TimeSpan TenYears = TimeSpan.FromDays(3650);
    private static readonly TimeSpan Minute = TimeSpan.FromMinutes(1);

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public async Task The_groups_time_does_not_jump_if_the_clocks_of_the_leader_or_of_all_members_jump(int wrong)
    {
        await using var cluster = new TestCluster(3);
        var clocks = await StartAsync(cluster);
        var leader = await cluster.WaitForLeaderAsync();
        await leader.Group.ProposeAsync(KeyValueTable.Put("key", "before"));
        foreach (var member in cluster.Members.OrderByDescending(member => member == leader).Take(wrong))
            clocks[member].Shift(TenYears);
        await leader.Group.ProposeAsync(KeyValueTable.Put("key", "under the wrong clock"));
        AssertIsNow(leader.Group.Time);
        foreach (var member in cluster.Members.OrderByDescending(member => member == leader).Take(wrong))
            clocks[member].Shift(-TenYears);
        await leader.Group.ProposeAsync(KeyValueTable.Put("key", "after"));
        AssertIsNow(leader.Group.Time);
    }

    [Fact]
    public async Task A_new_leader_with_a_wrong_clock_uses_the_clocks_of_the_others()
    {
        await using var cluster = new TestCluster(3);
        cluster.Members[0].Time = Shifted(TenYears);
        await Task.WhenAll(cluster.Members.Select(member => member.StartAsync()));
        await cluster.WaitForLeaderAsync();

        // All voters are needed to found the group, and two of them must agree on the time.
        await cluster.Members[2].StopAsync();
        await cluster.MakeLeaderAsync(cluster.Members[0]);

        await cluster.Members[0].Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        AssertIsNow(cluster.Members[0].Group.Time);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_leader_with_a_wrong_clock_raises_an_alarm_and_transfers_leadership()
    {
        await using var cluster = new TestCluster(
            3, options => options with { LeaderPriorityCheckInterval = TimeSpan.FromMilliseconds(50) });
        var clocks = await StartAsync(cluster);
        var leader = await cluster.WaitForLeaderAsync();
        clocks[leader].Shift(TenYears);
        await Eventually.TrueAsync("an alarm", () => leader.Group.GetStatus().Clock?.Contains("3650.00:00:00 ahead of the clocks of a majority", StringComparison.Ordinal) == true);
        await cluster.WaitForLeaderAsync(member => member != leader);

        // As a follower, the member compares its clock with the leader's messages.
        Assert.NotNull(leader.Group.GetStatus().Clock);
        Assert.All(cluster.Members.Where(member => member != leader), member => Assert.Null(member.Group.GetStatus().Clock));
        clocks[leader].Shift(-TenYears);
        await Eventually.TrueAsync("the end of the alarm", () => leader.Group.GetStatus().Clock is null);
    }

    [Fact]
    public async Task A_former_leader_knows_its_clock_is_wrong_before_it_hears_from_the_next_leader()
    {
        await using var cluster = new TestCluster(3, options => options with { LeaderPriorityCheckInterval = TimeSpan.Zero });
        var clocks = await StartAsync(cluster);
        var leader = await cluster.WaitForLeaderAsync();
        clocks[leader].Shift(TenYears);
        await Eventually.TrueAsync("an alarm", () => leader.Group.GetStatus().Clock is not null);

        cluster.Network.Isolate(leader.Id, cluster.Ids);
        await Eventually.TrueAsync("it to step down", () => leader.Group.GetStatus().Leader != leader.Id);

        Assert.True(leader.Group.Replica!.Engine.ClockOffset > TenYears - Minute);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task An_operator_can_set_a_wrong_time_back_and_sessions_still_expire()
    {
        await using var cluster = await TestCluster.StartSteadyAsync(3);
        var group = cluster.Followers.First().Group;
        await group.ProposeAsync(KeyValueTable.Put("key", "before"));
        await group.SetTimeAsync(DateTimeOffset.UtcNow + TenYears);
        await group.ProposeAsync(KeyValueTable.Put("key", "ten years later"));
        Assert.True(group.Time > DateTimeOffset.UtcNow + TenYears - Minute);
        await Eventually.TrueAsync("an alarm on all members", () => cluster.Members.All(
            member => member.Group.GetStatus().Clock?.Contains("The time of the group is 36", StringComparison.Ordinal) == true));

        await cluster.Leader.Group.SetTimeAsync(DateTimeOffset.UtcNow);
        await group.ProposeAsync(KeyValueTable.Put("key", "now"));
        AssertIsNow(group.Time);
        await Eventually.TrueAsync("the end of the alarm", () => cluster.Members.All(member => member.Group.GetStatus().Clock is null));

        // No session may have a last activity in the future.
        var sessions = cluster.Leader.Group.Replica!.State.Scan(Raft.StateMachine.StateKeys.Sessions.ToArray()).Select(
            row => Raft.StateMachine.Session.Decode(row.Value).LastActive).ToList();
        Assert.NotEmpty(sessions);
        Assert.All(sessions, active => Assert.True(active < DateTimeOffset.UtcNow + Minute));
        await cluster.ReplicasAreEqualAsync();
    }

    private static async Task<Dictionary<TestMember, ShiftedTime>> StartAsync(TestCluster cluster)
    {
        var clocks = cluster.Members.ToDictionary(member => member, _ => new ShiftedTime());
        foreach (var (member, clock) in clocks)
            member.Time = clock;
        await Task.WhenAll(cluster.Members.Select(member => member.StartAsync()));
        return clocks;
    }

    private static ShiftedTime Shifted(TimeSpan by)
    {
        var time = new ShiftedTime();
        time.Shift(by);
        return time;
    }

    private static void AssertIsNow(DateTimeOffset time) => Assert.InRange(time, DateTimeOffset.UtcNow - Minute, DateTimeOffset.UtcNow + Minute);
}
