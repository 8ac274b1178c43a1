using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Silos;

/// <summary>Starts and stops the hosts of silos and clients with a time limit. So a host that hangs fails its test, with a message that contains the state of the silo.</summary>
internal static class HostLimits
{
    /// <summary>Far above the normal time, also on a busy machine. Two such waits must end before <c>build/test.sh</c> stops the run.</summary>
    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(4);

    /// <summary>Starts a host. A silo has no time limit of its own: if another founder of its cluster has failed to start, it waits until it is cancelled.</summary>
    /// <exception cref="TimeoutException">The host did not start in time. The start is cancelled.</exception>
    public static async Task StartInTimeAsync(this IHost host, CancellationToken cancellationToken = default)
    {
        using var starting = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, TestContext.Current.CancellationToken);
        try
        {
            await WaitAsync(host.StartAsync(starting.Token), () => $"a host has started. {Describe(host)}");
        }
        catch (TimeoutException)
        {
            await starting.CancelAsync();
            throw;
        }
    }

    /// <summary>Requires that a start ends as cancelled. Between two stages, Orleans throws its own exception for that.</summary>
    public static async Task AssertCancelledAsync(Task start)
    {
        var error = await Assert.ThrowsAnyAsync<Exception>(() => start);
        Assert.True(error is OperationCanceledException or OrleansLifecycleCanceledException, error.ToString());
    }

    /// <summary>Stops a host.</summary>
    /// <exception cref="TimeoutException">The host did not stop in time.</exception>
    public static Task StopInTimeAsync(this IHost host) => WaitAsync(host.StopAsync(), () => $"a host has stopped. {Describe(host)}");

    /// <summary>Disposes of a host. Uses another thread, because Orleans blocks it until the threads of its watchdog have ended.</summary>
    /// <exception cref="TimeoutException">The host was not disposed in time.</exception>
    public static Task DisposeInTimeAsync(this IHost host) => WaitAsync(Task.Run(async () => await ((IAsyncDisposable)host).DisposeAsync()), () => "a host is disposed.");

    private static async Task WaitAsync(Task task, Func<string> what)
    {
        await task.WaitAsync(Limit).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        if (!task.IsCompleted)
            throw new TimeoutException($"Waited {Limit} until {what()}");
        await task;
    }

    private static string Describe(IHost host) => host.Services.GetService<ISiloLifecycleSubject>() is { } lifecycle
        ? $"Silo {host.Services.GetRequiredService<ILocalSiloDetails>().SiloAddress}: highest started stage {lifecycle.HighestCompletedStage}, "
            + $"lowest stopped stage {lifecycle.LowestStoppedStage}. {DescribeGroups(host.Services.GetService<IReplicationHost>())}"
        : "It is a client.";

    private static string DescribeGroups(IReplicationHost? replication)
    {
        try
        {
            return string.Join(Environment.NewLine, (replication?.Groups ?? []).Select(group => group.GetStatus()).Select(group =>
                $"Group '{group.Name}': {group.Role} in term {group.Term}, leader {group.Leader ?? "unknown"}. {group.Fault ?? group.WaitsFor}"));
        }
        catch (ReplicationUnavailableException)
        {
            return "Replication has not started.";
        }
    }
}
