using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Clustering.Membership;

/// <summary>
/// The membership tables of all clusters that use a group. Each has the version of the table, and for each silo a row, a heartbeat and the peer id of its replicas. Each change, with all its
/// conditions, is one command.
/// </summary>
internal sealed class MembershipStateTable()
    : ProviderTable<MembershipCommand>(TableName), IRestrictedTable, IUrgentTable, IPipelinedTable
{
    /// <summary>The table's name.</summary>
    public const string TableName = "membership";

    /// <inheritdoc/>
    /// <remarks>The table contains the silos of one cluster. If a restored cluster kept the silos of the original cluster, the two clusters would merge.</remarks>
    public override bool DescribesCluster => true;

    /// <summary>Gives every group this table.</summary>
    public static void Register(IServiceCollection services) =>
        GroupTables.Register(services, (_, _) => new MembershipStateTable());

    /// <summary>Reads the version of a cluster's table, as counted by Orleans; 0 for an empty table.</summary>
    public static int ReadVersion(MembershipKeys keys, IStateReader state) => state.TryGet(keys.Version, out var record) ? checked((int)FieldReader.Record(record.Value).Int64()) : 0;

    /// <summary>Reads the row of a silo.</summary>
    /// <returns>A new entry, and the version of the record, which is the row's etag; null if the row does not exist.</returns>
    public static (MembershipEntry Entry, long Version)? ReadRow(MembershipKeys keys, SiloAddress silo, IStateReader state) =>
        state.TryGet(keys.Row(silo), out var record) ? ReadRow(keys, record, state) : null;

    /// <summary>Reads all rows of a cluster.</summary>
    public static IEnumerable<(MembershipEntry Entry, long Version)> ReadRows(MembershipKeys keys, IStateReader state) => state.Scan(keys.Rows).Select(pair => ReadRow(keys, pair.Value, state));

    /// <summary>Reads the peer id of a silo's replicas; null if the silo has none.</summary>
    public static string? ReadPeer(MembershipKeys keys, SiloAddress silo, IStateReader state) => state.TryGet(keys.Peer(silo), out var record) ? FieldReader.Record(record.Value).Text() : null;

    /// <inheritdoc/>
    /// <remarks>Each silo votes in the rows of the others, and declares them dead.</remarks>
    public ValueTask<string?> FindForbiddenAsync(RaftGroup group, Command command, CancellationToken cancellationToken) =>
        new(Read(command.Key.Span, command.Payload) is MembershipCommand.Write { Peer.Length: > 0 } ? "register a silo with replicas" : null);

    /// <inheritdoc/>
    protected override MembershipCommand Decode(ref FieldReader payload) => MembershipCommand.Decode(ref payload);

    /// <inheritdoc/>
    protected override bool Validate(in MembershipCommand command, FieldReader key)
    {
        if (key.Text() != command.Cluster)
            return false;
        var kind = key.Byte();
        return command switch
        {
            MembershipCommand.Heartbeat heartbeat => kind == MembershipKeys.HeartbeatKind && key.Silo().Equals(heartbeat.Silo) && key.IsEnd,
            MembershipCommand.Write write => kind == MembershipKeys.VersionKind && key.IsEnd && Enum.IsDefined(write.Entry.Status) && write.TableVersion >= 0,
            _ => kind == MembershipKeys.VersionKind && key.IsEnd,
        };
    }

    /// <inheritdoc/>
    protected override CommandOutcome Apply(in MembershipCommand command, in CommandContext context, IStateTransaction state)
    {
        var keys = new MembershipKeys(command.Cluster);
        switch (command)
        {
            case MembershipCommand.Write write:
                return Write(write, keys, state);
            case MembershipCommand.Heartbeat heartbeat:
                if (state.TryGet(keys.Row(heartbeat.Silo), out _))
                    state.Put(keys.Heartbeat(heartbeat.Silo), FieldWriter.Record().Time(heartbeat.Time).ToArray());
                break;
            case MembershipCommand.RemoveDefunct remove:
                // The scan must be complete before records are deleted.
                foreach (var (entry, _) in ReadRows(keys, state).ToList())
                {
                    if (entry.Status == SiloStatus.Dead && LastUpdate(entry) < remove.Before)
                        Remove(entry.SiloAddress, keys, state);
                }

                break;
            default:
                foreach (var (key, _) in state.Scan(keys.All).ToList())
                    state.Delete(key.Span);
                break;
        }

        return CommandOutcome.Ok();
    }

    /// <inheritdoc/>
    /// <remarks>When silos cannot write to this table, they declare each other dead. The table is small.</remarks>
    protected override bool RunsOnFullDisk(in MembershipCommand command) => true;

    private static CommandOutcome Write(MembershipCommand.Write write, MembershipKeys keys, IStateTransaction state)
    {
        var (entry, silo) = (write.Entry, write.Entry.SiloAddress);
        var current = ReadRow(keys, silo, state);
        if ((current?.Version ?? 0) != write.RowVersion)
            return CommandOutcome.Rejected();

        state.Put(keys.Row(silo), MembershipRow.Encode(entry));

        // The silo may have read the row before its last heartbeat. The write must not overwrite a newer heartbeat.
        if (current is null || entry.IAmAliveTime > current.Value.Entry.IAmAliveTime)
            state.Put(keys.Heartbeat(silo), FieldWriter.Record().Time(entry.IAmAliveTime).ToArray());
        if (write.Peer.Length > 0)
            state.Put(keys.Peer(silo), FieldWriter.Record().Text(write.Peer).ToArray());
        state.Put(keys.Version, FieldWriter.Record().Int64(write.TableVersion).ToArray());
        return CommandOutcome.Ok();
    }

    private static void Remove(SiloAddress silo, MembershipKeys keys, IStateTransaction state)
    {
        state.Delete(keys.Row(silo));
        state.Delete(keys.Heartbeat(silo));
        state.Delete(keys.Peer(silo));
    }

    private static (MembershipEntry Entry, long Version) ReadRow(MembershipKeys keys, StateRecord record, IStateReader state)
    {
        var entry = MembershipRow.Decode(record.Value);
        if (state.TryGet(keys.Heartbeat(entry.SiloAddress), out var heartbeat))
            entry.IAmAliveTime = FieldReader.Record(heartbeat.Value).Time();
        return (entry, record.Version);
    }

    /// <summary>The latest of the silo's start, its heartbeat and the votes against it. Orleans uses the same rule.</summary>
    private static DateTime LastUpdate(MembershipEntry entry) =>
        (entry.SuspectTimes ?? []).Select(suspect => suspect.Item2).Append(entry.StartTime).Append(entry.IAmAliveTime).Max();
}

