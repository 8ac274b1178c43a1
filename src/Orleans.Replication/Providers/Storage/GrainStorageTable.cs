using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Serialization.Values;
using Orleans.Replication.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage;

/// <summary>
/// The states of ordinary grains, one record for each state. One table serves all storage providers of a group, because all replicas must have the same tables, even while the configurations of the
/// silos are different.
/// </summary>
internal sealed class GrainStorageTable()
    : ProviderTable<GrainRecord>(TableName), IRemoteTable, IBorrowingTable, IPipelinedTable, ISpaceUser
{
    /// <summary>The table's name.</summary>
    public const string TableName = "grain-storage";

    /// <summary>Gives every group this table.</summary>
    public static void Register(IServiceCollection services) => GroupTables.Register(services, (_, _) => new GrainStorageTable());

    /// <summary>The key of a state.</summary>
    /// <exception cref="ArgumentException">The names are too long.</exception>
    public static byte[] Key(string provider, GrainId grain, string stateName) => FieldWriter.Key().Text(provider).Grain(grain).Text(stateName).ToKey();

    /// <inheritdoc/>
    protected override GrainRecord Decode(ref FieldReader payload) => GrainRecord.Decode(ref payload);

    /// <inheritdoc/>
    protected override bool Validate(in GrainRecord command, FieldReader key)
    {
        key.Skip();
        key.SkipGrain();
        key.Skip();
        return key.IsEnd && Enum.IsDefined(command.Kind) && (command.Kind == GrainRecordKind.State || command.State.IsEmpty);
    }

    /// <inheritdoc/>
    protected override CommandOutcome Apply(in GrainRecord command, in CommandContext context, IStateTransaction state)
    {
        // The payload of the command has the same format as the record.
        if (command.Kind == GrainRecordKind.Deletion)
            state.Delete(context.Key);
        else
            state.Put(context.Key, context.Payload.Span);
        return CommandOutcome.Ok();
    }

    /// <inheritdoc/>
    protected override bool RunsOnFullDisk(in GrainRecord command) => command.Kind != GrainRecordKind.State;
}

/// <summary>The record of a grain's state, and the command that writes it: <c>format | kind | state</c>.</summary>
/// <param name="Kind">The kind of record or command.</param>
/// <param name="State">The state, serialized by the provider's serializer.</param>
internal readonly record struct GrainRecord(GrainRecordKind Kind, ReadOnlyMemory<byte> State)
{
    /// <summary>The number of bytes before the state: the format and the kind.</summary>
    public const int HeaderBytes = 2;

    /// <summary>A command that deletes the record.</summary>
    public static readonly ReadOnlyMemory<byte> Deletion = new[] { FieldWriter.Format, (byte)GrainRecordKind.Deletion };

    /// <summary>A command that clears the state, but keeps the record and its version. So an activation with an old etag cannot overwrite it.</summary>
    public static readonly ReadOnlyMemory<byte> Tombstone = new[] { FieldWriter.Format, (byte)GrainRecordKind.Tombstone };

    private static readonly ReadOnlyMemory<byte> Header = StateHeader.ToArray();

    /// <summary>The format and the kind of a record with a state.</summary>
    public static ReadOnlySpan<byte> StateHeader => [FieldWriter.Format, (byte)GrainRecordKind.State];

    /// <summary>Encodes a state.</summary>
    public static ReadOnlyMemory<byte> Encode(ReadOnlySpan<byte> state) => (byte[])[.. StateHeader, .. state];

    /// <summary>Serializes and encodes a state. See <see cref="ProviderValues.WriteAsync"/>.</summary>
    public static ValueTask<ReadOnlyMemory<byte>> EncodeAsync<T>(
        ProviderValues values, T value, (GrainId Grain, string Name) state, CancellationToken cancellationToken) =>
        values.WriteAsync(value, "The state", Header, state, cancellationToken);

    /// <summary>Decodes a record or a command.</summary>
    /// <exception cref="UnreadableStateException">It has another format.</exception>
    public static GrainRecord Decode(ReadOnlyMemory<byte> record)
    {
        var reader = FieldReader.Record(record);
        return Decode(ref reader);
    }

    /// <inheritdoc cref="Decode(ReadOnlyMemory{byte})"/>
    public static GrainRecord Decode(ref FieldReader reader) => new((GrainRecordKind)reader.Byte(), reader.Rest());
}

/// <summary>The kind of a <see cref="GrainRecord"/>. The numbers are stored on disk: do not change or reuse them.</summary>
internal enum GrainRecordKind : byte
{
    /// <summary>A state.</summary>
    State = 1,

    /// <summary>A state that was cleared.</summary>
    Tombstone = 2,

    /// <summary>A command that deletes the record.</summary>
    Deletion = 3,
}
