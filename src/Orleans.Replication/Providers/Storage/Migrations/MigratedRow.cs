using System.IO.Hashing;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage.Migrations;

/// <summary>
/// What the cluster knows of a row of the old store. A row with such a record is never copied again unless it changes there. It is
/// stored as a state of the provider, with the old key as grain key. So backups and moves to other shards include it.
/// </summary>
/// <remarks>The state is <c>hash | flags | expected version | owner's grain, state name | payload</c>.</remarks>
/// <param name="Key">The key in the old store.</param>
/// <param name="Hash">The hash of the row's payload when it was copied; 0 if it was cleared.</param>
internal sealed record MigratedRow(byte[] Key, ulong Hash)
{
    public static readonly GrainType Type = GrainType.Create("sys.moved-row");

    /// <summary>The start of the state name under which the payload of a row is kept after a conflict.</summary>
    public const string Conflict = "conflict-";

    /// <summary>The hash of a row whose hand-over has met a write. It fits neither store, so a comparison reports a conflict.</summary>
    public const ulong Overtaken = ulong.MaxValue;

    private const byte HasOwner = 1;
    private const byte HasPayload = 2;
    private const byte Shared = 4;
    private const byte Pending = 8;

    /// <summary>The version of this record; 0 if it is not stored.</summary>
    public long Version { get; init; }

    /// <summary>The state that has received the row; null while the row waits for a grain.</summary>
    public StateId? Owner { get; init; }

    /// <summary>True if the owner has only read the row first. Another grain may have the same old key, so the payload stays.</summary>
    public bool IsShared { get; init; }

    /// <summary>The row's payload, while it is needed.</summary>
    public byte[]? Payload { get; init; }

    /// <summary>Not null until the owner's record is written: the version that this write expects.</summary>
    public long? Expected { get; init; }

    public bool IsWaiting => Owner is null && Payload is not null;

    public static ulong HashOf(byte[]? payload) => payload is null ? 0 : HashOf(payload.AsSpan());

    /// <summary>The hash of the payload in the record of a state.</summary>
    public static ulong HashOf(StateRecord? record) =>
        record is { } found && GrainRecord.Decode(found.Value) is { Kind: GrainRecordKind.State, State: var state } ? HashOf(state.Span) : 0;

    /// <returns>Null if the record does not exist. A record that an operator has cleared stands for a cleared row.</returns>
    public static MigratedRow? Decode(byte[] key, StateRecord? record)
    {
        if (record is not { } found || GrainRecord.Decode(found.Value) is not { Kind: GrainRecordKind.State, State: var state })
            return record is null ? null : new(key, 0) { Version = record.Value.Version };
        var reader = FieldReader.Body(state);
        var (hash, flags, expected) = ((ulong)reader.Int64(), reader.Byte(), reader.Int64());
        return new(key, hash)
        {
            Version = found.Version,
            IsShared = (flags & Shared) != 0,
            Expected = (flags & Pending) != 0 ? expected : null,
            Owner = (flags & HasOwner) != 0 ? new StateId(reader.Grain(), reader.Text()) : null,
            Payload = (flags & HasPayload) != 0 ? reader.Rest().ToArray() : null,
        };
    }

    /// <summary>Returns the payload, also from the owner's record; null if that has changed.</summary>
    public byte[]? PayloadWith(StateRecord? owner) =>
        Payload ?? (Hash != 0 && HashOf(owner) == Hash ? GrainRecord.Decode(owner!.Value.Value).State.ToArray() : null);

    public byte[] Encode()
    {
        var flags = (Owner is null ? 0 : HasOwner) | (Payload is null ? 0 : HasPayload) | (IsShared ? Shared : 0) | (Expected is null ? 0 : Pending);
        var writer = FieldWriter.Key().Rest(GrainRecord.StateHeader).Int64((long)Hash).Byte((byte)flags).Int64(Expected ?? 0);
        if (Owner is { } owner)
            writer.Grain(owner.Grain).Text(owner.Name);
        return writer.Rest(Payload).ToArray();
    }

    private static ulong HashOf(ReadOnlySpan<byte> payload) => Math.Max(1, XxHash3.HashToUInt64(payload));
}
