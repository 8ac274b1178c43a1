using System.Diagnostics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace Orleans.Replication.Releases;

/// <summary>Kills this process when a move has copied its records, and before it switches. Only the log shows that moment.</summary>
internal sealed class KillDuringMove : ILoggerProvider, ILogger
{
    public static void AddTo(ISiloBuilder silo) => silo.Services.AddLogging(logging =>
        logging.AddProvider(new KillDuringMove()).AddFilter<KillDuringMove>("Orleans.Replication", LogLevel.Information));

    public void Log<TState>(LogLevel level, EventId id, TState state, Exception? error, Func<TState, Exception?, string> format)
    {
        if (format(state, error).Contains("has reached the phase Holding", StringComparison.Ordinal))
            Process.GetCurrentProcess().Kill();
    }

    public bool IsEnabled(LogLevel level) => true;

    public ILogger CreateLogger(string category) => this;

    public IDisposable? BeginScope<TState>(TState state) where TState : notnull => null;

    public void Dispose()
    {
    }
}
