using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Reminders;

/// <summary>
/// The reminders of all services, one record for each reminder. Keys sort by the hash of the grain. So a silo that owns a range of the hash ring reads only this range, and all reminders of a grain
/// are next to each other.
/// </summary>
internal sealed class ReminderStateTable()
    : ProviderTable<ReminderRecord>(TableName), IRemoteTable, IPipelinedTable, ISpaceUser
{
    /// <summary>The table's name.</summary>
    public const string TableName = "reminders";

    /// <summary>Gives every group this table.</summary>
    public static void Register(IServiceCollection services) =>
        GroupTables.Register(services, (_, _) => new ReminderStateTable());

    /// <summary>The prefix of all keys of a service.</summary>
    public static byte[] Service(string service) => FieldWriter.Key().Text(service).ToKey();

    /// <summary>The lowest possible key of a grain whose hash is equal to or greater than <paramref name="hash"/>.</summary>
    public static byte[] FromHash(string service, uint hash) => FieldWriter.Key().Text(service).UInt32(hash).ToKey();

    /// <summary>The prefix of the keys of a grain's reminders.</summary>
    public static byte[] OfGrain(string service, GrainId grain) => FieldWriter.Key().Text(service).UInt32(grain.GetUniformHashCode()).Grain(grain).ToKey();

    /// <summary>The key of a reminder.</summary>
    /// <exception cref="ArgumentException">The names are too long.</exception>
    public static byte[] Key(string service, GrainId grain, string name) => FieldWriter.Key().Text(service).UInt32(grain.GetUniformHashCode()).Grain(grain).Text(name).ToKey();

    /// <summary>Decodes the grain and the name from the key of a reminder.</summary>
    public static (GrainId Grain, string Name) ReadKey(ReadOnlySpan<byte> key)
    {
        var reader = FieldReader.Key(key);
        reader.Skip();
        reader.UInt32();
        return (reader.Grain(), reader.Text());
    }

    /// <inheritdoc/>
    protected override ReminderRecord Decode(ref FieldReader payload) => ReminderRecord.Decode(ref payload);

    /// <inheritdoc/>
    protected override bool Validate(in ReminderRecord command, FieldReader key)
    {
        key.Skip();
        if (command.Kind == ReminderRecordKind.RemoveAll)
            return key.IsEnd;
        key.UInt32();
        if (key.Span().IsEmpty || key.Span().IsEmpty)
            return false;
        key.Skip();
        return key.IsEnd;
    }

    /// <inheritdoc/>
    protected override CommandOutcome Apply(in ReminderRecord command, in CommandContext context, IStateTransaction state)
    {
        switch (command.Kind)
        {
            case ReminderRecordKind.Reminder:
                // The payload of the command has the same format as the record.
                state.Put(context.Key, context.Payload.Span);
                break;
            case ReminderRecordKind.Remove:
                state.Delete(context.Key);
                break;
            default:
                // The scan must be complete before records are deleted.
                foreach (var (key, _) in state.Scan(context.Key.ToArray()).ToList())
                    state.Delete(key.Span);
                break;
        }

        return CommandOutcome.Ok();
    }

    /// <inheritdoc/>
    protected override bool RunsOnFullDisk(in ReminderRecord command) => command.Kind != ReminderRecordKind.Reminder;
}

/// <summary>The record of a reminder, and the command that writes it: <c>format | kind | start | period</c>. A command that removes reminders has only the format and the kind.</summary>
internal readonly record struct ReminderRecord(ReminderRecordKind Kind, DateTime StartAt, TimeSpan Period)
{
    /// <summary>Removes one reminder.</summary>
    public static readonly ReadOnlyMemory<byte> Remove = new[] { FieldWriter.Format, (byte)ReminderRecordKind.Remove };

    /// <summary>Removes all reminders of a service.</summary>
    public static readonly ReadOnlyMemory<byte> RemoveAll = new[] { FieldWriter.Format, (byte)ReminderRecordKind.RemoveAll };

    /// <summary>Encodes a reminder.</summary>
    public static byte[] Encode(DateTime startAt, TimeSpan period) => FieldWriter.Record().Byte((byte)ReminderRecordKind.Reminder).Time(startAt).Int64(period.Ticks).ToArray();

    /// <summary>Decodes a record.</summary>
    /// <exception cref="UnreadableStateException">The record has another format.</exception>
    public static ReminderRecord Decode(ReadOnlyMemory<byte> record)
    {
        var reader = FieldReader.Record(record);
        return Decode(ref reader);
    }

    /// <inheritdoc cref="Decode(ReadOnlyMemory{byte})"/>
    public static ReminderRecord Decode(ref FieldReader reader) => (ReminderRecordKind)reader.Byte() switch
    {
        ReminderRecordKind.Reminder => new(ReminderRecordKind.Reminder, reader.Time(), new(reader.Int64())),
        var kind and (ReminderRecordKind.Remove or ReminderRecordKind.RemoveAll) => new(kind, default, default),
        var kind => throw new UnreadableStateException($"The record of a reminder has the unknown kind {kind}."),
    };
}

/// <summary>The kind of a <see cref="ReminderRecord"/>. The numbers are stored on disk: do not change or reuse them.</summary>
internal enum ReminderRecordKind : byte
{
    /// <summary>A reminder.</summary>
    Reminder = 1,

    /// <summary>A command that removes one reminder.</summary>
    Remove = 2,

    /// <summary>A command that removes all reminders of a service.</summary>
    RemoveAll = 3,
}
