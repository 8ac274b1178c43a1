using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Providers.States.Checks;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.States;

public sealed class OperationFaultsTests
{
    [Fact]
    public void A_bug_is_logged_once_in_the_ten_seconds_after_its_entry_whenever_that_was()
    {
        var (log, time) = (new OrdinaryCodeTests.Entries(), new FakeTimeProvider());
        var faults = new OperationFaults(log, time);
        var counts = ((int[])[9, 2, 7, 1]).Select(seconds =>
        {
            time.Advance(TimeSpan.FromSeconds(seconds));
            faults.Log(() => "Redeem", StateKey.Encode(GrainId.Create("shop", "a"), "hits"), new InvalidCastException());
            return log.Of(LogLevel.Warning, "Redeem").Count();
        });
        Assert.Equal([1, 1, 1, 2], counts.ToList());
    }
}
