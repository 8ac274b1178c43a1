using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams.Logs;

/// <summary>
/// The subscriber behind one cursor. Orleans does not tell a cursor whom it serves, so the cursor and the calls that
/// deliver its batches share this object. Used only by the agent, one turn at a time.
/// </summary>
/// <param name="start">The token with which Orleans has opened the cursor.</param>
internal sealed class Recipient(StreamSequenceToken? start)
{
    /// <summary>
    /// The event index in the tokens of our news. Orleans starts a subscriber there if it has no token of its own.
    /// </summary>
    public const int Unnamed = -2;

    /// <summary>True if the subscriber has asked for this start, so it also wants events that it has had.</summary>
    public bool HasNamedStart { get; } = start is { EventIndex: not Unnamed };

    /// <summary>Null until its first call.</summary>
    public Guid? Subscription { get; set; }

    /// <summary>Its grain class, while its next batch waits because no silo has that class, or because it keeps failing.</summary>
    public GrainType? Awaited { get; set; }
}

/// <summary>A batch that a cursor has made for one subscriber.</summary>
internal interface IAddressedBatch : IBatchContainer
{
    /// <summary>The sequence number of its events.</summary>
    long Position { get; }

    /// <summary>Set by the cursor. It does not travel.</summary>
    Recipient? Recipient { get; }

    /// <summary>Leaves out all events. The subscriber still learns the batch's token, so it does not ask for the batch again.</summary>
    void SkipEvents();
}
