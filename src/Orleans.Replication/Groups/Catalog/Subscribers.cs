namespace Orleans.Replication.Groups.Catalog;

/// <summary>An event for very many handlers: adding and removing one does not copy the others. Thread-safe.</summary>
internal sealed class Subscribers
{
    private readonly Lock _lock = new();
    private readonly LinkedList<Action> _handlers = [];

    /// <summary>Adds a handler. It must not block or throw, and may be called once more after its removal.</summary>
    /// <returns>Dispose it to remove the handler.</returns>
    public IDisposable Add(Action handler)
    {
        lock (_lock)
            return new Subscription(this, _handlers.AddLast(handler));
    }

    public void Notify()
    {
        Action[] handlers;
        lock (_lock)
            handlers = [.. _handlers];
        foreach (var handler in handlers)
            handler();
    }

    private sealed class Subscription(Subscribers owner, LinkedListNode<Action> node) : IDisposable
    {
        public void Dispose()
        {
            lock (owner._lock)
                node.List?.Remove(node);
        }
    }
}
