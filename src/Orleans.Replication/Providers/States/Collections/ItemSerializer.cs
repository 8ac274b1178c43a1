using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Tables;
using Orleans.Serialization;
using Orleans.Serialization.WireProtocol;

namespace Orleans.Replication.Providers.States.Collections;

/// <summary>Serializes the values of one collection like states, with the errors that callers expect.</summary>
/// <param name="services">Contains the serializers.</param>
/// <param name="header">The key of the collection's header, for errors.</param>
internal sealed class ItemSerializer<T>(IServiceProvider services, byte[] header)
{
    private static readonly bool IsFraction = (Nullable.GetUnderlyingType(typeof(T)) ?? typeof(T)) is var type
        && (type == typeof(double) || type == typeof(float) || type == typeof(decimal));

    private StateSerializer<T> States => field ??= services.GetRequiredService<StateSerializer<T>>();

    /// <exception cref="ArgumentException">The value is nested too deeply.</exception>
    /// <exception cref="ReplicationConfigurationException">Orleans cannot serialize the value.</exception>
    public byte[] Serialize(T value)
    {
        try
        {
            var record = new FieldWriter();
            States.Serialize(value, record, header);
            return record.ToArray();
        }
        catch (CodecNotFoundException error)
        {
            throw MissingSerializer.ToError(error);
        }
    }

    /// <exception cref="ReplicationConfigurationException">The value cannot be read as a <typeparamref name="T"/>.</exception>
    public T Deserialize(ReadOnlyMemory<byte> value)
    {
        try
        {
            // The leader does not check the values, because a log can have any bytes.
            var body = StateFormat.Body(new(value));
            Nesting.Check(body.FirstSpan, "An item of", header);

            // Orleans would take the bits of a small integer for those of a Half, and return another number.
            return IsFraction && body.FirstSpan is [var tag, ..] && new Tag(tag).WireType == WireType.VarInt
                ? throw new UnreadableStateException($"It is an integer, and cannot be read as {typeof(T)}.")
                : States.DeserializeBody(body);
        }
        catch (Exception error) when (error is UnreadableStateException or ArgumentException or CodecNotFoundException)
        {
            throw new ReplicationConfigurationException(
                $"An item of {StateKey.Describe(header)} cannot be read, and was not changed. {error.Message}", error.InnerException);
        }
    }

    public DictionaryItem<TKey, T> Deserialize<TKey>(in StoredItem item)
    {
        var key = KeyCodec.Decode<TKey>(item.Key);
        DateTimeOffset? expiry = item.Expiry == SweepTime.Never ? null : new DateTimeOffset(item.Expiry, TimeSpan.Zero);
        try
        {
            return new(key, Deserialize(item.Value), item.Version, expiry);
        }
        catch (ReplicationConfigurationException error)
        {
            throw new ReplicationConfigurationException(
                $"{error.Message} It has the key '{key}'. Read it with the type that wrote it, or replace or remove it.",
                error.InnerException);
        }
    }
}
