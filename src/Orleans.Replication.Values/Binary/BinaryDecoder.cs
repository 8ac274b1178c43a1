using System.Buffers;
using System.Runtime.InteropServices;
using Orleans.Replication.Groups.Tables;
using Orleans.Serialization.Buffers;
using Orleans.Serialization.Codecs;
using Orleans.Serialization.Session;
using Orleans.Serialization.WireProtocol;

namespace Orleans.Replication.Serialization.Binary;

/// <summary>
/// Decodes all values in Orleans' binary format. Do not call <c>Serializer.Deserialize</c> instead: it fails or misreads
/// if a member that this build lacks shares an object with a later member (docs/internals/orleans-faults.md).
/// </summary>
/// <remarks>
/// Orleans reads each value first. If it has gone back to a skipped member, its result is dropped, and the value is read
/// again through a <see cref="ReplayStream"/>. So constructors and callbacks can run twice. All methods throw what the
/// codecs throw, without values (<see cref="SerializerErrors"/>). They ignore the bytes after the value.
/// </remarks>
internal static class BinaryDecoder
{
    /// <summary>The range of the first byte of a field that refers to an earlier field.</summary>
    private const byte FirstReferenceTag = 0xC0;
    private const byte LastReferenceTag = 0xDF;

    private const string NoReplay =
        "The value has a member that this build lacks, and a codec that calls ForkFrom. Orleans cannot read both together. "
        + "Add that member again, or let the codec read without ForkFrom.";

    /// <summary>All readers of a stream share one position. So a codec that forks its reader may misread a replay.</summary>
    private enum ReplayOutcome
    {
        Exact,

        /// <summary>A codec has forked, and has kept within its field.</summary>
        Forked,

        /// <summary>A codec has forked, and has lost its position.</summary>
        Failed,
    }

    /// <summary>Decodes a value that any build may have written.</summary>
    public static T? Decode<T>(SerializerSessionPool sessions, ReadOnlyMemory<byte> bytes) =>
        Decode(sessions, sessions.CodecProvider.GetCodec<T>(), new(bytes));

    /// <inheritdoc cref="Decode{T}(SerializerSessionPool, ReadOnlyMemory{byte})"/>
    /// <param name="classes">For a value that names no classes itself: those that it refers to by their numbers.</param>
    public static T? Decode<T>(
        SerializerSessionPool sessions, IFieldCodec<T> codec, in ReadOnlySequence<byte> bytes, List<Type?>? classes = null)
    {
        try
        {
            return ReadOrReplay(sessions, codec, bytes, classes);
        }
        catch (Exception error) when (SerializerErrors.MayShowValue(error))
        {
            throw SerializerErrors.WithoutValues(error, typeof(T));
        }
    }

    /// <summary>Decodes a value that this process has just written, so that no member is skipped.</summary>
    /// <param name="session">An unused session.</param>
    public static T? DecodeOwn<T>(SerializerSession session, IFieldCodec<T> codec, ReadOnlySpan<byte> bytes)
    {
        try
        {
            return Read(session, codec, bytes);
        }
        catch (Exception error) when (SerializerErrors.MayShowValue(error))
        {
            throw SerializerErrors.WithoutValues(error, typeof(T));
        }
    }

    /// <summary>Decodes a value with any number of levels. That is slow, because each field is examined.</summary>
    /// <exception cref="InsufficientExecutionStackException">The stack is too small for it.</exception>
    public static T? DecodeGuarded<T>(
        SerializerSessionPool sessions, IFieldCodec<T> codec, ReadOnlyMemory<byte> bytes, List<Type?>? classes = null)
    {
        using var session = sessions.GetSession();
        classes?.ForEach(session.ReferencedTypes.RecordReferencedType);
        using var stream = new ReplayStream(bytes, session);
        var reader = Reader.Create(stream, session);
        try
        {
            return codec.ReadValue(ref reader, reader.ReadFieldHeader());
        }
        catch (Exception error) when (SerializerErrors.MayShowValue(error))
        {
            throw SerializerErrors.WithoutValues(error, typeof(T));
        }
    }

    /// <summary>Returns how many bytes Orleans has read when it throws; 0 if it does not throw.</summary>
    public static long FindFailure(SerializerSessionPool sessions, Type type, ReadOnlyMemory<byte> bytes)
    {
        using var session = sessions.GetSession();
        using var stream = new ReplayStream(bytes, session);
        var reader = Reader.Create(stream, session);
        try
        {
            var field = reader.ReadFieldHeader();
            sessions.CodecProvider.GetCodec(type).ReadValue(ref reader, field);
            return 0;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return stream.Progress;
        }
    }

