namespace Orleans.Replication.Benchmarks.Load;

/// <summary>What one round measured.</summary>
internal sealed record LoadRound
{
    /// <summary>Calls that ended well within the round's time, per second.</summary>
    public required double OpsPerSecond { get; init; }

    /// <summary>The median latency.</summary>
    public required double P50Ms { get; init; }

    /// <summary>The latency that one call in a hundred exceeded.</summary>
    public required double P99Ms { get; init; }

    /// <summary>All latencies.</summary>
    public required LatencyHistogram Latencies { get; init; }

    /// <summary>The longest latency.</summary>
    public required double MaxMs { get; init; }

    /// <summary>Calls that threw.</summary>
    public required long Errors { get; init; }

    /// <summary>What the first of them threw; null without errors.</summary>
    public required string? FirstError { get; init; }

    /// <summary>Processor time of all servers together, per call.</summary>
    public required double ServerCpuMicrosecondsPerOp { get; init; }

    /// <summary>Processor time of the server that used most, per call of all callers. It limits the rate when each server has a machine of its own.</summary>
    public required double BusiestServerCpuMicrosecondsPerOp { get; init; }

    /// <summary>Processor time of the load client, per call.</summary>
    public required double ClientCpuMicrosecondsPerOp { get; init; }

    /// <summary>Work items of the silos' thread pools, per call; null where the servers are not silos.</summary>
    public double? PoolItemsPerOp { get; init; }

    /// <summary>Managed memory that the silos allocated, per call; null where the servers are not silos.</summary>
    public double? AllocatedKiBPerOp { get; init; }

    /// <summary>Methods that the silos compiled during the round; 0 where the servers are not silos.</summary>
    public long CompiledMethods { get; init; }
}
