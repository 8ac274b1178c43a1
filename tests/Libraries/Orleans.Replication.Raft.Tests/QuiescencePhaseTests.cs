using Microsoft.Extensions.Time.Testing;

namespace Orleans.Replication.Raft.Tests;

/// <summary>Tests when a leader's group becomes quiescent, and when it wakes.</summary>
public sealed class QuiescencePhaseTests
{
    private static readonly RaftGroupOptions Options = new() { Voters = [], Tables = [] };

    private readonly FakeTimeProvider _clock = new();
    private readonly Quiescence _quiescence;

    public QuiescencePhaseTests() => _quiescence = new(Options, _clock, () => { });

    [Fact]
    public void A_reason_to_wake_during_the_check_is_not_lost()
    {
        Assert.Null(_quiescence.TryBegin(term: 1, WakeMeanwhile, out _));
        Assert.NotNull(TryBegin());

        bool WakeMeanwhile()
        {
            _quiescence.Wake();
            return true;
        }
    }

    [Fact]
    public void A_waiting_reader_ends_the_quiescence_and_prevents_the_next_one()
    {
        var period = TryBegin()!;
        _quiescence.BeginWaiting();
        Assert.True(period.Ended.IsCompleted);
        _clock.Advance(2 * Options.MaxElectionTimeout);
        Assert.Null(TryBegin());
        _quiescence.EndWaiting();
        Assert.NotNull(TryBegin());
    }

    [Fact]
    public void A_later_term_does_not_join_the_quiescence_of_an_earlier_one()
    {
        var period = TryBegin();
        Assert.Same(period, TryBegin());
        Assert.Null(TryBegin(term: 2));
        Assert.True(period!.Ended.IsCompleted);
    }

    private Quiescence.Period? TryBegin(long term = 1) => _quiescence.TryBegin(term, () => true, out _);
}
