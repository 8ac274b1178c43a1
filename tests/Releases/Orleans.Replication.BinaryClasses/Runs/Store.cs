using System.Buffers;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Serialization.RoundTrips;
using Orleans.Replication.Serialization.States;
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Replication.Serialization.Values;
using Orleans.Serialization;
using Orleans.Serialization.Serializers;
using Orleans.Storage;

namespace Orleans.Replication.BinaryClasses.Runs;

/// <summary>How a record is written and read. A large replicated state reaches its reader in pieces.</summary>
internal enum Way { ReplicatedState, InPieces, GrainStorage }

/// <summary>Writes and reads the records of one type, as this checkout does. No other file uses the product.</summary>
internal abstract class Store
{
    public abstract Type Type { get; }

    public abstract ValueTask<ReadOnlyMemory<byte>> WriteAsync(object value, Way way);

    public abstract ValueTask<object?> ReadAsync(ReadOnlyMemory<byte> record, Way way);
}

internal sealed class Store<T>(IServiceProvider services) : Store
{
    /// <summary>Small and odd, so that pieces end within all kinds of fields.</summary>
    private const int PieceBytes = 61;

    private readonly StateSerializer<T> _states = ActivatorUtilities.CreateInstance<StateSerializer<T>>(services);

    private readonly ProviderValues _storage = new(
        new OrleansGrainStorageSerializer(services.GetRequiredService<Serializer>()),
        new RenamedTypes(services) { IsOffline = true }, usesStreams: true);

    private readonly RoundTripCheck _roundTrips = new(new BinaryFormat(services.GetRequiredService<CodecProvider>()));

    public override Type Type => typeof(T);

    public override async ValueTask<ReadOnlyMemory<byte>> WriteAsync(object value, Way way)
    {
        if (way == Way.ReplicatedState)
            RequireRoundTrip((T)value);
        if (way == Way.GrainStorage)
            return await _storage.WriteAsync((T)value, "The state", header: default, state: default, CancellationToken.None);
        using var record = new FieldWriter();
        _states.Serialize((T)value, record, key: default);
        return record.WrittenMemory.ToArray();
    }

    public override async ValueTask<object?> ReadAsync(ReadOnlyMemory<byte> record, Way way) => way switch
    {
        Way.GrainStorage => await _storage.ReadAsync<T>(record),
        Way.InPieces => _states.Deserialize(Split(record)),
        _ => _states.Deserialize(new(record)),
    };

    /// <summary>These classes keep all their values. So the comparison must find nothing, with a proof and without one.</summary>
    private void RequireRoundTrip(T value)
    {
        var serializer = services.GetRequiredService<Serializer>();
        var bytes = serializer.SerializeToArray(value);
        var isProven = _roundTrips.IsProven(value, bytes.Length);
        if (_roundTrips.Compare(value, serializer.Deserialize<T>(bytes)) is { } difference)
            throw new InvalidOperationException($"{(isProven ? "A proven value differs" : "A write would be refused")}. {difference}");
    }

    private static ReadOnlySequence<byte> Split(ReadOnlyMemory<byte> record)
    {
        var first = new Piece(record[..1], previous: null);
        var last = first;
        foreach (var bytes in record[1..].ToArray().Chunk(PieceBytes))
            last = new(bytes, last);
        return new(first, 0, last, last.Memory.Length);
    }

    private sealed class Piece : ReadOnlySequenceSegment<byte>
    {
        public Piece(ReadOnlyMemory<byte> bytes, Piece? previous)
        {
            Memory = bytes;
            if (previous is null)
                return;
            RunningIndex = previous.RunningIndex + previous.Memory.Length;
            previous.Next = this;
        }
    }
}
