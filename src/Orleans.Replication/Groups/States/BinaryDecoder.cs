using System.Buffers;
using System.Runtime.InteropServices;
using Orleans.Replication.Groups.Tables;
using Orleans.Serialization.Buffers;
using Orleans.Serialization.Codecs;
using Orleans.Serialization.Session;

namespace Orleans.Replication.Groups.States;

/// <summary>
/// Decodes all values in Orleans' binary format. Do not call <c>Serializer.Deserialize</c> instead: it fails or misreads
/// if a member that this build lacks shares an object with a later member (docs/internals/orleans-faults.md).
/// </summary>
/// <remarks>
/// Orleans reads each value first. If it has gone back to a skipped member, its result is dropped, and the value is read
/// again through a <see cref="ReplayStream"/>. So constructors and callbacks can run twice. All methods throw what the
/// codecs throw, and ignore the bytes after the value.
/// </remarks>
internal static class BinaryDecoder
{
    /// <summary>The range of the first byte of a field that refers to an earlier field.</summary>
    private const byte FirstReferenceTag = 0xC0;
    private const byte LastReferenceTag = 0xDF;

    /// <summary>Decodes a value that any build may have written.</summary>
    public static T? Decode<T>(SerializerSessionPool sessions, ReadOnlyMemory<byte> bytes) =>
        Decode(sessions, sessions.CodecProvider.GetCodec<T>(), new(bytes));

    /// <inheritdoc cref="Decode{T}(SerializerSessionPool, ReadOnlyMemory{byte})"/>
    /// <param name="classes">For a value that names no classes itself: those that it refers to by their numbers.</param>
    public static T? Decode<T>(
        SerializerSessionPool sessions, IFieldCodec<T> codec, in ReadOnlySequence<byte> bytes, List<Type?>? classes = null)
    {
        WatchedBytes? watched = null;
        try
        {
            using var session = sessions.GetSession();
            classes?.ForEach(session.ReferencedTypes.RecordReferencedType);
            if (bytes.IsSingleSegment && !bytes.FirstSpan.ContainsAnyInRange(FirstReferenceTag, LastReferenceTag))
                return DecodeOwn(session, codec, bytes.FirstSpan);
            watched = WatchedBytes.Over(bytes, out var input);
            var reader = Reader.Create(input, session);
            var value = codec.ReadValue(ref reader, reader.ReadFieldHeader());
            if (!watched.HasGoneBack)
                return value;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            if (watched?.HasGoneBack != true && !ClassNames.HasRefused(sessions, bytes.Whole().Span))
                throw;
        }

        return DecodeGuarded(sessions, codec, bytes.Whole(), classes);
    }

    /// <summary>Decodes a value that this process has just written, so that no member is skipped.</summary>
    /// <param name="session">An unused session.</param>
    public static T? DecodeOwn<T>(SerializerSession session, IFieldCodec<T> codec, ReadOnlySpan<byte> bytes)
    {
        var reader = Reader.Create(bytes, session);
        return codec.ReadValue(ref reader, reader.ReadFieldHeader());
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
        return codec.ReadValue(ref reader, reader.ReadFieldHeader());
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

    /// <summary>
    /// A piece of a value that notices when a reader goes back. Orleans requests the span of each piece once, and again
    /// only to read a member that it has skipped. A request for another reason would cost time, but change no result.
    /// </summary>
    /// <param name="first">The first piece of the value; null for that piece itself.</param>
    private sealed class WatchedBytes(ReadOnlyMemory<byte> bytes, WatchedBytes? first) : MemoryManager<byte>
    {
        private bool _isRequested;

        /// <summary>Only the first piece has this, for the whole value.</summary>
        public bool HasGoneBack { get; private set; }

        public override Memory<byte> Memory => CreateMemory(bytes.Length);

        /// <summary>Returns the first piece. Copies no bytes.</summary>
        /// <param name="watched">The same bytes, for the reader.</param>
        public static WatchedBytes Over(in ReadOnlySequence<byte> value, out ReadOnlySequence<byte> watched)
        {
            var first = new WatchedBytes(value.First, first: null);
            if (value.IsSingleSegment)
            {
                watched = new(first.Memory);
                return first;
            }

            var start = new Segment(first.Memory, position: 0);
            var end = start;
            foreach (var piece in value.Slice(value.First.Length))
                end = end.Append(new WatchedBytes(piece, first).Memory);
            watched = new(start, 0, end, end.Memory.Length);
            return first;
        }

        public override Span<byte> GetSpan()
        {
            if (_isRequested)
                (first ?? this).HasGoneBack = true;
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
