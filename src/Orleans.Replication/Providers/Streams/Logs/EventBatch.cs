using Microsoft.Extensions.DependencyInjection;
using Orleans.Providers.Streams.Common;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.RoundTrips;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams.Logs;

/// <summary>
/// The events of one call of a producer: a part of an <see cref="EventPack"/>, and one call of a subscriber. Only the subscriber
/// deserializes the events, so a silo need not know their types.
/// </summary>
/// <remarks><code>
/// format | namespace | key | request context, or nothing | events, or nothing | only for a rewind: subscription, position
/// </code></remarks>
[GenerateSerializer, Immutable, SerializationCallbacks(typeof(OnDeserializedCallbacks))]
[Alias("Orleans.Replication.EventBatch")]
internal sealed class EventBatch : IAddressedBatch, IOnDeserialized
{
    /// <summary>The event index in the token of a whole batch. Orleans returns that token to continue after the batch.</summary>
    public const int End = int.MaxValue;

    /// <summary>
    /// The event index of a token that lies before the first event of its batch. So both kinds of subscribers get that
    /// event.
    /// </summary>
    public const int NoEvent = -1;

    /// <summary>
    /// An agent keeps the start of a rewind for this time, also if its subscription does not exist yet. A subscriber that
    /// needs more than half of it to subscribe stores the start again.
    /// </summary>
    public static readonly TimeSpan RewindLifetime = TimeSpan.FromSeconds(4);

    private const int OverheadBytes = 128;

    [Id(0)]
    private readonly StreamId _streamId;

    [Id(1)]
    private readonly long _position;

    [Id(2)]
    private readonly byte[] _context;

    [Id(3)]
    private readonly byte[] _events;

    [Id(4)]
    private int _skipped;

    /// <summary>Earlier releases ignore this member, and refuse the whole batch.</summary>
    [Id(5)]
    private string[]? _givenUp;

    [NonSerialized]
    private Serializer _serializer;

    [NonSerialized]
    private bool _startsAtToken;

    [NonSerialized]
    private Tuple<Guid, long>? _rewind;

    [NonSerialized]
    private Recipient? _recipient;

    private EventBatch(StreamId streamId, long position, byte[] context, byte[] events, int skipped, Serializer serializer) =>
        (_streamId, _position, _context, _events, _skipped, _serializer) = (streamId, position, context, events, skipped, serializer);

    /// <inheritdoc/>
    public StreamId StreamId => _streamId;

    /// <inheritdoc/>
    public StreamSequenceToken SequenceToken => new EventSequenceTokenV2(_position, End);

    public long Position => _position;

    /// <inheritdoc/>
    public Recipient? Recipient => _recipient;

    public bool IsEmpty => _events.Length == 0;

    /// <summary>The classes of <see cref="GiveUp"/>.</summary>
    public string[] GivenUp => _givenUp ?? [];

    /// <summary>True for one subscriber's copy, if its first event is that of the subscriber's token.</summary>
    public bool StartsAtToken => _startsAtToken;

    /// <summary>The subscription and its first position, for a result of <see cref="EncodeRewind"/>.</summary>
    public Tuple<Guid, long>? Rewind => _rewind;

    /// <summary>The approximate size in memory.</summary>
    public int Bytes => OverheadBytes + _context.Length + _events.Length;

    /// <summary>True for a token of another stream provider.</summary>
    public static bool HasForeignType(StreamSequenceToken token) =>
        token.GetType() != typeof(EventSequenceTokenV2) && token.GetType() != typeof(EventSequenceToken);

    public static byte[] Encode<T>(
        StreamId stream, IEnumerable<T> events, Dictionary<string, object>? context, Serializer serializer,
        WriteChecks? checks = null)
    {
        var all = events.Cast<object?>().ToList();
        return FieldWriter.Record().Bytes(stream.Namespace.Span).Bytes(stream.Key.Span)
            .Bytes(context is { Count: > 0 }
                ? EventEncoder.Encode(context, context.Values, "The request context", serializer, checks)
                : [])
            .Bytes(all.Count > 0 ? EventEncoder.Encode(all, all, "An event", serializer, checks) : [])
            .ToArray();
    }

