using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Clustering.Membership;

/// <summary>
/// The membership table of the silos, in a Raft group. Reads are linearizable, from one snapshot of a replica. A change with all its conditions is one command. The etag of the table is the version of
/// its version record; the etag of a row is the version of the row's record. A heartbeat changes neither.
/// </summary>
internal sealed partial class RaftMembershipTable : IMembershipTable
{
    private static readonly TimeSpan WaitingNoticePeriod = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(100);

    private readonly string _clusterId;
    private readonly MembershipKeys _keys;
    private readonly RecordRange _version;
    private readonly RecordRange[] _all;
    private readonly Func<IGroupClient> _group;
    private readonly Func<SiloAddress?> _self;
    private readonly Func<string?> _peer;
    private readonly ShutdownLimit _shutdown;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;

    /// <summary>Creates the table. The group is not used before the first call, because replication starts after the services are created.</summary>
    /// <param name="cluster">Contains the id of the cluster.</param>
    /// <param name="group">Returns the group that stores the table.</param>
    /// <param name="self">Returns the address of this silo, whose earlier incarnations are declared dead when the table is initialized; null to skip this step.</param>
    /// <param name="peer">Returns the peer id of the silo's replicas; null for a silo without replicas.</param>
    /// <param name="shutdown">Limits the duration of accesses while the silo stops.</param>
    /// <param name="time">The clock.</param>
    /// <param name="logger">The logger.</param>
    public RaftMembershipTable(
        IOptions<ClusterOptions> cluster, Func<IGroupClient> group, Func<SiloAddress?> self, Func<string?> peer, ShutdownLimit shutdown, TimeProvider time,
        ILogger logger)
    {
        _clusterId = cluster.Value.ClusterId;
        _keys = new MembershipKeys(_clusterId);
        _version = RecordRange.Key(_keys.Version);
        _all = [RecordRange.Prefix(_keys.All)];
        _group = group;
        _self = self;
        _peer = peer;
        _shutdown = shutdown;
        _time = time;
        _logger = logger;
    }

    /// <summary>Completes a row that is about to be inserted.</summary>
    public Action<MembershipEntry>? BeforeInsert { get; set; }

