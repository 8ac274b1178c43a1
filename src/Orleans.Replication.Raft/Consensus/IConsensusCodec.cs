using System.Buffers;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;

namespace Orleans.Replication.Raft;

/// <summary>Converts a state or an operation to bytes, for the log, the disk and the network. Every member must use the same codec. Must be thread-safe.</summary>
/// <typeparam name="T">The type to encode.</typeparam>
public interface IConsensusCodec<T>
{
    /// <summary>Encodes a value. Equal values need not give equal bytes, because all members store the same encoding.</summary>
    void Encode(T value, IBufferWriter<byte> destination);

    /// <summary>
    /// Decodes a value that <see cref="Encode"/> has written. It should throw if the bytes contain unknown data, which
    /// this member's next change would drop. An exception fails only the call that needs the value.
    /// </summary>
    /// <param name="source">The encoded value. Valid only during the call.</param>
    T Decode(ReadOnlyMemory<byte> source);
}

/// <summary>Encodes values as JSON with System.Text.Json. If there are several types of operations, give them a common base type with <c>[JsonDerivedType]</c> attributes.</summary>
/// <typeparam name="T">The type to encode.</typeparam>
public sealed class JsonConsensusCodec<T> : IConsensusCodec<T>
{
    private readonly JsonTypeInfo<T> _type;

    /// <summary>Creates a codec.</summary>
    /// <param name="options">
    /// The options for JSON. Default: <see cref="JsonSerializerOptions.Strict"/>, which refuses unknown and repeated
    /// properties. A missing one is an error only if it is required, or a constructor's parameter without a default value.
    /// </param>
    public JsonConsensusCodec(JsonSerializerOptions? options = null)
    {
        HasDefaultOptions = options is null;
        options ??= JsonSerializerOptions.Strict;
        if (options.TypeInfoResolver is null)
        {
            options = new(options);
            options.MakeReadOnly(populateMissingResolver: true);
        }

        _type = options.GetTypeInfo<T>();
    }

    /// <summary>Creates a codec from a generated contract.</summary>
    /// <param name="type">The type's contract, from a <see cref="System.Text.Json.Serialization.JsonSerializerContext"/>.</param>
    public JsonConsensusCodec(JsonTypeInfo<T> type)
    {
        ArgumentNullException.ThrowIfNull(type);
        _type = type;
    }

    internal bool HasDefaultOptions { get; }

    /// <inheritdoc/>
    public void Encode(T value, IBufferWriter<byte> destination)
    {
        using var writer = new Utf8JsonWriter(destination);
        JsonSerializer.Serialize(writer, value, _type);
    }

    /// <inheritdoc/>
    public T Decode(ReadOnlyMemory<byte> source) =>
        JsonSerializer.Deserialize(source.Span, _type) ?? throw new JsonException($"The JSON is null and not a {typeof(T)}.");
}
