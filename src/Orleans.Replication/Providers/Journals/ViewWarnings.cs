using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;

namespace Orleans.Replication.Providers.Journals;

/// <summary>Warns of views that are not stored, or cannot be built anew, once for each class in a provider. Thread-safe.</summary>
internal sealed partial class ViewWarnings(ILogger logger)
{
    private readonly ConcurrentDictionary<(Type View, string Warning), bool> _given = [];

    public void NotStored(Type view, string field)
    {
        if (_given.TryAdd((view, nameof(NotStored)), true))
            LogNotStored(view, field);
    }

    public void UsedUnchecked(Type view, Exception cause)
    {
        if (_given.TryAdd((view, nameof(UsedUnchecked)), true))
            LogUsedUnchecked(cause, view);
    }

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "The view {View} is not stored, because it would lose the value of {Field}. Activations replay the events instead. "
        + "Give that member an [Id], and raise the version of [StoredView]. If it is only a cache, mark it [NonSerialized].")]
    private partial void LogNotStored(Type view, string field);

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "A stored view {View} was built by other code. It is used anyway, because an event before it cannot be read. "
        + "A new member lacks the earlier events. Make the event readable again, and the view is built anew.")]
    private partial void LogUsedUnchecked(Exception cause, Type view);
}
