using CsCheck;
using Orleans.Replication.Cluster.Discovery;

namespace Orleans.Replication.Tests.Cluster.Discovery;

/// <summary>Which of two clusters with one name stops. Times are in seconds.</summary>
public sealed class RivalRulesTests
{
    private const long Day = 86_400;

    [Theory]
    [InlineData(0)]
    [InlineData(-400 * Day)]
    [InlineData(400 * Day)]
    public void The_later_cluster_stops_whatever_its_clock_shows(long clockError) =>
        AssertStops(Cluster("test", age: 10, run: 10, clockError), Cluster("production", age: 20, run: 20));

    [Fact]
    public void A_restored_copy_stops_although_its_dates_are_earlier()
    {
        var copy = Cluster("copy", age: 400 * Day, run: 400 * Day);
        copy.Former.Add("production");
        AssertStops(copy, Cluster("production", age: 20, run: 20));
    }

    [Fact]
    public void A_cluster_that_an_older_release_has_founded_is_the_older_one()
    {
        var upgraded = Cluster("production", age: 0, run: 20);
        upgraded.SinceTicks = 0;
        Assert.False(RivalRules.MustStop(Cluster("test", age: 10, run: 10), upgraded));
        upgraded.Founded = true;
        AssertStops(Cluster("test", age: 10, run: 10), upgraded);
    }

    [Theory]
    [InlineData(400 * Day, Day)]
    [InlineData(600, -400 * Day)]
    public void A_clock_that_has_jumped_does_not_stop_the_cluster_that_has_run_for_longer(long ageOfTest, long ageOfProduction) =>
        Assert.False(RivalRules.MustStop(Cluster("production", ageOfProduction, run: Day), Cluster("test", ageOfTest, run: 600)));

    [Fact]
    public void The_rest_of_a_former_cluster_does_not_stop_the_restored_one()
    {
        var (restored, former) = (Cluster("restored", age: 10, run: 10), Cluster("former", Day, Day));
        restored.Former.Add("former");
        former.Serves = false;
        Assert.False(RivalRules.MustStop(restored, former));
    }

    [Fact]
    public void Never_do_both_stop()
    {
        var times = Gen.Select(Gen.Long[-200, 200], Gen.Long[0, 200], Gen.Long[-5, 5]);
        Gen.Select(times, times).Sample((one, other) =>
        {
            var (a, b) = (Cluster("a", one.Item1, one.Item2, one.Item3), Cluster("b", other.Item1, other.Item2, other.Item3));
            return !(RivalRules.MustStop(a, b) && RivalRules.MustStop(b, a));
        });
    }

    private static void AssertStops(ClusterReport stops, ClusterReport continues) =>
        Assert.Equal((true, false), (RivalRules.MustStop(stops, continues), RivalRules.MustStop(continues, stops)));

    private static ClusterReport Cluster(string incarnation, long age, long run, long clockError = 0)
    {
        var now = DateTime.UnixEpoch.AddSeconds(clockError);
        return new()
        {
            Incarnation = incarnation,
            NowTicks = now.Ticks,
            SinceTicks = now.AddSeconds(-age).Ticks,
            RunTicks = run * TimeSpan.TicksPerSecond,
            Serves = true,
        };
    }
}
