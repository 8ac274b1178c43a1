using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Cluster.Administration;

namespace Orleans.Replication.Tests.Hosting.Health;

/// <summary>What an orchestrator concludes from a silo's replicas.</summary>
public sealed class HealthCheckTests
{
    [Theory]
    [InlineData(RaftRole.Leader, "leader", 10, 10, null, HealthStatus.Healthy, HealthStatus.Healthy)]
    [InlineData(RaftRole.Follower, "leader", 1010, 10, null, HealthStatus.Healthy, HealthStatus.Healthy)]
    [InlineData(RaftRole.Follower, "leader", 1011, 10, null, HealthStatus.Healthy, HealthStatus.Unhealthy)]
    [InlineData(RaftRole.Follower, null, 10, 10, null, HealthStatus.Healthy, HealthStatus.Unhealthy)]
    [InlineData(RaftRole.Candidate, "leader", 10, 10, null, HealthStatus.Healthy, HealthStatus.Unhealthy)]
    [InlineData(RaftRole.Stopped, null, 10, 10, null, HealthStatus.Healthy, HealthStatus.Unhealthy)]
    [InlineData(RaftRole.Removed, "leader", 10, 10, null, HealthStatus.Healthy, HealthStatus.Unhealthy)]
    [InlineData(RaftRole.Learner, "leader", 10, 10, null, HealthStatus.Healthy, HealthStatus.Healthy)]
    [InlineData(RaftRole.Stopped, null, 10, 10, "a full disk", HealthStatus.Unhealthy, HealthStatus.Unhealthy)]
    public async Task A_replica_is_live_unless_it_is_out_of_service_and_ready_when_it_has_a_leader(
        RaftRole role, string? leader, long committed, long applied, string? fault, HealthStatus live, HealthStatus ready)
    {
        var status = Status(role, leader) with { CommitIndex = committed, AppliedIndex = applied, Fault = fault };
        Assert.Equal((live, ready), await CheckAsync(new StatusManager(() => [status])));
    }

    [Theory]
    [InlineData(RaftRole.Follower, null, HealthStatus.Degraded)]
    [InlineData(RaftRole.Stopped, "No space left", HealthStatus.Unhealthy)]
    public async Task A_full_disk_does_not_fail_liveness_and_a_nearly_full_one_does_not_fail_readiness(RaftRole role, string? fault, HealthStatus ready)
    {
        var status = Status(role, "leader") with { Fault = fault, DiskAlarm = "The disk is nearly full." };
        Assert.Equal((HealthStatus.Healthy, ready), await CheckAsync(new StatusManager(() => [status])));
    }

    /// <summary>It hears its leader before its peers have sent it everything again.</summary>
    [Fact]
    public async Task A_replica_in_quarantine_is_live_but_not_ready()
    {
        var status = Status(RaftRole.Learner, "leader") with { Quarantine = "'checkpoint' is missing" };
        Assert.Equal((HealthStatus.Healthy, HealthStatus.Unhealthy), await CheckAsync(new StatusManager(() => [status])));
    }

    [Fact]
    public async Task A_replica_that_is_being_replaced_is_live_but_not_ready()
    {
        var status = Status(RaftRole.Stopped, null) with { Fault = "Its state differs from a majority.", IsRecovering = true };
        Assert.Equal((HealthStatus.Healthy, HealthStatus.Unhealthy), await CheckAsync(new StatusManager(() => [status])));
    }

    [Fact]
    public async Task A_silo_that_has_not_started_is_live_but_not_ready() =>
        Assert.Equal((HealthStatus.Healthy, HealthStatus.Unhealthy), await CheckAsync(new StatusManager(() => throw new ReplicationUnavailableException("not started"))));

    [Theory]
    [InlineData(null, HealthStatus.Healthy)]
    [InlineData("The states differ at log index 9.", HealthStatus.Unhealthy)]
    public async Task Different_states_are_unhealthy_but_do_not_fail_liveness(string? divergence, HealthStatus equal)
    {
        var manager = new StatusManager(() => [Status(RaftRole.Follower, "leader") with { Divergence = divergence }]);
        Assert.Equal((HealthStatus.Healthy, HealthStatus.Healthy), await CheckAsync(manager));
        Assert.Equal(equal, await CheckAsync(manager, "equal"));
    }

    [Theory]
    [InlineData(null, HealthStatus.Healthy)]
    [InlineData("The clock of this member is 365.00:00:00 ahead.", HealthStatus.Degraded)]
    public async Task A_wrong_clock_is_degraded_but_does_not_fail_liveness_or_readiness(string? clock, HealthStatus clocks)
    {
        var manager = new StatusManager(() => [Status(RaftRole.Follower, "leader") with { Clock = clock }]);
        Assert.Equal((HealthStatus.Healthy, HealthStatus.Healthy), await CheckAsync(manager));
        Assert.Equal(clocks, await CheckAsync(manager, "clocks"));
    }

    [Theory]
    [InlineData(null, HealthStatus.Healthy)]
    [InlineData("The background task 'clocks' of group 'default' has failed.", HealthStatus.Unhealthy)]
    public async Task A_failed_background_task_is_unhealthy_but_does_not_fail_liveness(string? failed, HealthStatus tasks)
    {
        var manager = new StatusManager(() => [Status(RaftRole.Follower, "leader") with { FailedTasks = failed }]);
        Assert.Equal((HealthStatus.Healthy, HealthStatus.Healthy), await CheckAsync(manager));
        Assert.Equal(tasks, await CheckAsync(manager, "tasks"));
    }

    [Theory]
    [InlineData("tasks")]
    [InlineData("live")]
    [InlineData("ready")]
    [InlineData("equal")]
    [InlineData("clocks")]
    [InlineData("shards")]
    [InlineData("progress")]
    [InlineData("threads")]
    public async Task A_silo_or_client_without_a_replica_is_healthy(string tag) => Assert.Equal(HealthStatus.Healthy, await CheckAsync(null, tag));

    private static RaftGroupStatus Status(RaftRole role, string? leader) => new()
    {
        Name = "default",
        Role = role,
        Term = 1,
        Leader = leader,
        CommitIndex = 10,
        AppliedIndex = 10,
        Members = [],
    };

    private static async Task<(HealthStatus Live, HealthStatus Ready)> CheckAsync(ReplicationManager manager) =>
        (await CheckAsync(manager, "live"), await CheckAsync(manager, "ready"));

    private static async Task<HealthStatus> CheckAsync(ReplicationManager? manager, string tag)
    {
        var services = new ServiceCollection();
        services.AddLogging();
        if (manager is not null)
            services.AddSingleton(manager).AddSingleton<Replication.Groups.KnownSets>();
        services.AddHealthChecks().AddRaftReplicationHealthChecks();
        await using var provider = services.BuildServiceProvider();
        var checks = provider.GetRequiredService<HealthCheckService>();
        return (await checks.CheckHealthAsync(check => check.Tags.Contains(tag), TestContext.Current.CancellationToken)).Status;
    }
}
