using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Tables;
using Orleans.Serialization;

namespace Orleans.Replication.Providers.States.Collections;

/// <summary>Serializes the values of one collection like states, with the errors that callers expect.</summary>
/// <param name="services">Contains the serializers.</param>
/// <param name="header">The key of the collection's header, for errors.</param>
internal sealed class ItemSerializer<T>(IServiceProvider services, byte[] header)
{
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
            return States.DeserializeBody(body);
        }
        catch (Exception error) when (error is UnreadableStateException or ArgumentException or CodecNotFoundException)
        {
            throw new ReplicationConfigurationException(
                $"An item of {StateKey.Describe(header)} cannot be read, and was not changed. {error.Message}", error.InnerException);
        }
    }

    public DictionaryItem<TKey, T> Deserialize<TKey>(in StoredItem item) => new(
        KeyCodec.Decode<TKey>(item.Key),
        Deserialize(item.Value),
        item.Version,
        item.Expiry == SweepTime.Never ? null : new DateTimeOffset(item.Expiry, TimeSpan.Zero));
}
