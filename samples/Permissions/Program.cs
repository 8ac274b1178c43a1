using System.Diagnostics;
using System.Diagnostics.Metrics;
using Microsoft.Extensions.DependencyInjection;
using Orleans.TestingHost;
using Permissions;

const string User = "user-1";

await using var cluster = new InProcessTestClusterBuilder(3).AddRaftReplication().Build();
await cluster.DeployAsync();
var onSilos = cluster.Silos
    .Select(silo => silo.ServiceProvider.GetRequiredService<IGrainFactory>().GetGrain<IRoleGrain>("editors")).ToList();
await onSilos[0].Grant(User);

// The metric shows how many reads have needed no request to the leader.
long reads = 0, local = 0;
using var metrics = new MeterListener();
metrics.InstrumentPublished = (instrument, listener) =>
{
    if (instrument.Name == "orleans.replication.state.leased_reads")
        listener.EnableMeasurementEvents(instrument);
};
metrics.SetMeasurementEventCallback<long>((_, count, tags, _) =>
{
    Interlocked.Add(ref reads, count);
    if (tags[^1].Value is "local")
        Interlocked.Add(ref local, count);
});
metrics.Start();

// Four callers on each silo ask without a pause. Each notes whether the revocation had returned before its request.
var (isRevoked, isRunning) = (false, true);
long later = 0, admittedLater = 0;
var load = Task.WhenAll(onSilos.SelectMany(role => Enumerable.Range(0, 4).Select(_ => Task.Run(() => AskAsync(role)))));

await Task.Delay(TimeSpan.FromSeconds(3));
var began = Stopwatch.GetTimestamp();
await onSilos[1].Revoke(User);
Volatile.Write(ref isRevoked, true);
Console.WriteLine($"The revocation has taken {Stopwatch.GetElapsedTime(began).TotalMilliseconds:F0} ms.");
await Task.Delay(TimeSpan.FromSeconds(2));
Volatile.Write(ref isRunning, false);
await load;

Console.WriteLine($"Of {reads} requests on three silos, {100.0 * local / reads:F1} % were answered from memory.");
Console.WriteLine($"Of {later} requests after the revocation, {admittedLater} were admitted.");
return admittedLater == 0 && later > 0 ? 0 : 1;

async Task AskAsync(IRoleGrain role)
{
    while (Volatile.Read(ref isRunning))
    {
        var isLater = Volatile.Read(ref isRevoked);
        var isAdmitted = await role.Admits(User);
        if (isLater)
            Interlocked.Increment(ref later);
        if (isLater && isAdmitted)
            Interlocked.Increment(ref admittedLater);
    }
}
