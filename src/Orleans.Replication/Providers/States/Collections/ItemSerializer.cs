using System.Buffers;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.States;
using Orleans.Replication.Tables;
using Orleans.Serialization;
using Orleans.Serialization.WireProtocol;

namespace Orleans.Replication.Providers.States.Collections;

/// <summary>Serializes the values of one collection like states, with the errors that callers expect.</summary>
/// <param name="services">Contains the serializers.</param>
/// <param name="header">The key of the collection's header, for errors and notes.</param>
internal sealed class ItemSerializer<T>(IServiceProvider services, byte[] header)
{
    private const string Fraction = "a fraction";

    private static readonly string? Number = KindOfNumber(Nullable.GetUnderlyingType(typeof(T)) ?? typeof(T));

    private StateSerializer<T> States => field ??= services.GetRequiredService<StateSerializer<T>>();

    /// <summary>Writes a number with its type. Without that, Orleans would read its bits as any other kind of number.</summary>
    private StateSerializer<object?> Typed => field ??= services.GetRequiredService<StateSerializer<object?>>();

    /// <summary>Null for numbers, which have no members.</summary>
    public StateKeeper<T>? Keeper => Number is null ? States.Keeper : null;

    /// <summary>True if a write must look at the stored item, because that may have members which this build lacks.</summary>
    public bool MustLook => Keeper?.MustLook(header, DictionaryKind.Provider) == true;

    /// <exception cref="ArgumentException">The value is nested too deeply, or cannot be read again.</exception>
    /// <exception cref="ReplicationConfigurationException">Orleans cannot serialize the value.</exception>
    public byte[] Serialize(T value)
    {
        try
        {
            var record = new FieldWriter();
            if (Number is null)
                States.Serialize(value, record, header);
            else
                Typed.Serialize(value, record, header);
            return record.ToArray();
        }
        catch (Exception error) when (MissingSerializer.IsCauseOf(error))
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
            return Number is not null && KindOfStored(body) is { } stored && stored != Number
                ? throw new UnreadableStateException($"It is {stored}, and cannot be read as {typeof(T)}.")
                : States.DeserializeBody(body, header);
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

    private static string? KindOfNumber(Type type) => type.IsEnum ? null : Type.GetTypeCode(type) switch
    {
        TypeCode.SByte or TypeCode.Int16 or TypeCode.Int32 or TypeCode.Int64 => "an integer with a sign",
        TypeCode.Byte or TypeCode.UInt16 or TypeCode.UInt32 or TypeCode.UInt64 => "an integer without a sign",
        TypeCode.Single or TypeCode.Double or TypeCode.Decimal => Fraction,
        _ => null,
    };

    /// <summary>An enum is stored without its type. It is only known not to be a fraction.</summary>
    private string? KindOfStored(in ReadOnlySequence<byte> body) => body.FirstSpan is not [var first, ..] ? null : new Tag(first) switch
    {
        { SchemaType: SchemaType.WellKnown } =>
            Typed.DeserializeBody(body, header) is { } value ? KindOfNumber(value.GetType()) : null,
        { WireType: WireType.VarInt } when Number == Fraction => "an integer",
        _ => null,
    };
}
