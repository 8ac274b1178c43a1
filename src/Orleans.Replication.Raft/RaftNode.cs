using System.Collections.Frozen;
using System.Globalization;
using System.Net;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Migration;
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
        _groups = hosted.ToFrozenDictionary(group => group.Name, Create);
        _logger = loggerFactory.CreateLogger<RaftNode>();
        var channels = new ChannelServer(options.ClusterId, FindReplica, IsMember, new RefusalLog(_logger), _time);
        _raftServer = new ConnectionServer(options.RaftListener, options.IdentifyPeer, channels.ServeAsync, _logger, MaxConnections);
        _groupServer = new ConnectionServer(options.GroupListener, options.IdentifyPeer, channels.ServeAsync, _logger, MaxConnections);
    }

    /// <summary>The groups, by name. They serve between <see cref="StartAsync"/> and <see cref="StopAsync"/>.</summary>
    public IReadOnlyDictionary<string, RaftGroup> Groups => _groups;

    internal LogHolder Logs => _logs;

    /// <summary>Opens the folders, applies the committed entries, and starts to take part in the groups. Does not wait for a leader.</summary>
    /// <exception cref="RaftStorageException">A folder cannot be used.</exception>
    /// <exception cref="NotSupportedException">The application uses another version of DotNext.Net.Cluster that does not fit.</exception>
    public async Task StartAsync(CancellationToken cancellationToken = default)
    {
        await _changing.EnterWriteLockAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            ObjectDisposedException.ThrowIf(_stopped, this);
            if (_started)
                return;
            Format1Folder.RefuseAny(_options.DataDirectory);
            EngineFields.Require();
            _logs.FolderVersion.Open(_groups.Values.Select(group => group.NewestVersion).DefaultIfEmpty(ClusterVersions.Newest).Max());
            PrivateFile.ProtectDataFolder(_options.DataDirectory, GroupFolder.GroupsIn(_options.DataDirectory), _logger);
            GroupFolder.DeleteRemoved(_options.DataDirectory);
            foreach (var group in _groups.Values)
                await group.StartAsync(cancellationToken).ConfigureAwait(false);
            _raftServer.Start();
            _groupServer.Start();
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
    public async Task RemoveGroupAsync(string name, CancellationToken cancellationToken = default)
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
            GroupFolder.Remove(_options.DataDirectory, name);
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

    private RaftGroup Create(RaftGroupOptions group) => new(_options, group, _logs, _connections, _heartbeats, _loggers, _time, _stopping.Token);

    private GroupReplica? FindReplica(string group) => _groups.GetValueOrDefault(group)?.Started;

    private bool IsMember(string peer) => _groups.Values.Any(group => group.Started?.Peers.Contains(peer) == true);
}

/// <summary>The settings of a <see cref="RaftNode"/> and its transport.</summary>
public sealed class RaftNodeOptions
{
    /// <summary>The cluster's name: 1 to 128 characters. Messages of other clusters are refused (SAFETY 13).</summary>
    public required string ClusterId { get; init; }

    /// <summary>This member. The transport must authenticate it to other members with the same id.</summary>
    public required RaftPeer Local { get; init; }

    /// <summary>The folder that contains the folders of all groups. Created if it does not exist.</summary>
    public required string DataDirectory { get; init; }

    /// <summary>Opens connections for Raft messages. It should fail at once for a peer that is known to be unreachable.</summary>
    public required IConnectionFactory RaftConnections { get; init; }

    /// <summary>Accepts connections for Raft messages. The node disposes it.</summary>
    public required IConnectionListener RaftListener { get; init; }

    /// <summary>Opens connections for proposals, read indexes and status requests.</summary>
    public required IConnectionFactory GroupConnections { get; init; }

    /// <summary>Accepts connections for proposals, read indexes and status requests. The node disposes it.</summary>
    public required IConnectionListener GroupListener { get; init; }

    /// <summary>Returns the id of the peer at the other end of an accepted connection, as authenticated by the transport. If it returns null, the connection is refused.</summary>
    public required Func<ConnectionContext, string?> IdentifyPeer { get; init; }

    /// <summary>
    /// Converts a member's address to the text that the group's log stores. The default supports <see cref="IPEndPoint"/> and <see cref="DnsEndPoint"/>. Must be the same on all
    /// members.
    /// </summary>
    public Func<EndPoint, string> FormatEndPoint { get; init; } = EndPointText.Format;

    /// <summary>Parses the text that <see cref="FormatEndPoint"/> returns. Throws <see cref="FormatException"/> for any other text.</summary>
    public Func<string, EndPoint> ParseEndPoint { get; init; } = EndPointText.Parse;

    /// <exception cref="ArgumentException">An option is invalid. The message contains the valid values.</exception>
    internal void Validate()
    {
        RaftOptions.Require(ClusterId, ClusterId.Length is >= 1 and <= 128, "1 to 128 characters");
        RaftOptions.Require(Local.Id, Local.Id.Length is >= 1 and <= 256, "an id of 1 to 256 characters", nameof(Local));
        RaftOptions.Require(DataDirectory, DataDirectory.Length > 0, "a folder");
    }
}

/// <summary>A member of a Raft group: its id and its address.</summary>
/// <param name="Id">
/// The member's id, for example a libp2p peer id. It does not change when the address changes. The transport must authenticate the other end of a connection with this id. Ids are
/// compared ordinally.
/// </param>
/// <param name="EndPoint">The member's address, in a form that the connection factory accepts. The group does not interpret it.</param>
public sealed record RaftPeer(string Id, EndPoint EndPoint)
{
    /// <inheritdoc/>
    public override string ToString() => Id;
}

/// <summary>Converts the two address types of .NET to and from the text that the group's log stores.</summary>
internal static class EndPointText
{
    /// <summary>Converts an address to text: <c>ip 10.0.0.2:4001</c> or <c>dns host:4001</c>.</summary>
    /// <exception cref="NotSupportedException">The address has another type.</exception>
    public static string Format(EndPoint endPoint) => endPoint switch
    {
        IPEndPoint ip => $"ip {ip}",
        DnsEndPoint dns => string.Create(CultureInfo.InvariantCulture, $"dns {dns.Host}:{dns.Port}"),
        _ => throw new NotSupportedException(
            $"An end point of type {endPoint.GetType()} cannot be written to the log. Set {nameof(RaftNodeOptions)}.{nameof(RaftNodeOptions.FormatEndPoint)} "
            + $"and {nameof(RaftNodeOptions.ParseEndPoint)}."),
    };

    /// <exception cref="FormatException">The text was not written by <see cref="Format"/>.</exception>
    public static EndPoint Parse(string text)
    {
        if (text.StartsWith("ip ", StringComparison.Ordinal))
            return IPEndPoint.Parse(text[3..]);
        var colon = text.LastIndexOf(':');
        return text.StartsWith("dns ", StringComparison.Ordinal) && colon > 4 && ushort.TryParse(text[(colon + 1)..], NumberStyles.None, CultureInfo.InvariantCulture, out var port)
            ? new DnsEndPoint(text[4..colon], port)
            : throw new FormatException($"'{text}' is not a valid member address.");
    }
}
