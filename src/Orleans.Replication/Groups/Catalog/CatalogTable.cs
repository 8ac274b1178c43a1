using System.Text;
using Google.Protobuf;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Groups.Catalog;

/// <summary>
/// The catalog, in the group <c>default</c>: a record for each name, and an empty header. Every change writes the header,
/// and expects the version of the header from which it was planned.
/// </summary>
internal sealed class CatalogTable() : ProviderTable<CatalogChange>(TableName), IRestrictedTable
{
    public const string TableName = "catalog";

    public static readonly byte[] HeaderKey = [0];

    private bool _isChanged;

    /// <summary>Raised when a change can be read, on the thread that applies entries. Handlers must not block.</summary>
    public event Action? Updated;

    /// <summary>Creates the command that changes a catalog, unless that has changed meanwhile.</summary>
    public static Command Change(CatalogContent catalog, CatalogChange change) =>
        new(TableName, HeaderKey, Encode(change), catalog.Version);

    /// <summary>Reads the whole catalog from a snapshot of the table.</summary>
    public static CatalogContent Read(IStateReader table) => table.TryGet(HeaderKey, out var header)
        ? new(header.Version, table.ScanRange(default, null).Where(row => !row.Key.Span.SequenceEqual(HeaderKey))
            .Select(row => CatalogEntry.Parser.ParseFrom(FieldReader.Record(row.Value.Value).Rest().Span)))
        : CatalogContent.Empty;

    /// <summary>Reads the catalog from the replica of this silo; empty without one that is in service.</summary>
    public static CatalogContent ReadLocal(RaftGroup? replica)
    {
        try
        {
            using var table = replica?.OpenSnapshot(TableName);
            return table is null ? CatalogContent.Empty : Read(table);
        }
        catch (GroupUnavailableException)
        {
            return CatalogContent.Empty;
        }
    }

    /// <remarks>A silo without a replica registers its names, uses its permits, and marks moves from and to other stores.</remarks>
    public async ValueTask<string?> FindForbiddenAsync(RaftGroup group, Command command, CancellationToken cancellationToken)
    {
        var change = Read(command.Key.Span, command.Payload);
        if (change.Remove.Count > 0)
            return "remove a name from the catalog";
        if (change.Put.Any(entry => DataNames.KindOf(entry.Name) == DataNames.Group))
            return "add or change a group in the catalog";
        await group.ReadBarrierAsync(cancellationToken).ConfigureAwait(false);
        using var table = group.OpenSnapshot(TableName);
        var catalog = Read(table);
        if (!(command.ExpectedVersion > 0 && command.ExpectedVersion <= catalog.Version))
            return "change a catalog that it has not read";

        // With an older version, the command changes nothing.
        return command.ExpectedVersion == catalog.Version && change.Put.Any(ChangesMove) ? "begin or change a move" : null;

        bool ChangesMove(CatalogEntry next) => catalog.Find(next.Name) is var entry
            && (!Equals(next.Move, entry?.Move) || (entry is { Move.IsActive: true } && next.Places[0] != entry.Places[0]));
    }

    public override void Changed(in RecordChange change) => _isChanged = true;

    public override void Reset() => _isChanged = true;

    public override void Applied(long lastCommand)
    {
        if (!_isChanged)
            return;
        _isChanged = false;
        Updated?.Invoke();
    }

    protected override CatalogChange Decode(ref FieldReader payload) => CatalogChange.Parser.ParseFrom(payload.Rest().Span);

    protected override bool Validate(in CatalogChange command, FieldReader key) =>
        key.Byte() == HeaderKey[0] && key.IsEnd && command.Put.All(entry => entry is { Places.Count: > 0, Generation: > 0 })
        && command.Put.Select(entry => entry.Name).Concat(command.Remove).All(name => name is [not '\0', ..] && name.Length <= 8 << 10);

    protected override CommandOutcome Apply(in CatalogChange command, in CommandContext context, IStateTransaction state)
    {
        foreach (var entry in command.Put)
            state.Put(Encoding.UTF8.GetBytes(entry.Name), Encode(entry).AsSpan());
        foreach (var name in command.Remove)
            state.Delete(Encoding.UTF8.GetBytes(name));
        state.Put(context.Key, FieldWriter.Record().ToArray().AsSpan());
        return CommandOutcome.Ok();
    }

    /// <remarks>A silo must be able to start, so that it can delete data.</remarks>
    protected override bool RunsOnFullDisk(in CatalogChange command) => true;

    private static byte[] Encode(IMessage message) => FieldWriter.Record().Rest(message.ToByteArray()).ToArray();
}
