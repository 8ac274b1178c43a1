using Microsoft.Extensions.Time.Testing;

namespace Orleans.Replication.Raft.Tests.Proposals;

/// <summary>Tests when the next log entries of several groups start.</summary>
public sealed class CommonRoundsTests : IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);

    private readonly FakeTimeProvider _time = new();
    private readonly CommonRounds _rounds;

    public CommonRoundsTests()
    {
        Assert.SkipWhen(OperatingSystem.IsWindows(), "Rounds do not wait for callers there. The simulator has that case.");
        _rounds = new CommonRounds(_time);
    }

    public void Dispose() => _rounds.Dispose();

    [Fact]
    public async Task A_command_starts_at_once_if_no_entry_is_in_progress()
    {
        for (var i = 0; i < 100; i++)
        {
            var round = Join(commands: 1);
            Assert.True(round.IsCompleted);
            _time.Advance(TimeSpan.FromMilliseconds(2));
            _rounds.Leave(await round, wasSlow: false);
        }
    }

    [Fact]
    public async Task Groups_with_commands_start_together_when_the_last_entries_are_applied()
    {
        var first = Join(commands: 2);
        _time.Advance(TimeSpan.FromMilliseconds(1));
        var (second, third) = (Join(commands: 1), Join(commands: 1));
        _time.Advance(TimeSpan.FromMilliseconds(4));
        Assert.False(second.IsCompleted || third.IsCompleted);
        _rounds.Leave(await first, wasSlow: false);
        _time.Advance(TimeSpan.FromMilliseconds(3));
        Assert.Equal(await second.WaitAsync(Patience), await third.WaitAsync(Patience));
    }

    [Fact]
    public async Task The_next_round_waits_a_moment_for_the_callers_of_the_last_one()
    {
        var first = Join(commands: 8);
        _time.Advance(TimeSpan.FromMilliseconds(8));
        _rounds.Leave(await first, wasSlow: false);
        var next = Join(commands: 5);
        Assert.False(next.IsCompleted);
        _rounds.OnQueued();
        await next.WaitAsync(Patience);

        _time.Advance(TimeSpan.FromMilliseconds(8));
        _rounds.Leave(await next, wasSlow: false);
        var last = Join(commands: 1);
        _time.Advance(TimeSpan.FromMilliseconds(3));
        Assert.False(last.IsCompleted);
        _time.Advance(TimeSpan.FromMilliseconds(1));
        await last.WaitAsync(Patience);
    }

    [Fact]
    public async Task A_slow_group_delays_the_others_only_once()
    {
        var slow = await Join(commands: 1);
        _time.Advance(TimeSpan.FromMilliseconds(1));
        var waiting = Join(commands: 1);
        Assert.False(waiting.IsCompleted);
        _time.Advance(TimeSpan.FromMilliseconds(10));
        Assert.False(_rounds.Leave(await waiting.WaitAsync(Patience), wasSlow: false));
        Assert.True(_rounds.Leave(slow, wasSlow: false));

        for (var i = 0; i < 100; i++)
        {
            slow = await Join(commands: 1, isSlow: true);
            waiting = Join(commands: 1);
            Assert.True(waiting.IsCompleted);
            Assert.False(_rounds.Leave(await waiting, wasSlow: false));
            Assert.True(_rounds.Leave(slow, wasSlow: true));
        }

        slow = await Join(commands: 1, isSlow: true);
        Assert.False(_rounds.Leave(slow, wasSlow: true));
    }

    [Fact]
    public async Task A_group_joins_a_round_that_has_just_started()
    {
        var first = await Join(commands: 1);
        var second = Join(commands: 1);
        Assert.True(second.IsCompleted);
        Assert.Equal(first, await second);
        Assert.False(_rounds.Leave(first, wasSlow: false));

        _time.Advance(TimeSpan.FromMilliseconds(1));
        var next = Join(commands: 1);
        Assert.False(next.IsCompleted);
        Assert.False(_rounds.Leave(first, wasSlow: false));
        _time.Advance(TimeSpan.FromMilliseconds(1));
        await next.WaitAsync(Patience);
    }

    [Fact]
    public async Task Groups_wait_longer_for_commands_when_load_makes_their_rounds_slower()
    {
        _rounds.Leave(await Join(commands: 1), wasSlow: false);
        var rounds = await Task.WhenAll(Join(commands: 8), Join(commands: 1));
        _time.Advance(TimeSpan.FromMilliseconds(4));
        Array.ForEach(rounds, round => _rounds.Leave(round, wasSlow: false));

        // More than half the duration of the last round.
        _time.Advance(TimeSpan.FromMilliseconds(3));
        var next = Join(commands: 1);
        Assert.False(next.IsCompleted);
        _time.Advance(TimeSpan.FromMilliseconds(1));
        await next.WaitAsync(Patience);
    }

    private Task<long> Join(int commands, bool isSlow = false)
    {
        for (var i = 0; i < commands; i++)
            _rounds.OnQueued();
        return _rounds.JoinAsync(isSlow);
    }
}
