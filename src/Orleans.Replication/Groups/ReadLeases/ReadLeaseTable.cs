using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Tables;

namespace Orleans.Replication.Groups.ReadLeases;

/// <summary>
/// The <see cref="ReadLease"/> of each state that is read often (SAFETY 28). It sees each change of a state, whoever
/// makes it. A change that comes too early is dropped, and becomes its own announcement. So a writer needs to know
/// nothing about leases in advance, and needs two commits. While a change waits, a command that changes nothing waits too:
/// without a lease, it would have run after that change.
/// </summary>
internal sealed class ReadLeaseTable()
    : ProviderTable<ReadLeaseTable.Request>(TableName), ICompanionTable, IRestrictedTable, ISpaceUser
{
    public const string TableName = "read-leases";

    /// <summary>An upper limit for what a new lease with one announcement needs in the log, beside its key.</summary>
    private const int AnnouncementBytes = 96;

    /// <summary>The numbers are sent between processes.</summary>
    internal enum RequestKind : byte
    {
        Keep = 1,
        WithdrawOld = 2,
        Withdraw = 3,
        End = 4,
    }

    /// <summary>
    /// Creates the command that stores a lease, or keeps it from ending. It is rejected if the stored one is longer: that
    /// one must end first.
    /// </summary>
    public static Command Keep(byte[] key, TimeSpan length) => ToCommand(key, RequestKind.Keep, length.Ticks);

    /// <summary>Creates the command that removes the announcements of one lease, up to an id.</summary>
    public static Command WithdrawOld(byte[] key, long last) => ToCommand(key, RequestKind.WithdrawOld, last);

    /// <summary>Creates the command that removes an announcement from all its leases.</summary>
    public static Command Withdraw(ChangeTicket own) => ToCommand(own.Keys[0], RequestKind.Withdraw, 0, own.Encode());

    /// <summary>
    /// Creates the command that deletes a lease, unless a reader has kept it since. That is a change too: an answer that
    /// is not empty is an <see cref="ChangeTicket"/>, and the ticket of the next attempt.
    /// </summary>
    public static Command End(byte[] key, long keptAt, ReadOnlyMemory<byte> ticket) =>
        ToCommand(key, RequestKind.End, keptAt, ticket.Span);

    public bool Accompanies(string table) => table == IStatesTable.TableName;

    /// <remarks>A move changes no value, and takes the leases along.</remarks>
    public void Follow(IAccompaniedCommand command)
    {
        if (command.IsOfMove
            || LeasedClasses.In(command.Cache, command, static it => it.Open()) is not { IsEmpty: false } classes)
            return;
        var waited = ChangeTicket.Decode(IndexTicket.Decode(command.Ticket).Other);
        var changed = LeasesOf(command.ChangedKeys, classes, command);
        var named = command.IsLoad ? [] : LeasesOf(NamedBy(command), classes, command);
        List<byte[]> early =
        [
            .. changed.Concat(named.Where(one => one.Lease.ExpectsChange)).Where(one => !one.Lease.Admits(waited))
                .Select(one => one.Key).Distinct(ByteKeyComparer.Instance),
        ];
        if (early.Count > 0)
        {
            var keys = Widen(early, waited, command, classes);
            var announcement = Plan(command.Index, keys, waited, command.Open());
            command.Postpone(announcement.Encode());
            foreach (var key in keys.Where(key => ReadLease.Find(command.Open(), key) is null))
                command.Open().Put(key, new ReadLease(TimeSpan.Zero, command.Index).Encode());
            Change(announcement.Keys, command.Open(), lease => lease.Announce(announcement, isIdle: changed.Count == 0));
        }
        else if (changed.Count > 0)
        {
            Change(changed.ConvertAll(one => one.Key), command.Open(), lease => lease.AfterChange());
        }

        if (waited is not null)
            Withdraw(waited, command.Open());
    }

    public ValueTask<string?> FindForbiddenAsync(RaftGroup group, Command command, CancellationToken cancellationToken) =>
        new(Read(command.Key.Span, command.Payload).Kind == RequestKind.End ? "end a read lease" : null);

    protected override Request Decode(ref FieldReader payload) =>
        new((RequestKind)payload.Byte(), payload.Int64(), ChangeTicket.Decode(payload.Rest()));

    protected override bool Validate(in Request command, FieldReader key) =>
        !key.Span().IsEmpty && !key.Span().IsEmpty && key.Span().Length >= 0 && key.IsEnd && command.Kind switch
        {
            RequestKind.Keep => command.Number >= ReadLease.MinLength.Ticks && command.Number <= ReadLease.MaxLength.Ticks,
            RequestKind.Withdraw => command.Ticket is not null,
            _ => command.Kind is RequestKind.WithdrawOld or RequestKind.End,
        };

    protected override bool RunsOnFullDisk(in Request command) => command.Kind != RequestKind.Keep;

    protected override CommandOutcome Apply(in Request command, in CommandContext context, IStateTransaction state)
    {
        var (key, number) = (context.Key.ToArray(), command.Number);
        switch (command.Kind)
        {
            case RequestKind.Keep:
                var lease = ReadLease.Find(state, key) ?? new(default, 0);
                if (lease.Length.Ticks > number)
                    return CommandOutcome.Rejected();
                state.Put(key, (lease with { Length = new(number), KeptAt = context.Index }).Encode());
                LeasedClasses.In(context.Cache, state, static it => it).Add(key);
                break;
            case RequestKind.WithdrawOld:
                Change([key], state, lease => lease.Withdraw(0, number));
                break;
            case RequestKind.Withdraw:
                Withdraw(command.Ticket!, state);
                break;
            default:
                return AnnounceOrDelete(key, keptAt: number, command.Ticket, context.Index, state);
        }

        return CommandOutcome.Ok();
    }

    /// <summary>Returns the stored leases of some states.</summary>
    private static List<(byte[] Key, ReadLease Lease)> LeasesOf(
        IEnumerable<ReadOnlyMemory<byte>> states, LeasedClasses classes, IAccompaniedCommand command)
    {
        List<(byte[], ReadLease)> found = [];
        foreach (var state in states)
        {
            if (classes.Contains(state.Span) && ReadLease.KeyOf(state.Span) is var key && ReadLease.Find(command.Open(), key) is { } lease)
                found.Add((key, lease));
        }

        return found;
    }

    /// <summary>Returns the states that a command uses, also if it has not changed them.</summary>
    private static List<ReadOnlyMemory<byte>> NamedBy(IAccompaniedCommand command)
    {
        var (table, own, payload) = command.Request;
        try
        {
            var keys = own.IsEmpty && table is IKeysInPayload several ? several.KeysOf(payload) : [own];
            return [.. keys.Where(key => StateKey.IsKey(FieldReader.Key(key.Span)))];
        }
        catch (UnreadableStateException)
        {
            // Its table has rejected the command.
            return [];
        }
    }

    private static CommandOutcome AnnounceOrDelete(
        byte[] key, long keptAt, ChangeTicket? waited, long index, IStateTransaction leases)
    {
        ChangeTicket? next = null;
        if (ReadLease.Find(leases, key) is { } lease && lease.KeptAt == keptAt)
        {
            // A writer's announcement must stay, or a new lease would make that writer start again.
            if (lease.Admits(waited) && lease.Length > TimeSpan.Zero && lease.Open.Any(id => id != waited!.Id))
                leases.Put(key, (lease with { Length = TimeSpan.Zero, KeptAt = index }).Encode());
            else if (lease.Admits(waited))
                leases.Delete(key);
            else
                leases.Put(key, lease.Announce(next = Plan(index, [key], waited, leases)).Encode());
        }

        if (waited is not null)
            Withdraw(waited, leases);
        return CommandOutcome.Ok(next?.Encode());
    }

    /// <summary>
    /// Adds the other states of a command that may get a lease while its writer waits. Otherwise readers alone could make a
    /// large transaction start again until it fails. The ticket and the records must still fit into a command.
    /// </summary>
    private static List<byte[]> Widen(
        List<byte[]> early, ChangeTicket? waited, IAccompaniedCommand command, LeasedClasses classes)
    {
        var room = command.SpareBytes - early.Union(waited?.Keys ?? [], ByteKeyComparer.Instance).Sum(BytesOf);
        var others = command.ChangedKeys.Where(state => classes.Contains(state.Span)).Select(state => ReadLease.KeyOf(state.Span))
            .Except(early.Concat(waited?.Keys ?? []), ByteKeyComparer.Instance);
        return [.. early, .. others.TakeWhile(key => (room -= BytesOf(key)) >= 0)];

        static long BytesOf(byte[] key) => (2L * key.Length) + AnnouncementBytes;
    }

    /// <remarks>
    /// The next attempt of a transaction may change other states. So the leases of the last one are included.
    /// </remarks>
    private static ChangeTicket Plan(long index, List<byte[]> early, ChangeTicket? waited, IStateReader leases)
    {
        List<byte[]> keys = [.. early.Union(waited?.Keys ?? [], ByteKeyComparer.Instance)];
        var retries = waited is null ? 0 : Math.Min(waited.Retries + 1, ChangeTicket.MaxRetries);
        return new(index, keys.Max(key => ReadLease.Find(leases, key)?.Length ?? default), retries, keys);
    }

    private static void Withdraw(ChangeTicket announcement, IStateTransaction leases) =>
        Change(announcement.Keys, leases, lease => lease.Withdraw(announcement.Id, announcement.Id));

    private static void Change(IReadOnlyList<byte[]> keys, IStateTransaction leases, Func<ReadLease, ReadLease> change)
    {
        foreach (var key in keys)
        {
            if (ReadLease.Find(leases, key) is not { } before
                || (change(before) is var after && after.Open.SequenceEqual(before.Open)))
                continue;

            // A lease without a length exists only for its announcements.
            if (after is { Length.Ticks: 0, Open.IsEmpty: true })
                leases.Delete(key);
            else
                leases.Put(key, after.Encode());
        }
    }

    private static Command ToCommand(byte[] key, RequestKind kind, long number, ReadOnlySpan<byte> ticket = default) =>
        new(TableName, key, FieldWriter.Record().Byte((byte)kind).Int64(number).Rest(ticket).ToArray());

    /// <summary>A command: <c>format | kind | number | ticket</c>.</summary>
    internal readonly record struct Request(RequestKind Kind, long Number, ChangeTicket? Ticket);

    /// <summary>
    /// The grain types and state names that have had a lease during this leadership. All other states need no look-up.
    /// </summary>
    private sealed class LeasedClasses
    {
        private const string CacheKey = "classes";

        private readonly Dictionary<byte[], HashSet<byte[]>> _names = new(ByteKeyComparer.Instance);

        public bool IsEmpty => _names.Count == 0;

        /// <summary>Returns the classes in the table's cache. The first call reads one record of each.</summary>
        public static LeasedClasses In<T>(IDictionary<string, object> cache, T source, Func<T, IStateReader> open)
        {
            if (cache.TryGetValue(CacheKey, out var known))
                return (LeasedClasses)known;
            var (classes, leases) = (new LeasedClasses(), open(source));
            foreach (var type in DataRange.FieldsAfter([], leases))
            {
                var names = DataRange.FieldsAfter(FieldWriter.Key().Bytes(type).ToArray(), leases);
                classes._names[type] = new(names, ByteKeyComparer.Instance);
            }

            cache[CacheKey] = classes;
            return classes;
        }

        public void Add(ReadOnlySpan<byte> lease)
        {
            var key = FieldReader.Key(lease);
            var type = key.Span().ToArray();
            _names.TryAdd(type, new(ByteKeyComparer.Instance));
            _names[type].Add(key.Span().ToArray());
        }

        public bool Contains(ReadOnlySpan<byte> state)
        {
            var key = FieldReader.Key(state);
            if (!_names.GetAlternateLookup<ReadOnlySpan<byte>>().TryGetValue(key.Span(), out var names))
                return false;
            key.Skip();
            return names.GetAlternateLookup<ReadOnlySpan<byte>>().Contains(key.Span());
        }
    }
}
