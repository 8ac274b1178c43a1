using System.Buffers;
using System.Buffers.Binary;
using Orleans.Replication.Raft.Messages;

namespace Orleans.Replication.Raft.Model;

/// <summary>
/// The table with the cluster version of a group, and with the layout of each other table. It has one record, which is
/// first written when the version rises above <see cref="ClusterVersions.Unstated"/>. Its properties can be read from
/// any thread.
/// </summary>
internal sealed class VersionTable(RaftGroupOptions options) : IReplicatedTable
{
    public const string TableName = "raft-versions";

    private static readonly byte[] RecordKey = "versions"u8.ToArray();

    private volatile StoredVersions _stored = new();

    /// <summary>Raised after the version has changed, on the thread that applies entries. Handlers must not block.</summary>
    public event Action? Changed;

    /// <summary>The cluster version of the group. It never falls.</summary>
    public int Current => ClusterVersions.Of(_stored.Cluster);

    string IReplicatedTable.Name => TableName;

    /// <summary>Creates a command that raises the version. It has no effect if the version is as high already.</summary>
    public static Command Raise(int version)
    {
        var payload = new byte[sizeof(int)];
        BinaryPrimitives.WriteInt32LittleEndian(payload, version);
        return new(TableName, RecordKey, payload);
    }

    /// <summary>Returns the layout in which the records of a table are stored.</summary>
    public int LayoutOf(string table) =>
        ClusterVersions.Of(_stored.Tables.FirstOrDefault(stored => stored.Table == table)?.Layout ?? 0);

    public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
    {
        var version = BinaryPrimitives.ReadInt32LittleEndian(context.Payload.Span);
        if (version > options.NewestVersion)
            return CommandOutcome.Rejected();
        if (version <= ClusterVersions.Of(Read(state).Cluster))
            return CommandOutcome.Ok();

        // Other releases know a lower number for the remaining tables, and would take this one for a newer layout.
        var layouts = options.Tables.OfType<IVersionedTable>()
            .Select(table => new StoredLayout { Table = table.Name, Layout = (uint)table.Layout })
            .Where(table => table.Layout <= version);
        var raised = new StoredVersions { Cluster = (uint)version, Tables = { layouts } };
        state.Put(RecordKey, Google.Protobuf.MessageExtensions.ToByteArray(raised));
        return CommandOutcome.Ok();
    }

    /// <exception cref="RaftStorageException">The version is too new. The entry is not applied.</exception>
    void IReplicatedTable.Changed(in RecordChange change)
    {
        if (change.Value is { } value)
            Use(StoredVersions.Parser.ParseFrom(value.ToArray()));
    }

    /// <exception cref="RaftStorageException">The version of the state, or the layout of a table, is too new.</exception>
    public void Load(IStateReader state) => Use(Read(state));

    private static StoredVersions Read(IStateReader state) =>
        state.TryGet(RecordKey, out var record) ? StoredVersions.Parser.ParseFrom(record.Value.Span) : new();

    private void Use(StoredVersions stored)
    {
        var version = ClusterVersions.Of(stored.Cluster);
        if (version > options.NewestVersion)
            throw RaftStorageException.Newer($"The state of group '{options.Name}'", version, options.NewestVersion);
        foreach (var table in options.Tables)
        {
            var known = IVersionedTable.LayoutOf(table);
            if (stored.Tables.FirstOrDefault(found => found.Table == table.Name && found.Layout > known) is { } newer)
                throw RaftStorageException.Newer($"Table '{table.Name}' of group '{options.Name}'", newer.Layout, known);
        }

        _stored = stored;
        Changed?.Invoke();
    }
}
