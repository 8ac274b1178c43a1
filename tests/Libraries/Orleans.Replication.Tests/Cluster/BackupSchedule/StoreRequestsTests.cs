using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Cluster.Backups.Schedule;
using Orleans.Replication.S3;

namespace Orleans.Replication.Tests.Cluster.BackupSchedule;

/// <summary>A request whose connection goes silent. The time limit is 40 s.</summary>
public sealed class StoreRequestsTests
{
    private readonly FakeTimeProvider _time = new();
    private readonly List<(Stream Content, TaskCompletionSource<int> Answer)> _attempts = [];

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public async Task Another_attempt_begins_beside_a_silent_one_and_either_may_answer(int answering)
    {
        var sending = SendAsync();

        await PassAsync(seconds: 11);
        await WaitForAttemptsAsync(2);
        _attempts[answering].Answer.SetResult(7);

        Assert.Equal(7, await sending);
    }

    [Fact]
    public async Task An_attempt_that_moves_bytes_has_the_whole_time_alone()
    {
        var sending = SendAsync();

        for (var step = 0; step < 8; step++)
        {
            await _attempts[0].Content.ReadExactlyAsync(new byte[1]);
            await PassAsync(seconds: 5);
        }

        await Assert.ThrowsAsync<TimeoutException>(() => sending);
        Assert.Single(_attempts);
    }

    private Task<int> SendAsync() =>
        new S3Requests(TimeSpan.FromSeconds(40), _time).TransferAsync(Attempt, weight: 1, default);

    private Task<int> Attempt(Traffic traffic, CancellationToken cancellationToken)
    {
        var answer = new TaskCompletionSource<int>();
        lock (_attempts)
            _attempts.Add((traffic.Send(new byte[100], 100), answer));
        return answer.Task.WaitAsync(cancellationToken);
    }

    private async Task PassAsync(int seconds)
    {
        _time.Advance(TimeSpan.FromSeconds(seconds));
        await Task.Yield();
    }

    private async Task WaitForAttemptsAsync(int count)
    {
        using var limit = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        while (Count() < count)
            await Task.Delay(5, limit.Token);

        int Count()
        {
            lock (_attempts)
                return _attempts.Count;
        }
    }
}
