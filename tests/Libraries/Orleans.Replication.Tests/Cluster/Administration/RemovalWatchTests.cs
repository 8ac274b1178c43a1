using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Leaving;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Cluster.Administration;

public sealed class RemovalWatchTests(OneSilo silos) : IClassFixture<OneSilo>
{
    [Fact]
    public async Task A_member_keeps_running_although_its_thread_pauses_between_two_readings_of_the_clock()
    {
        using var end = new CancellationTokenSource();
        var watch = ActivatorUtilities.CreateInstance<RemovalWatch>(silos.Silo.Services, new PausingClock(end, rounds: 20));

        // The watch returns only when it has stopped the application.
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => watch.RunAsync(end.Token));
    }

    /// <summary>Each reading is two seconds after the one before. Cancels after a number of timers.</summary>
    private sealed class PausingClock(CancellationTokenSource end, int rounds) : TimeProvider
    {
        private long _readings, _timers;

        public override long GetTimestamp() => ++_readings * 2 * TimestampFrequency;

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            if (++_timers == rounds)
                end.Cancel();
            return base.CreateTimer(callback, state, TimeSpan.FromMilliseconds(10), period);
        }
    }
}
