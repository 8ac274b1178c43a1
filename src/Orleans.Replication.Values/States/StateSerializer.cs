using System.Buffers;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Internals;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Kept;
using Orleans.Replication.Serialization.RoundTrips;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Replication.Tables;
using Orleans.Serialization;
using Orleans.Serialization.Codecs;
using Orleans.Serialization.Serializers;
using Orleans.Serialization.Session;

namespace Orleans.Replication.Serialization.States;

/// <summary>Serializes states to records, and deserializes them.</summary>
internal sealed class StateSerializer<TState>(
    Serializer<TState> serializer, IActivatorProvider activators, SerializerSessionPool sessions, KnownShapeNames? notes = null,
    WriteChecks? checks = null, IKeptRules? rules = null)
{
    private readonly Func<TState> _create = InitialState.FactoryOf<TState>(activators);

    private readonly RecordedTypes _members = new(sessions, notes);

    /// <summary>Null for a type whose objects cannot be shared, or cost less than a lookup.</summary>
    private readonly DecodedStates<TState>? _decoded = Immutability.Of(typeof(TState)) && !typeof(TState).IsValueType ? new() : null;

    private IFieldCodec<TState> Codec => field ??= sessions.CodecProvider.GetCodec<TState>();

    public StateKeeper<TState> Keeper =>
        field ?? Interlocked.CompareExchange(ref field, new(this, new(_members, sessions), rules), null) ?? field;

    /// <summary>Creates the initial value of a state that does not exist yet. Returns a new object each time, so that callers do not share it.</summary>
    public TState CreateInitial() => _create();

    /// <summary>Appends the record of a state to <paramref name="destination"/>.</summary>
    /// <param name="state">The state.</param>
    /// <param name="destination">Receives the record.</param>
    /// <param name="key">The key of the state (<see cref="StateKey"/>), for errors and notes.</param>
    /// <exception cref="ArgumentException">The objects of the state are nested too deeply, or would not come back.</exception>
    public void Serialize(TState state, FieldWriter destination, ReadOnlySpan<byte> key)
    {
        var start = destination.WrittenMemory.Length;
        SerializeUnchecked(state, destination, key);
        RequireRoundTrip(state, destination.WrittenMemory[start..], key);
    }

    /// <summary>Checks that a new record gives its state back. For example, two keys of a dictionary may have become equal in it.</summary>
    /// <exception cref="ArgumentException">The record must not be stored.</exception>
    public void RequireRoundTrip(TState state, ReadOnlyMemory<byte> record, ReadOnlySpan<byte> key, ReferenceTables? tables = null)
    {
        var body = record[1..];
        if (checks?.Binary.IsProven(state, body.Length) != true)
        {
            var copy = DecodeOwn(body.Span, key, tables);
            if (checks?.CompareBinary(state, copy) is { } difference)
                throw RefusedWrite.Changed(SubjectOf(key), difference);
        }
    }

    /// <summary>Like <see cref="Serialize"/>, for a record that may not be stored. If it is, call <see cref="RequireRoundTrip"/>.</summary>
    public void SerializeUnchecked(TState state, FieldWriter destination, ReadOnlySpan<byte> key, ReferenceTables? tables = null)
    {
        using var loan = tables?.Lend();
        destination.Byte(FieldWriter.Format);
        var (_, length, namesTypes) = Nesting.Serialize(serializer, state, destination, "The value of", key, loan?.Session);
        destination.Rest(_members.SuffixOf(typeof(TState), destination.WrittenMemory.Span[^length..], namesTypes, key));
    }

    /// <summary>Deserializes a record.</summary>
    /// <exception cref="UnreadableStateException">The record cannot be read as a <typeparamref name="TState"/>.</exception>
    public TState Deserialize(in ReadOnlySequence<byte> record, ReadOnlySpan<byte> key = default) =>
        DeserializeBody(StateFormat.Body(record), key);

    /// <summary>Like <see cref="Deserialize"/>, but all readers of a version of an immutable state get the same object.</summary>
    /// <param name="key">The key of the state (<see cref="StateKey"/>).</param>
    /// <param name="version">The version of the record.</param>
    /// <param name="record">The record. Its memory must never change.</param>
    public TState Read(ReadOnlySpan<byte> key, long version, in ReadOnlySequence<byte> record) =>
        _decoded is null ? Deserialize(record, key) : _decoded.Get(key, version, StateFormat.Body(record), this);

    /// <summary>Deserializes a record without its format byte.</summary>
    /// <exception cref="UnreadableStateException">The record cannot be read as a <typeparamref name="TState"/>.</exception>
    public TState DeserializeBody(in ReadOnlySequence<byte> body, ReadOnlySpan<byte> key)
    {
        var isRead = false;
        try
        {
            var state = BinaryDecoder.Decode(sessions, Codec, body);
            isRead = true;
            if (!_members.Check(typeof(TState), body, key))
                Keeper.Notice(body);
            return state!;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            var reason = (isRead ? null : _members.Explain(typeof(TState), body, key, error)) ?? error.Message;
            throw new UnreadableStateException($"A replicated state cannot be read as {typeof(TState)}: {reason}", error);
        }
    }

    private static string SubjectOf(ReadOnlySpan<byte> key) => key.IsEmpty ? "The value" : $"The value of {StateKey.Describe(key)}";

    private TState? DecodeOwn(ReadOnlySpan<byte> body, ReadOnlySpan<byte> key, ReferenceTables? tables)
    {
        using var loan = tables?.Lend();
        try
        {
            using var pooled = loan is null ? sessions.GetSession() : null;
            return BinaryDecoder.DecodeOwn(pooled ?? loan!.Session, Codec, body);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            throw RefusedWrite.Unreadable(SubjectOf(key), error);
        }
    }
}

/// <summary>The record of a state: <c>format | state, serialized by Orleans | types of its members</c>.</summary>
internal static class StateFormat
{
    /// <summary>Returns the serialized state in a record.</summary>
    /// <exception cref="UnreadableStateException">The record has another format.</exception>
    public static ReadOnlySequence<byte> Body(in ReadOnlySequence<byte> record)
    {
        var format = record.IsEmpty ? 0 : record.FirstSpan[0];
        return format == FieldWriter.Format
            ? record.Slice(1)
            : throw new UnreadableStateException($"A replicated state has format {format}, but this silo reads format {FieldWriter.Format}. Use the version that wrote the state.");
    }
}
