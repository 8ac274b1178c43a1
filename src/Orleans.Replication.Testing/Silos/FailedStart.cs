using Microsoft.Extensions.DependencyInjection;
using Orleans.Runtime;

namespace Orleans.Replication.Testing.Silos;

/// <summary>
/// Ends what had started of a silo whose start failed or was cancelled. Its host cannot do that: disposed, it would leave
/// Orleans' grain directory in a loop that occupies a processor core for as long as the process runs. Afterwards the host
/// must not be disposed: it would wait for ever.
/// </summary>
internal static class FailedStart
{
    public static readonly TimeSpan Limit = TimeSpan.FromSeconds(30);

    // Without grace: parts of the silo may wait for other silos.
    public static Task StopAsync(IServiceProvider services) =>
        services.GetRequiredService<ISiloLifecycleSubject>().OnStop(new CancellationToken(canceled: true)).WaitAsync(Limit);
}
