using Orleans.Runtime;

namespace Orleans.Replication.Testing.States;

/// <summary>
/// Hides the caller's <see cref="RequestContext"/> until it is disposed, because code that runs on a leader has none.
/// Other <see cref="AsyncLocal{T}"/> values stay: the clock of a test may use one.
/// </summary>
internal sealed class EmptyRequestContext : IDisposable
{
    private readonly List<KeyValuePair<string, object>> _hidden = [.. RequestContext.Entries];

    public EmptyRequestContext() => RequestContext.Clear();

    public void Dispose()
    {
        RequestContext.Clear();
        _hidden.ForEach(entry => RequestContext.Set(entry.Key, entry.Value));
    }
}