    /// <summary>Encodes an empty batch that tells the agent where a subscription starts. Earlier releases ignore that.</summary>
    public static byte[] EncodeRewind(StreamId stream, Guid subscription, long position) => FieldWriter.Record()
        .Bytes(stream.Namespace.Span).Bytes(stream.Key.Span).Bytes([]).Bytes([]).Guid(subscription).Int64(position).ToArray();

    /// <exception cref="Tables.UnreadableStateException">The batch is malformed.</exception>
    /// <exception cref="ArgumentException">The batch has no valid stream id.</exception>
    public static EventBatch Decode(long position, ReadOnlyMemory<byte> encoded, Serializer serializer)
    {
        var reader = FieldReader.Record(encoded);
        var stream = StreamId.Create(reader.Bytes().Span, reader.Bytes().Span);
        return new(stream, position, reader.Bytes().ToArray(), reader.Bytes().ToArray(), 0, serializer)
        {
            _rewind = reader.IsEnd ? null : new(reader.Guid(), reader.Int64()),
        };
    }

    /// <summary>Returns the <see cref="StreamIndex.HashOf"/> of an encoded batch, without a copy.</summary>
    public static int HashStream(ReadOnlyMemory<byte> encoded)
    {
        var reader = FieldReader.Record(encoded);
        return StreamIndex.HashOf(reader.Span(), reader.Span());
    }

    /// <summary>Returns a batch without events.</summary>
    public static EventBatch Empty(StreamId stream, long position, Serializer serializer) => new(stream, position, [], [], 0, serializer);

    /// <summary>
    /// Returns one subscriber's copy. It starts with the event of a token; with all events for a negative index.
    /// </summary>
    public EventBatch For(Recipient recipient, int index = NoEvent) =>
        new(_streamId, _position, _context, _events, Math.Max(0, index), _serializer)
        {
            _startsAtToken = index >= 0,
            _recipient = recipient
        };

    /// <summary>Leaves out the first event of a batch that <see cref="StartsAtToken"/>, before it is sent.</summary>
    public void StartAfterToken() => (_skipped, _startsAtToken) = (_skipped + 1, false);

    /// <inheritdoc/>
    public void SkipEvents() => _skipped = int.MaxValue;

    /// <summary>Lets the subscriber of this copy leave out the events with these classes, if it lacks them.</summary>
    public void GiveUp(string[] classes) => _givenUp = [.. GivenUp.Union(classes)];

    /// <inheritdoc/>
    /// <remarks>Leaves out the events of other types, as Orleans' own providers do.</remarks>
    public IEnumerable<Tuple<T, StreamSequenceToken>> GetEvents<T>()
    {
        foreach (var (index, item) in IsEmpty ? [] : Read(typeof(T)))
        {
            if (item is T || (item is null && default(T) is null))
                yield return new((T)item!, new EventSequenceTokenV2(_position, index));
        }
    }

    /// <inheritdoc/>
    public bool ImportRequestContext()
    {
        if (_context.Length == 0)
            return false;
        RequestContextExtensions.Import(BinaryDecoder.Decode<Dictionary<string, object>>(_serializer.SessionPool, _context));
        return true;
    }

    void IOnDeserialized.OnDeserialized(DeserializationContext context) =>
        _serializer = context.ServiceProvider.GetRequiredService<Serializer>();

    private IEnumerable<(int Index, object? Event)> Read(Type wanted)
    {
        try
        {
            return BinaryDecoder.Decode<List<object?>>(_serializer.SessionPool, _events)!.Index().Skip(_skipped);
        }
        catch (Exception error) when (error is not OutOfMemoryException
            && _serializer.SessionPool.CodecProvider.Services.GetService<UnknownEvents>() is { } unknown)
        {
            return unknown.Read(_events, _position, _skipped, wanted, GivenUp);
        }
    }
}
