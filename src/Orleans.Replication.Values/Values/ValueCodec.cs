using Newtonsoft.Json;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Json;
using Orleans.Serialization;
using Orleans.Serialization.Buffers.Adaptors;
using Orleans.Storage;

namespace Orleans.Replication.Serialization.Values;

/// <summary>A serialized value.</summary>
/// <param name="IsSuspect">True if there is a reason to think that it cannot be read. It must then be decoded.</param>
internal readonly record struct WrittenValue(ReadOnlyMemory<byte> Bytes, bool IsSuspect);

/// <summary>Calls the serializer of a provider, for <see cref="ProviderValues"/>. Thread-safe.</summary>
/// <param name="binary">The serializer inside Orleans' binary one; null for others.</param>
/// <param name="usesStreams">
/// True for grain storage. It writes large states to a stream, so that they are not also held in memory as text. The
/// bytes are the same, except with <see cref="JsonDefaults"/>. Other providers have never used streams, so they skip
/// that check, which can run getters.
/// </param>
/// <param name="json">The settings of Orleans' JSON serializer, if they are known. They make reads faster.</param>
internal sealed class ValueCodec(
    IGrainStorageSerializer serializer, Serializer? binary, bool usesStreams, JsonSerializerSettings? json)
{
    /// <summary>Below this size, a stream costs more than it saves.</summary>
    private const int LargeBytes = 16 << 10;

    /// <summary>True if a stored value may be with or without the <see cref="JsonDefaults"/>.</summary>
    public bool HasTwoForms => usesStreams && JsonDefaults.ApplyTo(serializer);

    public ReadOnlyMemory<byte> Serialize<T>(T value)
    {
        try
        {
            return serializer.Serialize(value).ToMemory();
        }
        catch (Exception error) when (SerializerErrors.IsOfJson(error) && SerializerErrors.MayShowValue(error))
        {
            throw SerializerErrors.WithoutValues(error, typeof(T));
        }
    }

    /// <summary>Serializes a value after a header, and guards the stack.</summary>
    /// <exception cref="ArgumentException">The value is nested too deeply.</exception>
    public WrittenValue Encode<T>(T value, string kind, ReadOnlySpan<byte> header = default)
    {
        if (binary is not null)
            return new(BeginBinary(value, kind, header).Record.ToArray(), IsSuspect: false);

        var (bytes, isSuspect) = JsonWatch.Run(kind, (Codec: this, value), static call => call.Codec.Serialize(call.value));
        isSuspect |= MayBeTooDeep(bytes.Span, kind);
        return new(header.IsEmpty ? bytes : (byte[])[.. header, .. bytes.Span], isSuspect);
    }

    /// <summary>Like <see cref="Encode"/>, for the binary serializer. The caller can add bytes, and finishes the writer.</summary>
    public (FieldWriter Record, WireSize Size) BeginBinary<T>(T value, string kind, ReadOnlySpan<byte> header)
    {
        var record = FieldWriter.Key().Rest(header);
        Nesting.SerializeGuarded(binary!, value, record, kind);
        return (record, Nesting.Check(record.WrittenMemory.Span[header.Length..], kind, state: default));
    }

    /// <summary>Like <see cref="Encode"/>, but uses a stream if the last value of the type was large.</summary>
    public async ValueTask<WrittenValue> EncodeAsync<T>(
        T value, string kind, ReadOnlyMemory<byte> header, CancellationToken cancellationToken)
    {
        // A stream would not guard the stack of the binary serializer.
        var prefersStream = usesStreams && binary is null && Volatile.Read(ref Last<T>.Bytes) >= LargeBytes && !HasTwoForms;
        var written = prefersStream && serializer is IGrainStorageStreamingSerializer
            ? await EncodeStreamAsync(value, kind, header, cancellationToken).ConfigureAwait(false)
            : Encode(value, kind, header.Span);
        Volatile.Write(ref Last<T>.Bytes, written.Bytes.Length);
        return written;
    }

    /// <summary>Decodes a value without a stream.</summary>
    public T? Decode<T>(ReadOnlyMemory<byte> bytes)
    {
        if (binary is not null)
            return BinaryDecoder.Decode<T>(binary.SessionPool, bytes);
        try
        {
            return JsonContracts.TryRead(json, bytes, out T? value) ? value : serializer.Deserialize<T>(new BinaryData(bytes));
        }
        catch (Exception error) when (SerializerErrors.MayShowValue(error))
        {
            throw SerializerErrors.WithoutValues(error, typeof(T));
        }
    }

    /// <summary>Decodes a value in any form that the provider may have stored.</summary>
    public async ValueTask<T?> DecodeAsync<T>(ReadOnlyMemory<byte> bytes, CancellationToken cancellationToken)
    {
        // From a stream, Orleans' binary serializer cannot follow any reference into a member that this build lacks.
        if (serializer is OrleansGrainStorageSerializer)
            return Decode<T>(bytes);
        try
        {
            if (HasTwoForms)
            {
                return await JsonDefaults.ReadAsync<T>((JsonGrainStorageSerializer)serializer, bytes, cancellationToken)
                    .ConfigureAwait(false);
            }

            if (JsonContracts.TryRead(json, bytes, out T? value))
                return value;
        }
        catch (Exception error) when (SerializerErrors.MayShowValue(error))
        {
            throw SerializerErrors.WithoutValues(error, typeof(T));
        }

        // Only a stream accepts a byte order mark, or other bytes around the object.
        var isSmallJson = serializer is JsonGrainStorageSerializer
            && bytes is { Length: < LargeBytes, Span: [(byte)'{', .., (byte)'}'] };
        return usesStreams && !isSmallJson && serializer is IGrainStorageStreamingSerializer
            ? await DecodeStreamAsync<T>(bytes, cancellationToken).ConfigureAwait(false)
            : Decode<T>(bytes);
    }

    public ValueTask<WrittenValue> EncodeWithoutDefaultsAsync<T>(T value, string kind, CancellationToken cancellationToken) =>
        JsonContracts.WithoutDefaults(() => EncodeStreamAsync(value, kind, header: default, cancellationToken));

    public ValueTask<T?> DecodeWithoutDefaultsAsync<T>(ReadOnlyMemory<byte> bytes, CancellationToken cancellationToken) =>
        JsonContracts.WithoutDefaults(() => DecodeStreamAsync<T>(bytes, cancellationToken));

    private async ValueTask<WrittenValue> EncodeStreamAsync<T>(
        T value, string kind, ReadOnlyMemory<byte> header, CancellationToken cancellationToken)
    {
        var streaming = (IGrainStorageStreamingSerializer)serializer;
        var stream = PooledBufferStream.Rent();
        try
        {
            stream.Write(header.Span);
            var (writing, isSuspect) =
                JsonWatch.Run(kind, value, value => streaming.SerializeAsync(value, stream, cancellationToken).AsTask());
            await writing.ConfigureAwait(false);
            var record = stream.ToArray();
            return new(record, MayBeTooDeep(record.AsSpan(header.Length), kind) || isSuspect);
        }
        catch (Exception error) when (SerializerErrors.IsOfJson(error) && SerializerErrors.MayShowValue(error))
        {
            throw SerializerErrors.WithoutValues(error, typeof(T));
        }
        finally
        {
            PooledBufferStream.Return(stream);
        }
    }

    private async ValueTask<T?> DecodeStreamAsync<T>(ReadOnlyMemory<byte> bytes, CancellationToken cancellationToken)
    {
        var streaming = (IGrainStorageStreamingSerializer)serializer;
        using var stream = new ReadOnlyMemoryStream(bytes);
        try
        {
            return await streaming.DeserializeAsync<T>(stream, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (SerializerErrors.MayShowValue(error))
        {
            throw SerializerErrors.WithoutValues(error, typeof(T));
        }
    }

    /// <summary>True if only the serializer can tell. Throws if the value is certainly too deep.</summary>
    private bool MayBeTooDeep(ReadOnlySpan<byte> bytes, string kind)
    {
        Nesting.Check(serializer, bytes, kind);
        return serializer is JsonGrainStorageSerializer && JsonWatch.IsDeep(bytes);
    }

    /// <summary>The size of the last record of a type. The values of one type usually have similar sizes.</summary>
    private static class Last<T>
    {
        public static int Bytes;
    }
}
