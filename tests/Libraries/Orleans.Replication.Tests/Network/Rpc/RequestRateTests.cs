using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Tests.Network.Rpc;

/// <summary>The limit of requests in a second.</summary>
public sealed class RequestRateTests
{
    [Fact]
    public void The_limit_allows_a_burst_and_then_the_same_number_in_each_second()
    {
        var time = new FakeTimeProvider();
        var rate = new RequestRate(perSecond: 4, time);
        Assert.Equal(4, TakeAll(rate));
        time.Advance(TimeSpan.FromMilliseconds(249));
        Assert.Equal(0, TakeAll(rate));
        time.Advance(TimeSpan.FromMilliseconds(501));
        Assert.Equal(3, TakeAll(rate));
        time.Advance(TimeSpan.FromDays(1));
        Assert.Equal(4, TakeAll(rate));
    }

    private static int TakeAll(RequestRate rate)
    {
        var taken = 0;
        while (taken < 100 && rate.TryTake())
            taken++;
        return taken;
    }
}
