using Orleans.Runtime;

namespace Orleans.Replication.Lifecycle;

/// <summary>Asks several silos at once. A silo that fails, or answers too late, counts as silent.</summary>
internal static class SiloAnswers
{
    /// <returns>One item for each silo, in their order.</returns>
    public static Task<(SiloAddress Silo, bool HasAnswered, T? Answer)[]> CollectAsync<T>(
        IEnumerable<SiloAddress> silos, Func<SiloAddress, Task<T>> ask, TimeSpan patience, TimeProvider time,
        CancellationToken cancellationToken = default)
    {
        return Task.WhenAll(silos.Select(AskAsync));

        async Task<(SiloAddress, bool, T?)> AskAsync(SiloAddress silo)
        {
            var asking = ask(silo);
            asking.Ignore();
            Task limited = asking.WaitAsync(patience, time, cancellationToken);
            await limited.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellationToken.ThrowIfCancellationRequested();
            return asking.IsCompletedSuccessfully ? (silo, true, await asking.ConfigureAwait(false)) : (silo, false, default);
        }
    }
}