/// <summary>The keys of one cluster's membership table. Clusters with different ids, as in a blue-green deployment, have separate tables.</summary>
internal sealed class MembershipKeys(string clusterId)
{
    public const byte VersionKind = 1;
    public const byte RowKind = 2;
    public const byte HeartbeatKind = 3;
    public const byte PeerKind = 4;

    /// <summary>The prefix of all keys of the cluster.</summary>
    public byte[] All { get; } = FieldWriter.Key().Text(clusterId).ToKey();

    /// <summary>The key of the table's version. The version of this record is the table's etag.</summary>
    public byte[] Version { get; } = FieldWriter.Key().Text(clusterId).Byte(VersionKind).ToKey();

    /// <summary>The prefix of the keys of all rows.</summary>
    public byte[] Rows { get; } = FieldWriter.Key().Text(clusterId).Byte(RowKind).ToKey();

    /// <summary>The key of a silo's row. The version of this record is the row's etag.</summary>
    public byte[] Row(SiloAddress silo) => Of(RowKind, silo);

    /// <summary>The key of a silo's heartbeat. The heartbeat has its own record, so that it changes neither the etag of the row nor the etag of the table.</summary>
    public byte[] Heartbeat(SiloAddress silo) => Of(HeartbeatKind, silo);

    /// <summary>The key of the peer id of a silo's replicas.</summary>
    public byte[] Peer(SiloAddress silo) => Of(PeerKind, silo);

    private byte[] Of(byte kind, SiloAddress silo) => FieldWriter.Key().Text(clusterId).Byte(kind).Silo(silo).ToKey();
}

/// <summary>The record of a silo's row: all fields of the entry except its heartbeat.</summary>
internal static class MembershipRow
{
    /// <summary>Encodes the record.</summary>
    public static byte[] Encode(MembershipEntry entry) => Write(FieldWriter.Record(), entry).ToArray();

    /// <summary>Decodes the record.</summary>
    /// <exception cref="UnreadableStateException">The record has another format.</exception>
    public static MembershipEntry Decode(ReadOnlyMemory<byte> record)
    {
        var reader = FieldReader.Record(record);
        return Read(ref reader);
    }

