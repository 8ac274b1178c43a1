using System.Runtime.InteropServices;
using Orleans.Replication.Groups.Values;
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
    private const string Kind = "The state";

    /// <summary>Encodes the record of a state.</summary>
    /// <exception cref="ArgumentException">The state is nested too deeply, or cannot be read again.</exception>
    public static async ValueTask<ReadOnlyMemory<byte>> WriteAsync<T>(
        ValueWriter values, T state, CancellationToken cancellationToken)
    {
        // The states of one type usually have similar sizes.
        var (record, isSuspect) = values is { IsBinary: false, Serializer: IGrainStorageStreamingSerializer streaming }
            && Volatile.Read(ref Last<T>.Bytes) >= LargeBytes && !JsonDefaults.ApplyTo(streaming)
                ? await WriteStreamAsync(values, streaming, state, cancellationToken).ConfigureAwait(false)
                : values.Serialize(state, Kind, GrainRecord.StateHeader);
        Volatile.Write(ref Last<T>.Bytes, record.Length);
        if (!isSuspect && !values.Checks.IsDue(WriteChecks.ClassOf(state)))
            return record;
        try
        {
            await ReadAsync<T>(values.Serializer, record[GrainRecord.HeaderBytes..], cancellationToken).ConfigureAwait(false);
            values.Checks.Pass(WriteChecks.ClassOf(state));
        }
        catch (Exception error) when (error is not (OutOfMemoryException or OperationCanceledException))
        {
            values.Judge(state, new(record[GrainRecord.HeaderBytes..], isSuspect), Kind, error);
        }

        return record;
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

    private static async ValueTask<WrittenValue> WriteStreamAsync<T>(
        ValueWriter values, IGrainStorageStreamingSerializer streaming, T state, CancellationToken cancellationToken)
    {
        var stream = PooledBufferStream.Rent();
        try
        {
            stream.Write(GrainRecord.StateHeader);
            var (writing, isSuspect) =
                JsonWatch.Run(Kind, state, state => streaming.SerializeAsync(state, stream, cancellationToken).AsTask());
            await writing.ConfigureAwait(false);
            var record = stream.ToArray();
            return new(record, values.MayBeTooDeep(record.AsSpan(GrainRecord.HeaderBytes), Kind) || isSuspect);
        }
        finally
        {
            PooledBufferStream.Return(stream);
        }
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
