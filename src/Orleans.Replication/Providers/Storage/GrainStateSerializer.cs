using System.Runtime.InteropServices;
using Orleans.Replication.Groups.States;
using Orleans.Serialization.Buffers.Adaptors;
using Orleans.Storage;

namespace Orleans.Replication.Providers.Storage;

/// <summary>
/// Serializes grain states to records, and deserializes them, with the serializer of a provider. If it supports
/// streams, it writes large states to a pooled buffer, so that they are not also held in memory as text. For small
/// states, a stream costs more than it saves. The resulting bytes are the same, except with <see cref="JsonDefaults"/>.
/// </summary>
internal static class GrainStateSerializer
{
    private const int LargeBytes = 16 << 10;

    /// <summary>Encodes the record of a state.</summary>
    public static async ValueTask<ReadOnlyMemory<byte>> WriteAsync<T>(
        IGrainStorageSerializer serializer, T state, CancellationToken cancellationToken)
    {
        // The states of one type usually have similar sizes.
        if (serializer is not IGrainStorageStreamingSerializer streaming || Volatile.Read(ref Last<T>.Bytes) < LargeBytes
            || JsonDefaults.ApplyTo(serializer))
        {
            var encoded = GrainRecord.Encode(Nesting.Serialize(serializer, state, "The state").ToMemory().Span);
            Volatile.Write(ref Last<T>.Bytes, encoded.Length);
            return encoded;
        }

        var stream = PooledBufferStream.Rent();
        try
        {
            stream.Write(GrainRecord.StateHeader);
            await streaming.SerializeAsync(state, stream, cancellationToken).ConfigureAwait(false);
            var record = stream.ToArray();
            Volatile.Write(ref Last<T>.Bytes, record.Length);
            Nesting.Check(serializer, record.AsSpan(GrainRecord.HeaderBytes), "The state");
            return record;
        }
        finally
        {
            PooledBufferStream.Return(stream);
        }
    }

    /// <summary>Deserializes the state of a record.</summary>
    public static ValueTask<T?> ReadAsync<T>(
        IGrainStorageSerializer serializer, ReadOnlyMemory<byte> state, CancellationToken cancellationToken)
    {
        if (JsonDefaults.ApplyTo(serializer))
            return JsonDefaults.ReadAsync<T>((JsonGrainStorageSerializer)serializer, state, cancellationToken);

        // Only a stream accepts a byte order mark, or other bytes around the object.
        var isSmallJson = serializer is JsonGrainStorageSerializer
            && state is { Length: < LargeBytes, Span: [(byte)'{', .., (byte)'}'] };
        return isSmallJson
            ? new(serializer.Deserialize<T>(new BinaryData(state)))
            : ReadStreamAsync<T>(serializer, state, cancellationToken);
    }

    private static async ValueTask<T?> ReadStreamAsync<T>(
        IGrainStorageSerializer serializer, ReadOnlyMemory<byte> state, CancellationToken cancellationToken)
    {
        if (serializer is not IGrainStorageStreamingSerializer streaming || !MemoryMarshal.TryGetArray(state, out var bytes))
            return serializer.Deserialize<T>(new BinaryData(state));
        using var stream = new MemoryStream(bytes.Array!, bytes.Offset, bytes.Count, writable: false);
        return await streaming.DeserializeAsync<T>(stream, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>The size of the last record of a type.</summary>
    private static class Last<T>
    {
        public static int Bytes;
    }
}
