using System.Collections.Concurrent;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Internals;

namespace Orleans.Replication.Tests.Architecture;

/// <summary>Hides one internal part of Orleans or the host from a silo, and collects the warnings about that.</summary>
internal sealed class MissingPart(string name) : ILoggerProvider, ILogger
{
    private readonly ConcurrentQueue<string> _warnings = [];

    public InternalParts Parts => field ??= new(new LoggerFactory([this])) { Hidden = name };

    public IReadOnlyCollection<string> Warnings => _warnings;

    public void AddTo(IServiceCollection services) => services.AddSingleton(Parts);

    public async Task AssertRefusesAsync(Func<Task> start) =>
        AssertNamed((await Assert.ThrowsAsync<NotSupportedException>(start)).Message);

    public void AssertWarned() => AssertNamed(Assert.Single(_warnings));

    public ILogger CreateLogger(string categoryName) => this;

    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Warning;

    public void Log<TState>(
        LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
        _warnings.Enqueue(formatter(state, exception));

    public void Dispose()
    {
    }

    private void AssertNamed(string message)
    {
        Assert.Contains($"changed: {name}.", message, StringComparison.Ordinal);
        Assert.Contains($"tested with Orleans {InternalParts.TestedOrleans}", message, StringComparison.Ordinal);
    }
}
