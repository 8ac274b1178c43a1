using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Raft;
using Hello = Orleans.Replication.Network.Rpc.Hello;

namespace Orleans.Replication.Cluster.Joining;

/// <summary>
/// Asks the silos in <see cref="RaftReplicationOptions.JoinAddresses"/> every 5 seconds to add this silo to the groups that it has never been a member of. A silo that was removed from a group
/// does not ask, because an operator removed it on purpose.
/// </summary>
internal sealed partial class JoinClient(
    ISiloTransport transport,
    IReplicationHost host,
    IOptions<RaftReplicationOptions> options,
    KnownSets sets,
    IOptions<ClusterOptions> cluster,
    [SiloClock] TimeProvider time,
    LifecycleLoops loops,
    ILoggerFactory loggers) : IAsyncDisposable
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan StartInterval = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(5);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.JoinClient);
    private readonly RequestTimeouts<string> _timeouts = new(RequestTimeout, time);
    private readonly CancellationTokenSource _stopping = new();
    private readonly ConcurrentDictionary<(string, FailureKind), byte> _logged = new();
    private Task _asking = Task.CompletedTask;
    private Task _introducing = Task.CompletedTask;

    /// <summary>Why the last request to join was refused; null if it was not, and when this silo is a member.</summary>
    public string? Refusal { get; private set; }

    /// <summary>Starts to send requests if there is a <see cref="RaftReplicationOptions.JoinToken"/>. Without a token, an operator must add this silo.</summary>
    public void Begin(ClusterPeers members)
    {
        if (options.Value.JoinTokens() is { IsSet: true } token)
            _asking = loops.Run("requests to join", _ => AskAsync(members, token), _stopping.Token);
    }

    /// <summary>
    /// A founder takes itself for a member, but a group that was recovered on another silo has dropped it. So it asks to join
    /// the groups that it has no data of, if it still waits while the cluster serves.
    /// </summary>
    public void BeginAsFounder(Func<IReadOnlyList<RaftPeer>> findServing)
    {
        if (options.Value.JoinTokens() is { IsSet: true } token)
            _asking = loops.Run("requests to join", _ => AskAsFounderAsync(findServing, token), _stopping.Token);
    }

    /// <summary>Starts to prove the token to the voters of groups without a leader (<see cref="ProvenPeers"/>).</summary>
    public void BeginIntroductions()
    {
        if (options.Value.JoinTokens() is { IsSet: true } token)
            _introducing = loops.Run("introductions to voters", _ => IntroduceAsync(token), _stopping.Token);
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        await Task.WhenAll(_asking, _introducing).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private async Task AskAsync(ClusterPeers members, RpcToken token)
    {
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        for (List<string> doubted = []; ;)
        {
            var groups = FindGroupsToJoin();
            if (groups is not null)
            {
                // The leader may have failed with the entry that adds this silo. Wait one more interval before asking again: a
                // silo that was added, and removed while it was down, learns that first.
                var before = doubted;
                doubted = [.. host.Groups.Where(IsAdditionInDoubt).Select(group => group.Name)];
                groups.AddRange(doubted.Intersect(before));
                if (groups.Count + doubted.Count == 0)
                {
                    Refusal = null;
                    return;
                }
            }

            if (groups is { Count: > 0 })
            {
                var request = new JoinRequest();
                (options.Value.Standby ? request.StandbyAddresses : request.Addresses).Add(SiloEndPoint.Announce(transport));
                await Task.WhenAll(members.Addresses.Keys.Where(peer => peer != transport.PeerId).Select(peer => AskAsync(peer, groups, request, token))).ConfigureAwait(false);
            }

            await Task.Delay(groups is null ? StartInterval : Interval, time, _stopping.Token).ConfigureAwait(false);
        }
    }

    private async Task AskAsFounderAsync(Func<IReadOnlyList<RaftPeer>> findServing, RpcToken token)
    {
        for (List<string> before = []; ;)
        {
            await Task.Delay(Interval, time, _stopping.Token).ConfigureAwait(false);
            var serving = findServing();
            var waiting = serving.Count > 0 ? FindWaitingGroups() : [];
            var groups = waiting.Intersect(before).ToList();
            before = waiting;
            if (groups.Count == 0)
            {
                Refusal = null;
                continue;
            }

            var request = new JoinRequest();
            (options.Value.Standby ? request.StandbyAddresses : request.Addresses).Add(SiloEndPoint.Announce(transport));
            await Task.WhenAll(serving.Select(peer => AskAsync(peer.Id, groups, request, token))).ConfigureAwait(false);
        }
    }

    private List<string> FindWaitingGroups()
    {
        try
        {
            return [.. host.Groups.Where(group => group.Replica is { WaitsFor: not null, QuarantineReason: null })
                .Select(group => group.GetStatus()).Where(status => status is { Leader: null, Role: not RaftRole.Removed })
                .Select(status => status.Name).Where(name => !sets.IsShard(name))];
        }
        catch (Exception error) when (error is ReplicationUnavailableException or GroupUnavailableException)
        {
            return [];
        }
    }

    private bool IsAdditionInDoubt(RaftGroup group) =>
        group is { IsAdditionInDoubt: true, Role: not RaftRole.Removed } && !sets.IsShard(group.Name);

    private async Task IntroduceAsync(RpcToken token)
    {
        for (List<string> before = []; ;)
        {
            await Task.Delay(Interval, time, _stopping.Token).ConfigureAwait(false);

            // An ordinary election needs no proof, so wait until two checks in a row have found no leader.
            var voters = FindVotersWithoutLeader();
            await Task.WhenAll(voters.Intersect(before).Select(peer => AskAsync(peer, [string.Empty], new() { Introduces = true }, token)))
                .ConfigureAwait(false);
            before = voters;
        }
    }

    private List<string> FindVotersWithoutLeader()
    {
        try
        {
            return [.. host.Groups.Select(group => group.GetStatus()).Where(status => status is { Leader: null, Role: RaftRole.Follower })
                .SelectMany(status => status.Members).Select(member => member.Id).Where(id => id != transport.PeerId)];
        }
        catch (Exception error) when (error is ReplicationUnavailableException or GroupUnavailableException)
        {
            return [];
        }
    }

    /// <returns>The groups that this silo is not, and never was, a member of; null before replication has started.</returns>
    private List<string>? FindGroupsToJoin()
    {
        try
        {
            return [.. host.Groups.Select(group => group.GetStatus()).Where(IsToJoin).Select(status => status.Name)];
        }
        catch (ReplicationUnavailableException)
        {
            return null;
        }

        // The shard map decides who joins a shard.
        bool IsToJoin(RaftGroupStatus status) => !sets.IsShard(status.Name) && status.Role != RaftRole.Removed && status.Members.All(member => member.Id != host.PeerId);
    }

    /// <summary>Sends one silo a request for each group. Throws only when this silo stops.</summary>
    private async Task AskAsync(string peer, List<string> groups, JoinRequest request, RpcToken token)
    {
        try
        {
            foreach (var group in groups)
            {
                var hello = new Hello { Version = Hello.CurrentVersion, Cluster = options.Value.ClusterId ?? cluster.Value.ClusterId, Group = group };
                hello.Speaks = (uint)options.Value.NewestVersion;
                var reply = await _timeouts.AskAsync(peer, stop => SendAsync(hello, stop), _stopping.Token).ConfigureAwait(false);
                if (!request.Introduces)
                    Log(peer, reply.Failure);
            }
        }
        catch (Exception error) when (error is IOException or InvalidDataException or TimeoutException)
        {
            LogFailed(error, peer);
        }

        async Task<JoinReply> SendAsync(Hello hello, CancellationToken cancellationToken)
        {
            var exchange = await transport.OpenAsync<JoinReply>(peer, cancellationToken).ConfigureAwait(false);
            await using (exchange.ConfigureAwait(false))
                return await exchange.AskAsync(token, hello, request, cancellationToken).ConfigureAwait(false);
        }
    }

    private void Log(string peer, Failure? failure)
    {
        var refusal = Refusal = failure?.Message;
        if (!_logged.TryAdd((peer, failure?.Kind ?? FailureKind.Unspecified), 0))
            return;
        if (refusal is null)
            LogWaiting(peer);
        else
            LogRefused(failure is { Kind: FailureKind.Unavailable or FailureKind.Busy } ? LogLevel.Information : LogLevel.Warning, peer, refusal);
    }

    [LoggerMessage(Level = LogLevel.Information, Message = "This silo asked {Peer} to join, and waits until it is added.")]
    private partial void LogWaiting(string peer);

    [LoggerMessage(Message = "{Peer} refused this silo's request to join: {Reason} This silo will retry.")]
    private partial void LogRefused(LogLevel level, string peer, string reason);

    [LoggerMessage(Level = LogLevel.Debug, Message = "Could not ask {Peer} to let this silo join")]
    private partial void LogFailed(Exception exception, string peer);
}
