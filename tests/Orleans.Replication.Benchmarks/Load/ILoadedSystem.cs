namespace Orleans.Replication.Benchmarks.Load;

/// <summary>A running system and the generator of its load, such as a <see cref="ClosedLoop"/>.</summary>
internal interface ILoadedSystem
{
    /// <summary>The name in tables and JSON.</summary>
    string Name { get; }

    /// <summary>The processes that serve.</summary>
    IReadOnlyList<int> ProcessIds { get; }

    /// <summary>Writes every key once.</summary>
    Task FillAsync(CancellationToken cancellationToken);

    /// <summary>Runs one round.</summary>
    Task<LoadRound> RunAsync(int callers, TimeSpan time, CancellationToken cancellationToken);
}
