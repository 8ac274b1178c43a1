using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Hosting.Health;

public sealed class CheckRunnerTests
{
    private readonly FakeTimeProvider _time = new();
    private readonly Peer _peer = new();
    private readonly CheckRunner _runner;

    public CheckRunnerTests() => _runner = new(() => _peer, _time);

    [Fact]
    public async Task Only_a_probe_asks_and_a_fast_answer_is_current()
    {
        _time.Advance(TimeSpan.FromHours(1));
        Assert.Equal(0, _peer.Questions);
        foreach (var status in Enum.GetValues<HealthStatus>())
        {
            var probe = ProbeAsync();
            await _peer.AnswerAsync(status);
            Assert.Equal(status, (await probe).Status);
        }

        _time.Advance(TimeSpan.FromHours(1));
        Assert.Equal(3, _peer.Questions);
    }

    [Fact]
    public async Task A_first_probe_of_a_silent_peer_is_degraded_and_later_ones_get_the_result_at_once()
    {
        Assert.Equal(CheckRunner.Pending, (await ProbeSilentAsync()).Description);
        Assert.Equal((HealthStatus.Degraded, 1), ((await ProbeAsync()).Status, _peer.Questions));
        await _peer.AnswerAsync(HealthStatus.Unhealthy);
        Assert.Equal((HealthStatus.Unhealthy, 2), ((await ProbeAsync()).Status, _peer.Questions));
    }

    [Theory]
    [InlineData(HealthStatus.Healthy, 10, HealthStatus.Healthy)]
    [InlineData(HealthStatus.Healthy, 3600, HealthStatus.Degraded)]
    [InlineData(HealthStatus.Unhealthy, 3600, HealthStatus.Unhealthy)]
    public async Task A_peer_that_falls_silent_keeps_its_result_unless_that_is_old_and_healthy(
        HealthStatus before, int seconds, HealthStatus expected)
    {
        var probe = ProbeAsync();
        await _peer.AnswerAsync(before);
        await probe;
        _time.Advance(TimeSpan.FromSeconds(seconds));
        Assert.Equal(expected, (await ProbeSilentAsync()).Status);
    }

    [Fact]
    public async Task A_distant_peer_raises_no_alarm_at_rare_probes()
    {
        await ProbeSilentAsync();
        await _peer.AnswerAsync(HealthStatus.Healthy);
        _time.Advance(TimeSpan.FromHours(1));
        Assert.Equal(HealthStatus.Healthy, (await ProbeSilentAsync()).Status);
    }

    [Fact]
    public async Task A_run_without_an_end_is_degraded_and_is_replaced()
    {
        await ProbeSilentAsync();
        _time.Advance(TimeSpan.FromSeconds(10));
        await Wait.UntilAsync("the run has ended", async () => (await ProbeAsync()).Description != CheckRunner.Pending);
        Assert.Equal((HealthStatus.Degraded, 2), ((await ProbeAsync()).Status, _peer.Questions));
    }

    [Fact]
    public async Task An_exception_has_the_failure_status_of_the_registration()
    {
        var runner = new CheckRunner(() => throw new IOException("Broken."), _time);
        var result = await runner.CheckHealthAsync(
            new() { Registration = new("a", runner, HealthStatus.Degraded, null) }, TestContext.Current.CancellationToken);
        Assert.Equal((HealthStatus.Degraded, "Broken."), (result.Status, result.Exception?.Message));
    }

    private Task<HealthCheckResult> ProbeAsync() => _runner.CheckHealthAsync(
        new() { Registration = new("a", _runner, HealthStatus.Unhealthy, null) }, TestContext.Current.CancellationToken);

    private Task<HealthCheckResult> ProbeSilentAsync()
    {
        var probe = ProbeAsync();
        _time.Advance(TimeSpan.FromMilliseconds(900));
        return probe;
    }

    private sealed class Peer : IHealthCheck
    {
        private TaskCompletionSource<HealthCheckResult> _answer = new();

        public int Questions { get; private set; }

        /// <summary>
        /// Outside the test's synchronization context, the run continues on the answering thread, and ends first.
        /// </summary>
        public Task AnswerAsync(HealthStatus status) => Task.Run(() => _answer.SetResult(new(status)));

        public Task<HealthCheckResult> CheckHealthAsync(
            HealthCheckContext context, CancellationToken cancellationToken = default)
        {
            Questions++;
            return (_answer = new()).Task;
        }
    }
}
