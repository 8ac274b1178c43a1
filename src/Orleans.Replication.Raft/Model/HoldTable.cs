using System.Buffers;
using System.Buffers.Binary;
using System.Collections.Immutable;
using System.Text;
using System.Threading.Channels;

namespace Orleans.Replication.Raft.Model;

/// <summary>
/// The holds of a group. While the table has a record, the leader runs only the commands that keep the cluster alive, and
/// the other commands wait on their members. Only a command removes a record. So if <see cref="End"/> is accepted, the
/// log has no write between the entry of <see cref="Begin"/> and that command (SAFETY 20).
/// </summary>
internal sealed class HoldTable : IReplicatedTable, IUrgentTable
{
    public const string TableName = "raft-holds";

    /// <summary>The longest limit of a hold.</summary>
    public static readonly TimeSpan MaxLimit = TimeSpan.FromSeconds(30);

    private readonly Channel<bool> _begun = Channel.CreateBounded<bool>(1);
    private volatile ImmutableSortedDictionary<string, TimeSpan> _holds = ImmutableSortedDictionary.Create<string, TimeSpan>(StringComparer.Ordinal);

    public string Name => TableName;

    public bool DescribesCluster => true;

    /// <summary>The limit of each hold that this replica has applied, by its id.</summary>
    public IReadOnlyDictionary<string, TimeSpan> Current => _holds;

    /// <summary>Returns the table of a group; null if it has none.</summary>
    public static HoldTable? Of(RaftGroupOptions options) => options.Tables.OfType<HoldTable>().FirstOrDefault();

    /// <summary>Creates the command that begins a hold.</summary>
    /// <param name="id">Must never be used again.</param>
    /// <param name="limit">After this time, the leader ends the hold.</param>
    public static Command Begin(string id, TimeSpan limit)
    {
        var payload = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(payload, limit.Ticks);
        return new(TableName, Encoding.UTF8.GetBytes(id), payload);
    }

    /// <summary>Creates the command that ends a hold. It is rejected if the hold has ended already.</summary>
    public static Command End(string id) => new(TableName, Encoding.UTF8.GetBytes(id), default);

    /// <summary>True if an encoded command must wait. A backup does not restore the tables whose commands may run.</summary>
    public bool Defers(ReadOnlyMemory<byte> encoded, IReadOnlyList<IReplicatedTable> tables)
    {
        if (_holds.IsEmpty || CommandFormat.Decode(encoded) is not { Kind: CommandKind.Apply } command)
            return false;
        var name = Encoding.UTF8.GetString(command.Table.Span);
        foreach (var table in tables)
        {
            if (table.DescribesCluster && table.Name == name)
                return false;
        }

        return true;
    }

    /// <summary>Waits until there is a hold. For one caller at a time.</summary>
    public async Task WaitForHoldAsync(CancellationToken cancellationToken)
    {
        while (_holds.IsEmpty)
            await _begun.Reader.ReadAsync(cancellationToken).ConfigureAwait(false);
    }

    public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
    {
        if (context.Payload.IsEmpty && state.TryGet(context.Key, out _))
            state.Delete(context.Key);
        else if (ReadLimit(context.Payload.Span) is var limit && limit > TimeSpan.Zero && limit <= MaxLimit)
            state.Put(context.Key, context.Payload.Span);
        else
            return CommandOutcome.Rejected();
        return CommandOutcome.Ok();
    }

    public bool RunsOnFullDisk(ReadOnlySpan<byte> key, ReadOnlyMemory<byte> payload) => true;

    public void Changed(in RecordChange change)
    {
        var id = Encoding.UTF8.GetString(change.Key);
        Use(change.Value is { } value ? _holds.SetItem(id, ReadLimit(value.ToArray())) : _holds.Remove(id));
    }

    public void Load(IStateReader state) => Use(_holds.Clear().AddRange(
        state.Scan(default).Select(row => KeyValuePair.Create(Encoding.UTF8.GetString(row.Key.Span), ReadLimit(row.Value.Value.Span)))));

    private static TimeSpan ReadLimit(ReadOnlySpan<byte> value) =>
        new(value.Length == sizeof(long) ? BinaryPrimitives.ReadInt64LittleEndian(value) : 0);

    private void Use(ImmutableSortedDictionary<string, TimeSpan> holds)
    {
        _holds = holds;
        if (!holds.IsEmpty)
            _begun.Writer.TryWrite(true);
    }
}