    private static T? ReadOrReplay<T>(
        SerializerSessionPool sessions, IFieldCodec<T> codec, in ReadOnlySequence<byte> bytes, List<Type?>? classes)
    {
        SkippedFields? skipped = null;
        T? first = default;
        Exception? failure = null;
        try
        {
            using var session = sessions.GetSession();
            classes?.ForEach(session.ReferencedTypes.RecordReferencedType);
            if (bytes.IsSingleSegment && !bytes.FirstSpan.ContainsAnyInRange(FirstReferenceTag, LastReferenceTag))
                return Read(session, codec, bytes.FirstSpan);
            skipped = new(session.ReferencedObjects);
            var reader = Reader.Create(WatchedBytes.Over(bytes, skipped), session);
            first = codec.ReadValue(ref reader, reader.ReadFieldHeader());
            if (!skipped.IsAnyRead())
                return first;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            if (skipped?.MayBeRead != true && !ClassNames.HasRefused(sessions, bytes.Whole().Span))
                throw;
            failure = error;
        }

        var replay = Replay(sessions, codec, bytes.Whole(), classes, out var replayed);

        // Orleans' result has the right classes unless it has counted a name twice. A fork is safe in that read.
        if (replay != ReplayOutcome.Exact && failure is null && !skipped!.NameClass)
            return first;
        return replay != ReplayOutcome.Failed ? replayed : throw new InvalidDataException(NoReplay, failure);
    }

    private static T? Read<T>(SerializerSession session, IFieldCodec<T> codec, ReadOnlySpan<byte> bytes)
    {
        var reader = Reader.Create(bytes, session);
        return codec.ReadValue(ref reader, reader.ReadFieldHeader());
    }

    private static ReplayOutcome Replay<T>(
        SerializerSessionPool sessions, IFieldCodec<T> codec, ReadOnlyMemory<byte> bytes, List<Type?>? classes, out T? value)
    {
        using var session = sessions.GetSession();
        classes?.ForEach(session.ReferencedTypes.RecordReferencedType);
        using var stream = new ReplayStream(bytes, session);
        try
        {
            var reader = Reader.Create(stream, session);
            value = codec.ReadValue(ref reader, reader.ReadFieldHeader());
            return !stream.IsForked ? ReplayOutcome.Exact : stream.IsInStep ? ReplayOutcome.Forked : ReplayOutcome.Failed;
        }
        catch (Exception error) when (stream.IsForked && error is not OutOfMemoryException)
        {
            value = default;
            return ReplayOutcome.Failed;
        }
    }

    /// <summary>
    /// The fields that Orleans had skipped when a reader was forked. Orleans forks to read such a field after all, and then
    /// replaces its marker. A codec of the application may fork too, for example to look ahead, and replaces none.
    /// </summary>
    private sealed class SkippedFields(ReferencedObjectCollection objects)
    {
        private List<uint>? _numbers;
        private uint _lastSeen;

        public bool MayBeRead => _numbers is not null;

        /// <summary>True if one of them has the name of a class.</summary>
        public bool NameClass { get; private set; }

        /// <summary>Looks at each field once, however often a reader is forked.</summary>
        public void OnFork()
        {
            while (_lastSeen < objects.CurrentReferenceId)
            {
                _lastSeen++;
                if (objects.TryGetReferencedObject(_lastSeen) is not UnknownFieldMarker marker)
                    continue;
                _numbers ??= [];
                _numbers.Add(_lastSeen);
                NameClass |= marker.Field.Tag.SchemaType == SchemaType.Encoded;
            }
        }

        /// <summary>Call it after the read, and before the session is reset.</summary>
        public bool IsAnyRead() =>
            _numbers is not null && _numbers.Exists(number => objects.TryGetReferencedObject(number) is not UnknownFieldMarker);
    }

    /// <summary>
    /// A piece of a value that notices when a reader is forked. A reader requests the span of each piece once, so a second
    /// request comes from a fork. A request for another reason would cost time, but change no result.
    /// </summary>
    private sealed class WatchedBytes(ReadOnlyMemory<byte> bytes, SkippedFields skipped) : MemoryManager<byte>
    {
        private bool _isRequested;

        public override Memory<byte> Memory => CreateMemory(bytes.Length);

        /// <summary>Returns the same bytes, for the reader. Copies none.</summary>
        public static ReadOnlySequence<byte> Over(in ReadOnlySequence<byte> value, SkippedFields skipped)
        {
            var first = new WatchedBytes(value.First, skipped).Memory;
            if (value.IsSingleSegment)
                return new(first);

            var start = new Segment(first, position: 0);
            var end = start;
            foreach (var piece in value.Slice(value.First.Length))
                end = end.Append(new WatchedBytes(piece, skipped).Memory);
            return new(start, 0, end, end.Memory.Length);
        }

        public override Span<byte> GetSpan()
        {
            if (_isRequested)
                skipped.OnFork();
            _isRequested = true;
            return MemoryMarshal.AsMemory(bytes).Span;
        }

        public override MemoryHandle Pin(int elementIndex = 0) => bytes[elementIndex..].Pin();

        public override void Unpin()
        {
        }

        protected override void Dispose(bool disposing)
        {
        }
    }

    private sealed class Segment : ReadOnlySequenceSegment<byte>
    {
        public Segment(ReadOnlyMemory<byte> bytes, long position)
        {
            Memory = bytes;
            RunningIndex = position;
        }

        /// <summary>Returns the new last segment.</summary>
        public Segment Append(ReadOnlyMemory<byte> bytes)
        {
            if (bytes.IsEmpty)
                return this;
            var next = new Segment(bytes, RunningIndex + Memory.Length);
            Next = next;
            return next;
        }
    }
}
