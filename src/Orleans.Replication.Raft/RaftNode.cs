using System.Collections.Frozen;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Adapter;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Diagnostics;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Replica;
using Orleans.Replication.Raft.Rules;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Raft.Serving;
using Orleans.Replication.Raft.Storage;
using Orleans.Replication.Raft.Wire;
using AsyncReaderWriterLock = DotNext.Threading.AsyncReaderWriterLock;

namespace Orleans.Replication.Raft;

/// <summary>Runs the Raft groups of one member, with their folders and their connections. Groups can be added and removed while the node runs.</summary>
public sealed class RaftNode : IAsyncDisposable
{
    /// <summary>The maximum number of connections for each listener. A peer normally needs three. The transport limits them too.</summary>
    private const int MaxConnections = 4 << 10;

    /// <summary>Maximum number of groups that stop at the same time. A stopping group mostly waits for a peer or for the disk.</summary>
    private static readonly ParallelOptions ManyAtATime = new() { MaxDegreeOfParallelism = 4 };

    private readonly RaftNodeOptions _options;
    private readonly LogHolder _logs;
    private readonly PeerConnections _connections;
    private readonly SharedHeartbeats _heartbeats;
    private readonly Loops _loops;
    private readonly ILoggerFactory _loggers;
    private readonly TimeProvider _time;

    /// <summary>Groups can be added at the same time. All other changes exclude each other.</summary>
    private readonly AsyncReaderWriterLock _changing = new();

    private readonly Lock _publishing = new();
    private readonly ConnectionServer _raftServer;
    private readonly ConnectionServer _groupServer;
    private readonly ILogger _logger;
    private readonly CancellationTokenSource _stopping = new();
    private volatile FrozenDictionary<string, RaftGroup> _groups;
    private bool _started;
    private bool _stopped;
    private bool _disposed;

    /// <summary>Creates a node. <see cref="StartAsync"/> opens the folders and connections.</summary>
    /// <exception cref="ArgumentException">An option is invalid. The message contains the valid values.</exception>
    public RaftNode(RaftNodeOptions options, IEnumerable<RaftGroupOptions> groups, ILoggerFactory loggerFactory, TimeProvider? timeProvider = null)
    {
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(groups);
        ArgumentNullException.ThrowIfNull(loggerFactory);
        options.Validate();
        var hosted = groups.ToList();
        foreach (var group in hosted)
            group.Validate(options.Local);
        RequireDifferentFolders(hosted.Select(group => group.Name));
        _options = options;
        _loggers = loggerFactory;
        _time = timeProvider ?? TimeProvider.System;
        _logs = new LogHolder(options.DataDirectory, hosted.Select(group => group.LogSegmentBytes).DefaultIfEmpty().Max());
        _connections = new PeerConnections(options, _time);
        _heartbeats = new SharedHeartbeats(_connections, () => Groups.Count, _time);
        _logger = loggerFactory.CreateLogger<RaftNode>();
        _loops = new Loops("this member", _logger, _time);
        _groups = hosted.ToFrozenDictionary(group => group.Name, Create);
        var channels = new ChannelServer(options.ClusterId, FindReplica, IsMember, new RefusalLog(_logger), _time)
        {
            LongestSilence = () => _groups.Values.Max(group => group.Started?.Options.AppendTimeout) ?? TimeSpan.Zero,
        };
        _raftServer = new ConnectionServer(options.RaftListener, options.IdentifyPeer, channels.ServeAsync, _logger, MaxConnections);
        _groupServer = new ConnectionServer(options.GroupListener, options.IdentifyPeer, channels.ServeAsync, _logger, MaxConnections);
    }

    /// <summary>The groups, by name. They serve between <see cref="StartAsync"/> and <see cref="StopAsync"/>.</summary>
    public IReadOnlyDictionary<string, RaftGroup> Groups => _groups;

    internal LogHolder Logs => _logs;

