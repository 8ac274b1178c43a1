using System.Collections.Immutable;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Groups.ReadLeases;

/// <summary>
/// The record that lets readers reuse a state, with the rules of SAFETY 28. A read that finds it without an announcement
/// may be reused for the <see cref="Length"/>. So a change must be announced, and must then wait for that time.
/// </summary>
/// <remarks>The record is <c>format | length | kept at | announced since | retries | open announcements</c>.</remarks>
/// <param name="Length">
/// It only grows, until the lease has ended. Zero allows no copy: such a record only keeps the announcements of writers.
/// </param>
/// <param name="KeptAt">The version at which a reader has last asked for the lease.</param>
internal sealed record ReadLease(TimeSpan Length, long KeptAt)
{
    public static readonly TimeSpan MinLength = TimeSpan.FromMilliseconds(10);
    public static readonly TimeSpan MaxLength = TimeSpan.FromSeconds(2);

    /// <summary>The assumption: the clock of a writer runs at most this much faster than that of a reader.</summary>
    private const double MaxClockDrift = 0.2;

    /// <summary>Beyond this number, the oldest announcement is forgotten. The newer ones stand for it.</summary>
    private const int MaxOpen = 1024;

    /// <summary>The time that a writer gets for its two commits, at its first attempt.</summary>
    private static readonly TimeSpan FirstPatience = TimeSpan.FromSeconds(2);

    /// <summary>
    /// The ids of the announcements whose changes are still to come, the oldest first. An id is listed twice if its command is
    /// idle: it would not change the present state, and waits only to keep its place behind the others.
    /// </summary>
    public ImmutableArray<long> Open { get; private init; } = [];

    /// <summary>
    /// True if a waiting command may change the state. Idle ones do not count, or a steady flow of them would never end.
    /// </summary>
    public bool ExpectsChange => Open.Length != 2 * Open.Distinct().Count();

    /// <summary>How long a read may be reused, from its start, on the reader's clock.</summary>
    public TimeSpan ReusableFor => Open.IsEmpty ? Length / (1 + MaxClockDrift) : TimeSpan.Zero;

    /// <summary>After this time, an announcement counts as abandoned. Each retry of a slow writer doubles it.</summary>
    public TimeSpan Patience => Length + (FirstPatience * (1 << Retries));

    /// <summary>The version since which some announcement was open all the time; 0 while none is.</summary>
    private long AnnouncedSince { get; init; }

    /// <summary>The most <see cref="ChangeTicket.Retries"/> since then.</summary>
    private int Retries { get; init; }

    /// <summary>
    /// Returns the key of a state's lease. It has the name before the grain's key, so that a class is a prefix.
    /// </summary>
    public static byte[] KeyOf(ReadOnlySpan<byte> state)
    {
        var reader = FieldReader.Key(state);
        var writer = FieldWriter.Key().Bytes(reader.Span());
        var second = reader.Span();
        return writer.Bytes(reader.Span()).Bytes(second).ToArray();
    }

    /// <summary>The inverse of <see cref="KeyOf"/>, which only swaps two fields.</summary>
    public static byte[] StateOf(ReadOnlySpan<byte> lease) => KeyOf(lease);

    /// <summary>Returns null if the state has no lease.</summary>
    public static ReadLease? Find(IStateReader leases, ReadOnlySpan<byte> key) =>
        leases.TryGet(key, out var record) ? Decode(record.Value) : null;

    /// <exception cref="Replication.Tables.UnreadableStateException">The record is malformed.</exception>
    public static ReadLease Decode(ReadOnlyMemory<byte> record)
    {
        var reader = FieldReader.Record(record);
        var (length, keptAt, since, retries) = (reader.Int64(), reader.Int64(), reader.Int64(), reader.Byte());
        var open = ImmutableArray.CreateBuilder<long>();
        while (!reader.IsEnd)
            open.Add(reader.Int64());
        return new(new(length), keptAt) { AnnouncedSince = since, Retries = retries, Open = open.ToImmutable() };
    }

    public byte[] Encode()
    {
        var writer = FieldWriter.Record().Int64(Length.Ticks).Int64(KeptAt).Int64(AnnouncedSince).Byte((byte)Retries);
        foreach (var id in Open)
            writer.Int64(id);
        return writer.ToArray();
    }

