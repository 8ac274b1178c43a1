using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Groups.Access;

namespace Orleans.Replication.Tests.Hosting.Health;

public sealed class UnservedGroupsTests
{
    private readonly FakeTimeProvider _time = new();
    private readonly UnservedGroups _groups;

    public UnservedGroupsTests() => _groups = new(_time, NullLogger.Instance);

    [Fact]
    public void Only_a_write_to_the_same_shard_ends_the_alarm_for_its_writes()
    {
        FailAfter(0, 14);
        Assert.Empty(_groups.All);
        FailAfter(1);
        _groups.OnServed("orders.1", isWrite: false);
        _groups.OnServed("orders.2", isWrite: true);
        Assert.EndsWith("'orders.1'. A is silent.", Assert.Single(_groups.All).Problem, StringComparison.Ordinal);
        _groups.OnServed("orders.1", isWrite: true);
        Assert.Empty(_groups.All);
    }

    [Fact]
    public void The_failures_of_an_unused_shard_are_forgotten()
    {
        FailAfter(0, 60);
        Assert.Single(_groups.All);
        _time.Advance(TimeSpan.FromSeconds(90));
        Assert.Empty(_groups.All);
        FailAfter(0);
        Assert.Empty(_groups.All);
    }

    private void FailAfter(params int[] pauses)
    {
        foreach (var seconds in pauses)
        {
            _time.Advance(TimeSpan.FromSeconds(seconds));
            _groups.OnFailed("orders.1", isWrite: true, "A is silent.");
        }
    }
}
