using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams.Logs;

/// <summary>What an operator has asked for a delivery that fails.</summary>
internal enum SkipOrder
{
    None,

    /// <summary>Skip this batch.</summary>
    One,

    /// <summary>Also skip each later batch of the subscription that is stored already, if it fails.</summary>
    All,
}

/// <summary>The deliveries that the agents of one provider on this silo are repeating. Thread-safe.</summary>
internal sealed class FailingDeliveries(TimeProvider time)
{
    /// <summary>A subscriber that has failed for this time raises an alarm.</summary>
    public static readonly TimeSpan AlarmTime = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new();
    private readonly LinkedList<FailingDelivery> _all = [];

    /// <summary>Lists a delivery until the result is disposed.</summary>
    public FailingDelivery Add(GrainId subscriber, IAddressedBatch batch)
    {
        var delivery = new FailingDelivery(subscriber, batch, time);
        lock (_lock)
        {
            var node = _all.AddLast(delivery);
            delivery.Ended = () => Remove(node);
        }

        return delivery;
    }

    /// <summary>Returns the deliveries, the oldest first.</summary>
    public List<FailingDelivery> List()
    {
        lock (_lock)
            return [.. _all];
    }

    private void Remove(LinkedListNode<FailingDelivery> node)
    {
        lock (_lock)
            _all.Remove(node);
    }
}

/// <summary>One batch that a subscriber has not accepted yet. Thread-safe.</summary>
internal sealed class FailingDelivery(GrainId subscriber, IAddressedBatch batch, TimeProvider time) : IDisposable
{
    private readonly TaskCompletionSource<SkipOrder> _order = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly long _since = time.GetTimestamp();
    private volatile bool _isOwnFault;

    public GrainId Subscriber => subscriber;

    public StreamId Stream => batch.StreamId;

    public long Position => batch.Position;

    /// <summary>False for the change of a state, which takes no room in a queue.</summary>
    public bool IsPublished => batch is EventBatch;

    public TimeSpan Age => time.GetElapsedTime(_since);

    /// <summary>False while an outage of the cluster explains the failures.</summary>
    public bool IsOwnFault
    {
        get => _isOwnFault;
        set => _isOwnFault = value;
    }

    /// <summary>Completes when an operator asks for a skip.</summary>
    public Task<SkipOrder> Ordered => _order.Task;

    public SkipOrder Order => Ordered.IsCompletedSuccessfully ? Ordered.Result : SkipOrder.None;

    public Action? Ended { private get; set; }

    public void Skip(SkipOrder order) => _order.TrySetResult(order);

    public void Dispose() => Ended?.Invoke();
}