    /// <summary>True if all copies have ended, once a writer has waited as its announcement says.</summary>
    public bool Admits(ChangeTicket? waited) =>
        waited is not null && !Open.IsEmpty && AnnouncedSince <= waited.Id && Length <= waited.Wait;

    /// <param name="isIdle">See <see cref="Open"/>.</param>
    public ReadLease Announce(ChangeTicket announcement, bool isIdle = false) => this with
    {
        Open = [.. WithRoom(), .. Enumerable.Repeat(announcement.Id, isIdle ? 2 : 1)],
        AnnouncedSince = Open.IsEmpty ? announcement.Id : AnnouncedSince,
        Retries = Math.Max(Retries, announcement.Retries),
    };

    /// <summary>
    /// Removes the announcements with these ids. That is always safe: their writers then announce again.
    /// </summary>
    public ReadLease Withdraw(long first, long last) => Open.RemoveAll(id => id >= first && id <= last) is [_, ..] left
        ? this with { Open = left }
        : new(Length, KeptAt);

    /// <summary>Call it when the state has changed. The idle commands have not seen that, so they may now change it too.</summary>
    public ReadLease AfterChange() => this with { Open = [.. Open.Distinct()] };

    /// <summary>Forgets an idle announcement first, because it cannot stand for one that <see cref="ExpectsChange"/>.</summary>
    private ImmutableArray<long> WithRoom()
    {
        if (Open.Length < MaxOpen)
            return Open;
        var idle = Open.Where((id, place) => place > 0 && id == Open[place - 1]);
        var forgotten = idle.FirstOrDefault(Open[0]);
        return Open.RemoveAll(id => id == forgotten);
    }
}

/// <summary>
/// The leader's answer to a change that must wait. The writer sends it back as the ticket of its next attempt.
/// </summary>
/// <remarks>The format is <c>format | id | wait | retries | keys</c>.</remarks>
/// <param name="Id">The version of the command that has announced the change.</param>
/// <param name="Wait">The longest of the leases.</param>
/// <param name="Retries">The number of earlier announcements of the same change.</param>
/// <param name="Keys">The keys of the leases.</param>
internal sealed record ChangeTicket(long Id, TimeSpan Wait, int Retries, IReadOnlyList<byte[]> Keys)
{
    public const int MaxRetries = 5;

    /// <summary>Returns null for an empty ticket.</summary>
    /// <exception cref="Replication.Tables.UnreadableStateException">The ticket is malformed.</exception>
    public static ChangeTicket? Decode(ReadOnlyMemory<byte> ticket)
    {
        if (ticket.IsEmpty)
            return null;
        var reader = FieldReader.Record(ticket);
        var (id, wait, retries) = (reader.Int64(), reader.Int64(), reader.Byte());
        List<byte[]> keys = [];
        while (!reader.IsEnd)
            keys.Add(reader.Span().ToArray());
        return new(id, new(wait), retries, keys);
    }

    public byte[] Encode()
    {
        var writer = FieldWriter.Record().Int64(Id).Int64(Wait.Ticks).Byte((byte)Retries);
        foreach (var key in Keys)
            writer.Bytes(key);
        return writer.ToArray();
    }
}

/// <summary>A state and its lease, from one state of a replica.</summary>
/// <param name="Record">The state; version 0 if it does not exist.</param>
/// <param name="Lease">The record of its <see cref="ReadLease"/>; empty if it has none.</param>
internal readonly record struct LeasedRecord(StateRecord Record, ReadOnlyMemory<byte> Lease)
{
    /// <summary>
    /// Reads a replica. One entry changes the state and ends its announcement, so two single reads could find the old
    /// state without an announcement.
    /// </summary>
    /// <inheritdoc cref="IGroupClient.ReadLeasedAsync" path="/param"/>
    public static LeasedRecord Read(RaftGroup group, byte[] state, in StateRecord known)
    {
        // A gate may open or close during the read.
        var fences = FenceTable.Of(group);
        fences?.RequireHere(IStatesTable.TableName, state);
        using var pin = group.Pin();
        fences?.RequireHere(IStatesTable.TableName, state);
        pin.Table(IStatesTable.TableName).TryGet(state, out var record);
        pin.Table(ReadLeaseTable.TableName).TryGet(ReadLease.KeyOf(state), out var lease);
        return new(record.Version == known.Version ? known : record, lease.Value);
    }
}
