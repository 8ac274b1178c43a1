using CsCheck;

namespace Orleans.Replication.Raft.Tests.Time;

/// <summary>Tests the rules of the group's time. Times are in seconds after an arbitrary start.</summary>
public sealed class GroupTimeTests
{
    private const int Year = 365 * 24 * 3600;

    private static readonly DateTimeOffset Zero = new(2030, 1, 1, 0, 0, 0, TimeSpan.Zero);

    [Theory]
    // The normal case: the clocks agree with the elapsed time.
    [InlineData(100, 10.0, "110 110 110", 110)]
    // One wrong clock of three changes nothing.
    [InlineData(100, 10.0, "110 31536110 110", 110)]
    [InlineData(100, 10.0, "-31536000 110 110", 110)]
    // A majority of the clocks corrects the time, by at most a tenth of the elapsed time.
    [InlineData(100, 10.0, "31536110 31536110 110", 111)]
    [InlineData(100, 10.0, "50 50 110", 109)]
    [InlineData(100, 10.0, "110.5 110.5 110.5", 110.5)]
    // Two clocks contradict each other, and the third is unknown. They do not change the time.
    [InlineData(100, 10.0, "31536110 110 ?", 110)]
    [InlineData(100, 10.0, "110 -31536000 ?", 110)]
    [InlineData(100, 10.0, "31536110 ? ?", 110)]
    // In a group with one member, this member is the majority.
    [InlineData(100, 10.0, "31536110", 111)]
    [InlineData(100, 10.0, "110", 110)]
    // The first entry of a leader: the time before it was not measured. The time jumps forward to the clocks of a majority, but never back.
    [InlineData(100, null, "5000 5000 5000", 5000)]
    [InlineData(100, null, "31536110 5000 5001", 5001)]
    [InlineData(100, null, "31536110 5000 ?", 5000)]
    [InlineData(100, null, "31536110 ? ?", 100)]
    [InlineData(100, null, "50 50 50", 100)]
    public void Next_returns_the_time_of_the_next_entry(double last, double? elapsed, string clocks, double expected) =>
        Assert.Equal(At(expected), GroupTime.Next(At(last), elapsed is { } seconds ? TimeSpan.FromSeconds(seconds) : null, Parse(clocks)));

    [Fact]
    public void The_time_never_goes_back_and_stays_close_to_the_monotonic_clock() =>
        Gen.Select(Gen.Double[0, 1000], Gen.Double[-Year, Year].Array[1, 7]).Sample((elapsed, clocks) =>
        {
            var next = GroupTime.Next(Zero, TimeSpan.FromSeconds(elapsed), [.. clocks.Select(clock => (DateTimeOffset?)At(clock))]);
            Assert.InRange((next - Zero).TotalSeconds, (elapsed * 0.9) - 0.001, (elapsed * 1.1) + 0.001);
        });

    [Fact]
    public void A_minority_of_wrong_clocks_does_not_change_the_time() =>
        Gen.Select(Gen.Int[1, 3], Gen.Double[-Year, Year].Array[3]).Sample((wrong, clocks) =>
        {
            var right = Enumerable.Repeat((DateTimeOffset?)At(10), wrong + 1);
            Assert.Equal(At(10), GroupTime.Next(Zero, TimeSpan.FromSeconds(10), [.. right, .. clocks.Take(wrong).Select(clock => (DateTimeOffset?)At(clock))]));
        });

    private static DateTimeOffset At(double seconds) => Zero + TimeSpan.FromSeconds(seconds);

    private static DateTimeOffset?[] Parse(string clocks) =>
        [.. clocks.Split(' ').Select(clock => clock == "?" ? (DateTimeOffset?)null : At(double.Parse(clock, System.Globalization.CultureInfo.InvariantCulture)))];
}