    /// <summary>Opens the folders, applies the committed entries, and starts to take part in the groups. Does not wait for a leader.</summary>
    /// <exception cref="RaftStorageException">A folder cannot be used, or an older release runs its group at too old a cluster version.</exception>
    /// <exception cref="NotSupportedException">The application uses another version of DotNext.Net.Cluster that does not fit.</exception>
    public async Task StartAsync(CancellationToken cancellationToken = default)
    {
        await _changing.EnterWriteLockAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            ObjectDisposedException.ThrowIf(_stopped, this);
            if (_started)
                return;
            RocksDbLibrary.Require();
            Format1Guard.RefuseAny(_options.DataDirectory);
            EngineFields.Require();
            _logs.FolderVersion.Open(_groups.Values.Select(group => group.NewestVersion).DefaultIfEmpty(ClusterVersions.Newest).Max());
            await Task.WhenAll(_groups.Values.Select(group => group.RequireNoOlderMemberAsync(cancellationToken))).ConfigureAwait(false);
            PrivateFile.ProtectDataFolder(_options.DataDirectory, GroupFolder.GroupsIn(_options.DataDirectory), _logger);
            GroupFolder.DeleteRemoved(_options.DataDirectory);
            foreach (var group in _groups.Values)
                await group.StartAsync(cancellationToken).ConfigureAwait(false);
            _raftServer.Start(_loops, "accepting Raft connections");
            _groupServer.Start(_loops, "accepting group connections");
            _started = true;
        }
        finally
        {
            _changing.Release();
        }
    }

    /// <summary>
    /// Adds a group while the node runs. Opens its folder and starts to take part in the group. Does not wait for a leader. The transport must accept the group's members before
    /// this call.
    /// </summary>
    /// <returns>The new group, which is now in <see cref="Groups"/>.</returns>
    /// <exception cref="ArgumentException">An option is invalid, or there is a group with this name.</exception>
    /// <exception cref="InvalidOperationException">The node has not started, or has stopped.</exception>
    /// <exception cref="RaftStorageException">The group's folder cannot be used.</exception>
    public async Task<RaftGroup> AddGroupAsync(RaftGroupOptions group, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(group);
        group.Validate(_options.Local);
        await _changing.EnterReadLockAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            RequireRunning();
            var added = Create(group);

            // Peers can send requests as soon as the replica has started.
            lock (_publishing)
            {
                RequireDifferentFolders(_groups.Keys.Append(group.Name));
                _groups = _groups.Append(KeyValuePair.Create(group.Name, added)).ToFrozenDictionary();
            }

            try
            {
                await added.StartAsync(cancellationToken).ConfigureAwait(false);
            }
            catch
            {
                Withdraw(group.Name);
                await added.StopAsync().ConfigureAwait(false);
                throw;
            }

            return added;
        }
        finally
        {
            _changing.Release();
        }
    }

    /// <summary>
    /// Removes a group from this node, and deletes its data on this member: its folder, with all files in quarantine, and its part of the log. Does nothing if the node does not
    /// have the group. The other members are not informed. So first remove this member from the group (<see cref="RaftGroup.RemoveAsync"/>), and wait until its role is <see
    /// cref="RaftRole.Removed"/>. Otherwise the group still counts on this member's vote and data.
    /// </summary>
    /// <exception cref="InvalidOperationException">The node has not started, or has stopped.</exception>
    /// <exception cref="IOException">The folder cannot be deleted. The group is removed. The next start deletes the rest of the folder.</exception>
    public Task RemoveGroupAsync(string name, CancellationToken cancellationToken = default) =>
        CloseGroupAsync(name, () => GroupFolder.Remove(_options.DataDirectory, name), cancellationToken);

    /// <summary>Removes a group from this node, and renames its folder as a restore does. Nothing is deleted.</summary>
    /// <param name="name">The group's name.</param>
    /// <param name="successor">The incarnation that has replaced the one in the folder.</param>
    /// <param name="cancellationToken">Stops waiting for other changes of the groups.</param>
    internal Task SetGroupAsideAsync(string name, string successor, CancellationToken cancellationToken) => CloseGroupAsync(
        name, () => GroupRestore.MakeRoom(GroupFolder.PathOf(_options.DataDirectory, name), successor, replace: true), cancellationToken);

    private async Task CloseGroupAsync(string name, Action clearFolder, CancellationToken cancellationToken)
    {
        ArgumentException.ThrowIfNullOrEmpty(name);
        await _changing.EnterWriteLockAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            RequireRunning();
            if (!_groups.TryGetValue(name, out var group))
                return;
            Withdraw(name);
            await group.StopAsync().ConfigureAwait(false);
            clearFolder();
            _logs.DropRemoved();
        }
        finally
        {
            _changing.Release();
        }
    }

    /// <inheritdoc cref="GroupFolder.Prepare"/>
    internal FounderReport PrepareGroup(string name, bool create = true) => GroupFolder.Prepare(_options, name, create);

    /// <summary>Stops the node: transfers leadership, ends waiting calls with an error, and closes all files. The node cannot be started again.</summary>
    /// <param name="cancellationToken">Stops waiting for the transfer of leadership. The node is stopped anyway.</param>
    public async Task StopAsync(CancellationToken cancellationToken = default)
    {
        await _changing.EnterWriteLockAsync(CancellationToken.None).ConfigureAwait(false);
        try
        {
            if (_stopped)
                return;
            _stopped = true;
            await _stopping.CancelAsync().ConfigureAwait(false);
            await Parallel.ForEachAsync(_groups.Values, ManyAtATime, async (group, _) => await group.ResignAsync(cancellationToken).ConfigureAwait(false)).ConfigureAwait(false);
            await _groupServer.DisposeAsync().ConfigureAwait(false);
            await _raftServer.DisposeAsync().ConfigureAwait(false);
            await Parallel.ForEachAsync(_groups.Values, ManyAtATime, async (group, _) => await group.StopAsync().ConfigureAwait(false)).ConfigureAwait(false);
            await _heartbeats.DisposeAsync().ConfigureAwait(false);
            _logs.Dispose();
        }
        finally
        {
            _changing.Release();
        }
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        if (_disposed)
            return;
        await StopAsync().ConfigureAwait(false);
        _disposed = true;
        _changing.Dispose();
        _stopping.Dispose();
    }

    /// <summary>Requires names that also differ without regard to case, because some file systems treat 'a' and 'A' as the same folder.</summary>
    private static void RequireDifferentFolders(IEnumerable<string> groups)
    {
        var same = groups.GroupBy(name => name, StringComparer.OrdinalIgnoreCase).FirstOrDefault(names => names.Count() > 1);
        RaftOptions.Require(string.Join("' and '", same ?? Enumerable.Empty<string>()), same is null, "different for each group, even if upper and lower case are ignored", nameof(RaftGroupOptions.Name));
    }

    private void Withdraw(string name)
    {
        lock (_publishing)
            _groups = _groups.Where(other => other.Key != name).ToFrozenDictionary();
    }

    private void RequireRunning()
    {
        if (!_started || _stopped)
            throw new InvalidOperationException("Groups can be added and removed only while the node runs.");
    }

    private RaftGroup Create(RaftGroupOptions group) =>
        new(_options, group, _logs, _connections, _heartbeats, _loggers, _time, _stopping.Token) { NodeLoops = _loops };

    private GroupReplica? FindReplica(string group) => _groups.GetValueOrDefault(group)?.Started;

    private bool IsMember(string peer) =>
        _groups.Values.Any(group => group.Started?.Peers is { } peers && (peers.Contains(peer) || peers.Trusts(peer)));
}
