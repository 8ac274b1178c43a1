namespace Orleans.Replication.Benchmarks.Silos;

/// <summary>A silo of a measurement as a process of its own.</summary>
internal sealed class SiloProcess : AnsweringProcess
{
    private SiloProcess(BenchSilo silo, IReadOnlyDictionary<string, string>? environment)
        : base([silo.Program ?? ThisProgram, .. ServeSiloCommand.ArgumentsFor(silo)], $"{silo.Folder}.log", environment)
    {
    }

    /// <summary>Starts the process; does not wait until the silo serves.</summary>
    /// <param name="silo">The silo.</param>
    /// <param name="environment">Environment variables besides those of this process.</param>
    public static SiloProcess Start(BenchSilo silo, IReadOnlyDictionary<string, string>? environment = null) => new(silo, environment);

    /// <summary>Waits until the silo serves.</summary>
    public Task WaitUntilStartedAsync(CancellationToken cancellationToken) => ReadAsync(ServeSiloCommand.Started, cancellationToken);

    /// <summary>Stops the silo in order, and waits for that.</summary>
    public async Task StopAsync(CancellationToken cancellationToken)
    {
        await SendLineAsync(ServeSiloCommand.Stop);
        await ReadAsync(ServeSiloCommand.Stop, cancellationToken);
    }

    public async Task<RuntimeCounters> ReadCountersAsync(CancellationToken cancellationToken)
    {
        await SendLineAsync("counters");
        return RuntimeCounters.Parse(await ReadAsync(ServeSiloCommand.Counters, cancellationToken));
    }
}
