using Google.Protobuf;
using Orleans.Replication.Groups.Messages;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;

namespace Orleans.Replication.Groups.Access;

/// <summary>The format of changes in messages.</summary>
internal static class ChangeFormat
{
    /// <summary>Encodes a change. The bytes are shared, not copied.</summary>
    public static Change Encode(in RecordedChange change, bool hasKey, bool more) => new()
    {
        Version = change.Version,
        Kind = (int)change.Kind,
        TimestampTicks = change.Timestamp.UtcTicks,
        State = UnsafeByteOperations.UnsafeWrap(change.State.Whole()),
        Origin = UnsafeByteOperations.UnsafeWrap(change.Origin),
        Key = hasKey ? UnsafeByteOperations.UnsafeWrap(change.Key) : ByteString.Empty,
        More = more,
    };

    /// <summary>Decodes a change.</summary>
    /// <exception cref="InvalidDataException">The change is malformed, or was written by a later version.</exception>
    public static RecordedChange Decode(Change change)
    {
        var kind = (StateChangeKind)change.Kind;
        if (!Enum.IsDefined(kind) || change.Version < 0 || change.TimestampTicks < 0 || change.TimestampTicks > DateTimeOffset.MaxValue.Ticks)
            throw new InvalidDataException($"This version does not know a change of kind {change.Kind} with version {change.Version}.");
        return new RecordedChange(change.Version, kind, 0, new DateTimeOffset(change.TimestampTicks, TimeSpan.Zero), new(change.State.Memory), change.Origin.Memory) { Key = change.Key.Memory };
    }
}
