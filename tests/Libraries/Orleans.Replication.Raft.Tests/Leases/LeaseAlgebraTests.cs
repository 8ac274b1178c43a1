using CsCheck;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Leases;

/// <summary>Tests the leader's lease and the voter's promise with two clocks that run at different speeds.</summary>
public sealed class LeaseAlgebraTests
{
    private static readonly Gen<(double Drift, int ElectionMs, double ReceivedAfterMs, double AtMs)> Situations = Gen.Select(
        Gen.Double[0, 1], Gen.Int[50, 2000], Gen.Double[0, 3000], Gen.Double[0, 6000]);

    [Fact]
    public void A_voter_keeps_its_promise_during_the_lease_if_the_clock_drift_is_within_the_limit() =>
        Situations.Sample(situation =>
        {
            var both = new Pair(situation.Drift, situation.ElectionMs, rate: 1 + situation.Drift);
            both.Send(situation.ReceivedAfterMs);
            both.GoOn(situation.AtMs);
            Assert.True(!both.LeaderIsSure || both.VoterIsBound);
        });

    [Fact]
    public void A_voter_with_too_fast_a_clock_may_vote_during_the_lease()
    {
        var both = new Pair(drift: 0.2, electionMs: 300, rate: 1.3);
        both.Send(receivedAfterMs: 0);
        both.GoOn(240);
        Assert.True(both.LeaderIsSure);
        Assert.False(both.VoterIsBound);
    }

    [Fact]
    public void The_lease_clock_advances_and_counts_seconds()
    {
        var clock = LeaseClock.Of(TimeProvider.System);
        Assert.Equal(OperatingSystem.IsLinux() || OperatingSystem.IsMacOS(), clock is LeaseClock);
        var (before, other) = (clock.GetTimestamp(), TimeProvider.System.GetTimestamp());
        while (TimeProvider.System.GetElapsedTime(other) < TimeSpan.FromMilliseconds(20))
            Assert.True(clock.GetElapsedTime(before) >= TimeSpan.Zero);
        Assert.True(clock.GetElapsedTime(before) >= TimeSpan.FromMilliseconds(20));
        var own = new SteppedClock();
        Assert.Same(own, LeaseClock.Of(own));
    }

    private static RaftGroupOptions Options(double drift, int electionMs) => new()
    {
        Voters = [],
        Tables = [],
        MaxClockDrift = drift,
        MinElectionTimeout = TimeSpan.FromMilliseconds(electionMs),
    };

    /// <summary>A leader and a voter. The voter's clock runs <paramref name="rate"/> times as fast.</summary>
    private sealed class Pair
    {
        private readonly SteppedClock _leaders = new();
        private readonly SteppedClock _voters = new();
        private readonly RaftGroupOptions _options;
        private readonly VotePromise _promise;
        private readonly double _rate;
        private (long SentAt, TimeSpan Promise) _answer;

        public Pair(double drift, int electionMs, double rate)
        {
            _leaders.Stop();
            _voters.Stop();
            _rate = rate;
            _options = Options(drift, electionMs);
            _promise = new VotePromise(_options, _voters);
        }

        public bool LeaderIsSure => LeaseRule.Covers(new(_leaders.GetElapsedTime(_answer.SentAt), _answer.Promise), _options);

        public bool VoterIsBound => _promise.Binds;

        public void Send(double receivedAfterMs)
        {
            var sentAt = _leaders.GetTimestamp();
            GoOn(receivedAfterMs);
            _answer = (sentAt, _promise.Renew(term: 1));
        }

        public void GoOn(double ms)
        {
            _leaders.Step(TimeSpan.FromMilliseconds(ms));
            _voters.Step(TimeSpan.FromMilliseconds(ms) * _rate);
        }
    }
}
