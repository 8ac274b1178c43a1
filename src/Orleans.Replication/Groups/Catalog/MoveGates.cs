using System.Collections.Immutable;
using Google.Protobuf;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Groups.Catalog;

/// <summary>
/// The part of the <see cref="FenceTable"/> that a move controls (SAFETY 23). A <see cref="Gate"/> tells whether the group
/// serves the data of a provider. Its step only rises, so a late command of a former coordinator has no effect. A
/// <see cref="Ticket"/> allows one worker to load records behind a closed gate. Each change of the gate ends all tickets.
/// </summary>
/// <remarks>A gate has the key <c>0 | provider</c>, and a ticket <c>0 | provider | source</c>. No fence starts with 0.</remarks>
internal sealed class MoveGates
{
    private volatile ImmutableList<(Gate Gate, DataRange? Range)> _closed = [];

    /// <summary>The gates that this replica has applied, and that are not open.</summary>
    public IEnumerable<Gate> Closed => _closed.Select(known => known.Gate);

    public bool AreOpen => _closed.IsEmpty;

    /// <summary>True for the key of a gate or a ticket.</summary>
    public static bool IsOwn(ReadOnlySpan<byte> key) => key is [0, ..];

    /// <summary>
    /// The key of a gate. After a move to this group, its version is above all versions of the former groups.
    /// </summary>
    public static byte[] KeyOf(string provider) => FieldWriter.Key().Byte(0).Text(provider).ToKey();

    /// <summary>Creates the command that changes a gate. It is rejected if the gate has a later step.</summary>
    public static Command Set(Gate gate) => new(FenceTable.TableName, KeyOf(gate.Provider), Encode(gate));

    /// <summary>
    /// Creates the command that takes a ticket. It is rejected after a change of the gate, and after a ticket with a later epoch.
    /// </summary>
    public static Command Take(Ticket ticket) => new(FenceTable.TableName, KeyOf(ticket), Encode(ticket));

    /// <summary>Returns the guard for the loads of a ticket. They fail once the ticket has been taken again, or has ended.</summary>
    public static LoadGuard GuardOf(Ticket ticket, in CommandResult taken) => new(FenceTable.TableName, KeyOf(ticket), taken.Version);

    /// <summary>True if nobody has had this ticket before. Then the group has no records from that source.</summary>
    public static bool IsFirst(in CommandResult taken) => taken.Payload.Span is [1];

    public static CommandOutcome Apply(in CommandContext context, IStateTransaction state) => IsGate(context.Key)
        ? Apply(Gate.Parser.ParseFrom(Body(context.Payload)), context, state)
        : Apply(Ticket.Parser.ParseFrom(Body(context.Payload)), context, state);

    /// <summary>Returns why the group does not serve a record; null if it does.</summary>
    /// <param name="table">The table.</param>
    /// <param name="key">The key of the record, or the first key of a range.</param>
    /// <param name="mayBeStale">True if the caller accepts data that another group may have changed since.</param>
    public CommandRefusal? FindReason(string table, ReadOnlySpan<byte> key, bool mayBeStale, bool isScan = false)
    {
        foreach (var (gate, range) in _closed)
        {
            if (range?.Contains(table, key, isScan) == true && !(mayBeStale && gate.State == GateState.Held))
                return new($"The data of '{gate.Provider}' {RefusalCodes.MovingText}. Retry in a moment.", (int)RefusalCode.Moving);
        }

        return null;
    }

    /// <summary>Follows a change of a record for which <see cref="IsOwn"/> holds.</summary>
    /// <returns>True if it is a gate.</returns>
    public bool Follow(ReadOnlySpan<byte> key, ReadOnlyMemory<byte> record)
    {
        if (!IsGate(key))
            return false;
        var gate = Gate.Parser.ParseFrom(Body(record));
        var others = _closed.RemoveAll(known => known.Gate.Provider == gate.Provider);
        _closed = gate.State == GateState.Open ? others : others.Add((gate, RangeOf(gate)));
        return true;
    }

    /// <summary>Replaces all gates at once, so that none is open in between.</summary>
    public void Load(IStateReader state) => _closed =
    [
        .. state.Scan(new byte[] { 0 }).Where(row => IsGate(row.Key.Span)).Select(row => Gate.Parser.ParseFrom(Body(row.Value.Value)))
            .Where(gate => gate.State != GateState.Open).Select(gate => (gate, RangeOf(gate))),
    ];

    private static CommandOutcome Apply(Gate gate, in CommandContext context, IStateTransaction state)
    {
        var step = FindGate(gate.Provider, state)?.Step ?? 0;
        if (gate.Step < step || !context.Key.SequenceEqual(KeyOf(gate.Provider)))
            return CommandOutcome.Rejected();
        if (gate.Step == step)
            return CommandOutcome.Ok();
        foreach (var (key, _) in state.Scan(context.Key.ToArray()).Where(row => !IsGate(row.Key.Span)).ToList())
            state.Delete(key.Span);
        state.Put(context.Key, context.Payload.Span);
        return CommandOutcome.Ok();
    }

    private static CommandOutcome Apply(Ticket ticket, in CommandContext context, IStateTransaction state)
    {
        var isFirst = !state.TryGet(context.Key, out var last);
        if (FindGate(ticket.Provider, state) is not { State: GateState.Receiving or GateState.Left } gate || gate.Step != ticket.Step
            || (!isFirst && Ticket.Parser.ParseFrom(Body(last.Value)).Epoch > ticket.Epoch) || !context.Key.SequenceEqual(KeyOf(ticket)))
            return CommandOutcome.Rejected();
        state.Put(context.Key, context.Payload.Span);

        // Data may be returning to this group. The gate takes over from its fence, which could outlast a quick move.
        if (gate.State == GateState.Receiving)
            state.Delete(FenceTable.KeyOf(new() { Provider = gate.Provider }));
        return CommandOutcome.Ok(new[] { (byte)(isFirst ? 1 : 0) });
    }

    private static DataRange? RangeOf(Gate gate) => DataRange.Of(gate.Provider, sparesQueues: gate.SparesQueues);

    private static Gate? FindGate(string provider, IStateTransaction state) =>
        state.TryGet(KeyOf(provider), out var record) ? Gate.Parser.ParseFrom(Body(record.Value)) : null;

    private static bool IsGate(ReadOnlySpan<byte> key)
    {
        var reader = FieldReader.Key(key[1..]);
        reader.Skip();
        return reader.IsEnd;
    }

    private static byte[] KeyOf(Ticket ticket) => FieldWriter.Key().Byte(0).Text(ticket.Provider).Text(ticket.Source).ToKey();

    private static byte[] Encode(IMessage message) => FieldWriter.Record().Rest(message.ToByteArray()).ToArray();

    private static ReadOnlySpan<byte> Body(ReadOnlyMemory<byte> record) => FieldReader.Record(record).Rest().Span;
}
