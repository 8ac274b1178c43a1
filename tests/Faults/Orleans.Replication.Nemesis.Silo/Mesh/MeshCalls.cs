using System.Diagnostics;
using Microsoft.Extensions.Hosting;
using Orleans.Replication.Nemesis.Silo.Calls;
using Orleans.Runtime;
using Orleans.Runtime.Placement;

namespace Orleans.Replication.Nemesis.Silo.Mesh;

/// <summary>The end of one operation.</summary>
/// <param name="Name">The silo that did it.</param>
/// <param name="Operation"><c>write</c>, <c>read</c>, or <c>call NAME</c> for a call of a grain on another silo.</param>
/// <param name="Milliseconds">Its duration.</param>
/// <param name="Error">Why it failed; null when it succeeded.</param>
internal sealed record MeshReport(string Name, string Operation, double Milliseconds, string? Error);

/// <summary>Writes and reads a replicated state, and calls a grain on each other silo, again and again; reports each outcome.</summary>
/// <param name="name">The name of this silo.</param>
/// <param name="others">The names of the others.</param>
/// <param name="pause">The time between two operations of one kind.</param>
/// <param name="grains">Makes references to grains.</param>
/// <param name="membership">The silos of the cluster.</param>
internal sealed class MeshCalls(string name, string[] others, TimeSpan pause, IGrainFactory grains, IClusterMembershipService membership)
    : BackgroundService
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(3);

    private int _attempt;

    protected override Task ExecuteAsync(CancellationToken stoppingToken) => Task.WhenAll(
    [
        RepeatAsync("write", () => grains.GetGrain<INearbyGrain>(0).Add(), stoppingToken),
        RepeatAsync("read", () => grains.GetGrain<INearbyGrain>(0).Read(ReadConsistency.Linearizable), stoppingToken),
        .. others.Select(other => RepeatAsync($"call {other}", () => CallAsync(other), stoppingToken)),
    ]);

    private async Task RepeatAsync(string operation, Func<ValueTask<string>> run, CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
        {
            var start = Stopwatch.GetTimestamp();
            string? problem = null;
            try
            {
                await run().AsTask().WaitAsync(Limit, stop);
            }
            catch (Exception error)
            {
                problem = $"{error.GetType().Name}: {error.Message}";
            }

            Report.Write(new MeshReport(name, operation, Math.Round(Stopwatch.GetElapsedTime(start).TotalMilliseconds, 1), problem));
            await Task.Delay(pause, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async ValueTask<string> CallAsync(string other)
    {
        var silo = membership.CurrentSnapshot.Members.Values.FirstOrDefault(member => member.Name == other && member.Status == SiloStatus.Active)?.SiloAddress.ToParsableString()
            ?? throw new InvalidOperationException($"Silo {other} is not active.");
        RequestContext.Set(IPlacementDirector.PlacementHintKey, SiloAddress.FromParsableString(silo));
        var where = await grains.GetGrain<IMeshGrain>($"{silo} {Volatile.Read(ref _attempt)}").Where();
        if (where == silo)
            return where;

        // Some silo did not know that one yet, and placed the grain elsewhere, where it stays.
        Interlocked.Increment(ref _attempt);
        throw new InvalidOperationException($"The grain for {silo} is on {where}.");
    }
}