    /// <summary>Writes the fields of a row.</summary>
    public static FieldWriter Write(FieldWriter writer, MembershipEntry entry)
    {
        writer.Silo(entry.SiloAddress).Int64((int)entry.Status).Int64(entry.ProxyPort).Int64(entry.UpdateZone).Int64(entry.FaultZone).Time(entry.StartTime);
        foreach (var text in (ReadOnlySpan<string?>)[entry.HostName, entry.SiloName, entry.RoleName])
        {
            writer.Byte(Exists(text));
            if (text is not null)
                writer.Text(text);
        }

        // A missing list is different from an empty list.
        writer.Byte(Exists(entry.SuspectTimes)).Count(entry.SuspectTimes?.Count ?? 0);
        foreach (var (silo, time) in entry.SuspectTimes ?? [])
            writer.Silo(silo).Time(time);
        return writer;

        static byte Exists(object? value) => value is null ? (byte)0 : (byte)1;
    }

    /// <summary>Reads the fields of a row.</summary>
    public static MembershipEntry Read(ref FieldReader reader)
    {
        var entry = new MembershipEntry
        {
            SiloAddress = reader.Silo(),
            Status = (SiloStatus)reader.Int64(),
            ProxyPort = (int)reader.Int64(),
            UpdateZone = (int)reader.Int64(),
            FaultZone = (int)reader.Int64(),
            StartTime = reader.Time(),
            HostName = reader.Byte() == 0 ? null! : reader.Text(),
            SiloName = reader.Byte() == 0 ? null! : reader.Text(),
            RoleName = reader.Byte() == 0 ? null : reader.Text(),
        };
        var hasSuspects = reader.Byte() != 0;
        var suspects = new List<Tuple<SiloAddress, DateTime>>();
        for (var left = reader.Count(); left > 0; left--)
            suspects.Add(Tuple.Create(reader.Silo(), reader.Time()));
        entry.SuspectTimes = hasSuspects ? suspects : null;
        return entry;
    }
}

/// <summary>A change of a membership table: <c>format | cluster id | kind | fields</c>. The condition that the table has not changed is the expected version of the command.</summary>
/// <param name="Cluster">The id of the Orleans cluster.</param>
internal abstract record MembershipCommand(string Cluster)
{
    private const byte WriteKind = 1;
    private const byte HeartbeatKind = 2;
    private const byte RemoveDefunctKind = 3;
    private const byte RemoveAllKind = 4;

    /// <summary>Inserts or updates a row.</summary>
    /// <param name="Cluster">The id of the Orleans cluster.</param>
    /// <param name="Entry">The row, with the heartbeat.</param>
    /// <param name="RowVersion">The etag that the row must have; 0 if it must not exist.</param>
    /// <param name="TableVersion">The version of the table after the change.</param>
    /// <param name="Peer">The peer id of the silo's replicas; empty for a silo without replicas, and for an update. It stays the same when the silo restarts at another address.</param>
    public sealed record Write(string Cluster, MembershipEntry Entry, long RowVersion, int TableVersion, string Peer) : MembershipCommand(Cluster);

    /// <summary>Writes the heartbeat of a silo, if it has a row.</summary>
    public sealed record Heartbeat(string Cluster, SiloAddress Silo, DateTime Time) : MembershipCommand(Cluster);

    /// <summary>Removes the rows of dead silos whose last update was before this time.</summary>
    public sealed record RemoveDefunct(string Cluster, DateTime Before) : MembershipCommand(Cluster);

    /// <summary>Removes the whole table.</summary>
    public sealed record RemoveAll(string Cluster) : MembershipCommand(Cluster);

    /// <summary>Encodes the command.</summary>
    public byte[] Encode()
    {
        var writer = FieldWriter.Record().Text(Cluster);
        return (this switch
        {
            Write write => MembershipRow.Write(writer.Byte(WriteKind), write.Entry).Time(write.Entry.IAmAliveTime).Int64(write.RowVersion).Int64(write.TableVersion).Text(write.Peer),
            Heartbeat heartbeat => writer.Byte(HeartbeatKind).Silo(heartbeat.Silo).Time(heartbeat.Time),
            RemoveDefunct remove => writer.Byte(RemoveDefunctKind).Time(remove.Before),
            _ => writer.Byte(RemoveAllKind),
        }).ToArray();
    }

    /// <summary>Decodes a command.</summary>
    public static MembershipCommand Decode(ref FieldReader reader)
    {
        var cluster = reader.Text();
        switch (reader.Byte())
        {
            case WriteKind:
                var entry = MembershipRow.Read(ref reader);
                entry.IAmAliveTime = reader.Time();
                return new Write(cluster, entry, reader.Int64(), checked((int)reader.Int64()), reader.Text());
            case HeartbeatKind:
                return new Heartbeat(cluster, reader.Silo(), reader.Time());
            case RemoveDefunctKind:
                return new RemoveDefunct(cluster, reader.Time());
            case RemoveAllKind:
                return new RemoveAll(cluster);
            case var kind:
                throw new UnreadableStateException($"A membership command has the unknown kind {kind}.");
        }
    }
}