    /// <summary>
    /// Waits until the group has a leader that answers, and declares this silo's earlier incarnations dead. The first of three silos waits here until the second one
    /// has started. The call must not fail during this time, because nothing would start the silo again.
    /// </summary>
    public async Task InitializeMembershipTableAsync(bool tryInitTableVersion, CancellationToken cancellationToken = default)
    {
        var group = _group();
        while (true)
        {
            cancellationToken.ThrowIfCancellationRequested();
            try
            {
                await WaitForLeaderAsync(group, cancellationToken).ConfigureAwait(false);
                using (await group.ReadAsync(MembershipStateTable.TableName, [], cancellationToken).ConfigureAwait(false))
                {
                    // The group answers.
                }

                if (_self() is { } self)
                    await DeclareEarlierIncarnationsDeadAsync(self, cancellationToken).ConfigureAwait(false);
                return;
            }
            catch (Exception e) when (e is ReplicationUnavailableException or ReplicationOutcomeUnknownException)
            {
                ThrowIfOutOfService(group);
                LogNoQuorum(e, group.Name);
                await Task.Delay(RetryDelay, _time, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Removes the rows and the version of a cluster's table.</summary>
    public Task DeleteMembershipTableEntriesAsync(string clusterId, CancellationToken cancellationToken = default) =>
        ChangeAsync(new MembershipCommand.RemoveAll(clusterId), new MembershipKeys(clusterId).Version, null, cancellationToken);

    /// <summary>Removes the rows of dead silos that were last updated before a time.</summary>
    public Task CleanupDefunctSiloEntriesAsync(DateTimeOffset beforeDate, CancellationToken cancellationToken = default) =>
        ChangeAsync(new MembershipCommand.RemoveDefunct(_clusterId, beforeDate.UtcDateTime), _keys.Version, null, cancellationToken);

    /// <inheritdoc/>
    public async Task<MembershipTableData> ReadRowAsync(SiloAddress key, CancellationToken cancellationToken = default)
    {
        using var snapshot = await ReadAsync([_version, RecordRange.Key(_keys.Row(key)), RecordRange.Key(_keys.Heartbeat(key))], cancellationToken).ConfigureAwait(false);
        return MembershipStateTable.ReadRow(_keys, key, snapshot) is { } row ? new(ToRow(row), ReadVersion(snapshot)) : new(ReadVersion(snapshot));
    }

    /// <inheritdoc/>
    public async Task<MembershipTableData> ReadAllAsync(CancellationToken cancellationToken = default)
    {
        using var snapshot = await ReadAsync(_all, cancellationToken).ConfigureAwait(false);
        return new([.. MembershipStateTable.ReadRows(_keys, snapshot).Select(ToRow)], ReadVersion(snapshot));
    }

    /// <summary>Reads the active silos, and whether each has replicas.</summary>
    public async Task<List<(MembershipEntry Entry, bool HasReplicas)>> ReadActiveAsync(CancellationToken cancellationToken)
    {
        using var snapshot = await ReadAsync(_all, cancellationToken).ConfigureAwait(false);
        return [.. MembershipStateTable.ReadRows(_keys, snapshot).Where(row => row.Entry.Status == SiloStatus.Active)
            .Select(row => (row.Entry, MembershipStateTable.ReadPeer(_keys, row.Entry.SiloAddress, snapshot) is not null))];
    }

    /// <inheritdoc/>
    public Task<bool> InsertRowAsync(MembershipEntry entry, TableVersion tableVersion, CancellationToken cancellationToken = default)
    {
        BeforeInsert?.Invoke(entry);
        return WriteRowAsync(entry, 0, tableVersion, _peer() ?? string.Empty, cancellationToken);
    }

    /// <inheritdoc/>
    public async Task<bool> UpdateRowAsync(MembershipEntry entry, string etag, TableVersion tableVersion, CancellationToken cancellationToken = default)
    {
        if (!VersionETag.TryParse(etag, out var version) || version == 0)
            return false;

        // While this silo stops, retry here: its last changes do not depend on other rows, and Orleans would retry only seconds later.
        while (!await WriteRowAsync(entry, version, tableVersion, string.Empty, cancellationToken).ConfigureAwait(false))
        {
            if (!_shutdown.IsStopping || !entry.SiloAddress.Equals(_self()))
                return false;
            var now = await ReadRowAsync(entry.SiloAddress, cancellationToken).ConfigureAwait(false);
            if (now.TryGet(entry.SiloAddress)?.Item2 != etag || now.Version.VersionEtag == tableVersion.VersionEtag)
                return false;
            tableVersion = now.Version.Next();
        }

        return true;
    }

    /// <inheritdoc/>
    public Task UpdateIAmAliveAsync(MembershipEntry entry, CancellationToken cancellationToken = default) =>
        ChangeAsync(new MembershipCommand.Heartbeat(_clusterId, entry.SiloAddress, entry.IAmAliveTime), _keys.Heartbeat(entry.SiloAddress), null, cancellationToken);

    // The runtime no longer calls the methods without a cancellation token.

    /// <inheritdoc/>
    public Task InitializeMembershipTable(bool tryInitTableVersion) => InitializeMembershipTableAsync(tryInitTableVersion);

    /// <inheritdoc/>
    public Task DeleteMembershipTableEntries(string clusterId) => DeleteMembershipTableEntriesAsync(clusterId);

    /// <inheritdoc/>
    public Task CleanupDefunctSiloEntries(DateTimeOffset beforeDate) => CleanupDefunctSiloEntriesAsync(beforeDate);

    /// <inheritdoc/>
    public Task<MembershipTableData> ReadRow(SiloAddress key) => ReadRowAsync(key);

    /// <inheritdoc/>
    public Task<MembershipTableData> ReadAll() => ReadAllAsync();

    /// <inheritdoc/>
    public Task<bool> InsertRow(MembershipEntry entry, TableVersion tableVersion) => InsertRowAsync(entry, tableVersion);

    /// <inheritdoc/>
    public Task<bool> UpdateRow(MembershipEntry entry, string etag, TableVersion tableVersion) => UpdateRowAsync(entry, etag, tableVersion);

    /// <inheritdoc/>
    public Task UpdateIAmAlive(MembershipEntry entry) => UpdateIAmAliveAsync(entry);

    /// <summary>
    /// Declares the earlier incarnations of this silo dead, before the runtime reads the table. A silo that was killed, or that stopped without a quorum, leaves its row active, and no silo can join while
    /// an active silo in the table does not answer. Earlier incarnations are found by their endpoint, and by the peer id of their replicas. The peer id stays the same when the silo restarts at another
    /// address, but a silo without replicas has only the endpoint. The runtime's own check is not enough: it compares only the endpoint, and it tries only once. When several silos start at the same
    /// moment, all but one would fail, because every change requires the current version of the table.
    /// </summary>
    private async Task DeclareEarlierIncarnationsDeadAsync(SiloAddress self, CancellationToken cancellationToken)
    {
        // A conflict means that the change of another silo succeeded, so the number of conflicts is limited.
        while (true)
        {
            using var snapshot = await ReadAsync(_all, cancellationToken).ConfigureAwait(false);
            var (entry, version) = MembershipStateTable.ReadRows(_keys, snapshot).FirstOrDefault(row => IsEarlierIncarnation(row.Entry, self, snapshot));
            if (entry is null)
                return;

            entry.Status = SiloStatus.Dead;
            entry.SuspectTimes = [.. entry.SuspectTimes ?? [], Tuple.Create(self, _time.GetUtcNow().UtcDateTime)];
            if (await UpdateRowAsync(entry, VersionETag.Format(version), ReadVersion(snapshot).Next(), cancellationToken).ConfigureAwait(false))
                LogEarlierIncarnation(entry.SiloAddress);
        }
    }

    private bool IsEarlierIncarnation(MembershipEntry entry, SiloAddress self, IStateReader state)
    {
        if (entry.Status == SiloStatus.Dead || entry.SiloAddress.Generation >= self.Generation)
            return false;
        return entry.SiloAddress.Endpoint.Equals(self.Endpoint)
            || (_peer() is { } peer && MembershipStateTable.ReadPeer(_keys, entry.SiloAddress, state) == peer);
    }

    private static Tuple<MembershipEntry, string> ToRow((MembershipEntry Entry, long Version) row) => Tuple.Create(row.Entry, VersionETag.Format(row.Version));

    // An empty table has version 0, and the etag 0 of a record that does not exist.
    private TableVersion ReadVersion(IStateReader state) =>
        new(MembershipStateTable.ReadVersion(_keys, state), VersionETag.Format(state.TryGet(_keys.Version, out var record) ? record.Version : 0));

    private async Task<IStateSnapshot> ReadAsync(RecordRange[] ranges, CancellationToken cancellationToken) => await _shutdown
        .LimitAsync(_group(), ranges, static (group, ranges, token) => group.ReadAsync(MembershipStateTable.TableName, ranges, token), cancellationToken).ConfigureAwait(false);

    private async Task<bool> WriteRowAsync(MembershipEntry entry, long rowVersion, TableVersion tableVersion, string peer, CancellationToken cancellationToken) =>
        VersionETag.TryParse(tableVersion.VersionEtag, out var expected)
        && await ChangeAsync(new MembershipCommand.Write(_clusterId, entry, rowVersion, tableVersion.Version, peer), _keys.Version, expected, cancellationToken).ConfigureAwait(false);

    /// <summary>Proposes a change.</summary>
    /// <returns>False when the table or the row has another etag. Then nothing was changed.</returns>
    private async Task<bool> ChangeAsync(MembershipCommand change, byte[] key, long? expectedVersion, CancellationToken cancellationToken)
    {
        var command = new Command(MembershipStateTable.TableName, key, change.Encode(), expectedVersion);
        var result = await _shutdown.LimitAsync(_group(), command, static (group, command, token) => group.ProposeAsync(command, token), cancellationToken).ConfigureAwait(false);
        if (result.Status == CommandStatus.Ok)
            return true;
        LogConflict(change.GetType().Name, result.Status);
        return false;
    }

    private async Task WaitForLeaderAsync(IGroupClient group, CancellationToken cancellationToken)
    {
        var leader = group.WaitForLeaderAsync(cancellationToken);
        while (!leader.IsCompleted)
        {
            await leader.WaitAsync(WaitingNoticePeriod, _time, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellationToken.ThrowIfCancellationRequested();
            if (!leader.IsCompleted)
            {
                ThrowIfOutOfService(group);
                LogWaitingForLeader(group.Name, group.Members);
            }
        }
        await leader.ConfigureAwait(false);
    }

    private static void ThrowIfOutOfService(IGroupClient group)
    {
        if (group.Fault is { } fault)
            throw new InvalidOperationException($"This silo cannot join its cluster: {fault}");
    }

    [LoggerMessage(Level = LogLevel.Information, Message = "Waiting for a leader of group {Group} before joining the cluster. Silos that must run: {Members}")]
    private partial void LogWaitingForLeader(string group, string members);

    [LoggerMessage(Level = LogLevel.Information, Message = "Declared {Silo} dead: it is an earlier incarnation of this silo.")]
    private partial void LogEarlierIncarnation(SiloAddress silo);

    [LoggerMessage(Level = LogLevel.Debug, Message = "Group {Group} cannot serve the membership table yet. Retrying")]
    private partial void LogNoQuorum(Exception exception, string group);

    [LoggerMessage(Level = LogLevel.Debug, Message = "Membership change {Change} was not made, because the table or the row has another etag: {Status}")]
    private partial void LogConflict(string change, CommandStatus status);
}
