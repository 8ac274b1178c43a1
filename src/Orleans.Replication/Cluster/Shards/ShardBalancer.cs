using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Sites;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Rules;

namespace Orleans.Replication.Cluster.Shards;

/// <summary>
/// Changes the <see cref="ShardMap"/>s on the silo that leads the group <c>default</c>. It regularly asks all silos which
/// shards they lead, and writes the next map of <see cref="ShardPlan"/>. A silo that does not answer is away at first. It is
/// lost after <see cref="RaftOptions.DeadVoterGracePeriod"/>. The group measures this time, across changes of its leader.
/// </summary>
internal sealed partial class ShardBalancer(
    ILocalReplicas host, ISiloTransport transport, GroupIdentities identities, FolderSurvey survey, SiteTable sites,
    IOptions<RaftReplicationOptions> options, KnownSets sets, [SiloClock] TimeProvider time, ILoggerFactory loggers)
{
    /// <summary>The maximum number of shards that receive a replica at the same time. It limits the network and disk load of the moves.</summary>
    private const int MaxMoves = 4;

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(2);

    /// <summary>The time without an answer after which a silo is away. It is longer than a lost request and an election.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(5);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.ShardBalancer);
    private readonly RequestTimeouts<string> _timeouts = new(RequestTimeout, time);
    private readonly Dictionary<string, long> _answeredAt = [];
    private long _term;

    /// <summary>Set if the last round has found all shards in order: its time, and the last entry of the group <c>default</c> that it has seen.</summary>
    private (long At, long Index)? _settled;

    /// <summary>The reports of this silo about shards that are not founded yet, by the names of the shards (<see cref="ShardFacts.Prepared"/>).</summary>
    public ConcurrentDictionary<string, FounderReport> Prepared { get; } = [];

    /// <summary>Runs until the token is cancelled.</summary>
    [SuppressMessage("Design", "CA1031", Justification = "The next round tries again.")]
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        while (!cancellationToken.IsCancellationRequested)
        {
            try
            {
                var group = host.GetGroup(ReplicationGroups.Default);
                if (group is { IsServing: true, LedMembers: { } members })
                    await BalanceAsync(group, members, cancellationToken).ConfigureAwait(false);
            }
            catch (Exception error) when (!cancellationToken.IsCancellationRequested)
            {
                LogFailed(error);
            }

            await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Returns the shards that this silo leads, and its folders for those that are not founded yet.</summary>
    public StatusReply DescribeLocal() => new()
    {
        PeerId = host.PeerId,
        Groups = { DescribeLed() },
        Prepared = { Prepared.Select(shard => new PreparedShard
        {
            Name = shard.Key,
            Folder = shard.Value.Folder,
            Restored = shard.Value.Restored,
            Member = shard.Value.State == FounderState.Member,
        }) },
    };

    /// <summary>
    /// Returns the shards that this silo leads, with their members, but without the copies on standbys.
    /// <see cref="GroupStatus.WaitsFor"/> is set while a change of the members is not committed.
    /// </summary>
    private IEnumerable<GroupStatus> DescribeLed() => host.Groups
        .Where(group => group is { Role: RaftRole.Leader, IsServing: true } && sets.IsShard(group.Name)).Select(group =>
    {
        var status = group.GetStatus();
        var members = group.LedMembers;
        return new GroupStatus
        {
            Name = group.Name,
            Term = status.Term,
            Incarnation = status.Incarnation ?? string.Empty,
            Leader = host.PeerId,
            WaitsFor = members is null ? "A change of the members is not committed yet." : string.Empty,
            Members =
            {
                (members ?? status.Members).Where(member => member.Role == RaftMemberRole.Voter || !IsStandby(member.Id))
                    .Select(member => new MemberStatus { PeerId = member.Id, Role = member.Role.ToString() }),
            },
        };
    });

    /// <summary>Describes all shards, for operators. Asks every silo.</summary>
    /// <exception cref="RaftException">The replica of the group <c>default</c> is out of service.</exception>
    public Task<ShardsReply> DescribeAsync(CancellationToken cancellationToken) => DescribeAsync(isPatient: false, cancellationToken);

    /// <inheritdoc cref="DescribeAsync(CancellationToken)"/>
    /// <param name="isPatient">Whether slow silos get more time.</param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    public async Task<ShardsReply> DescribeAsync(bool isPatient, CancellationToken cancellationToken)
    {
        if (sets.All.Count == 0)
            return new ShardsReply { Silos = { host.PeerId } };
        var group = host.GetGroup(ReplicationGroups.Default);
        var silos = group.GetStatus().Members;
        var (answered, leaders, _) = await CollectAsync(silos, isPatient, cancellationToken).ConfigureAwait(false);
        var (led, _) = await ChooseAsync(leaders, prepared: null, cancellationToken).ConfigureAwait(false);
        var reply = new ShardsReply { Silos = { answered }, Standbys = { sites.Current.Standbys } };
        foreach (var set in sets.Kept.Order(StringComparer.Ordinal))
        {
            if (ShardMaps.Find(group, set) is not var (map, _))
                continue;
            reply.Leaving.AddRange(map.Leaving.Except(reply.Leaving));
            for (var i = 0; i < map.Shards.Length; i++)
            {
                var name = ShardSets.GroupOf(set, i);
                var status = led.GetValueOrDefault(name);
                reply.Shards.Add(new ShardStatus
                {
                    Name = name,
                    Silos = { map.Shards[i].Silos },
                    Leader = status?.Leader ?? string.Empty,
                    Members = { status?.Members ?? [] },
                    State = StateOf(map.Shards[i], status, Math.Min(map.Replicas, silos.Count(silo => !IsStandby(silo.Id))), answered),
                });
            }
        }

        return reply;
    }

    /// <summary>Sets whether the replicas of a silo should move to other silos, because an operator will remove it from the cluster.</summary>
    /// <exception cref="ArgumentException">The silo is not in the cluster.</exception>
    /// <exception cref="RaftException">The group <c>default</c> is unavailable.</exception>
    public async Task SetLeavingAsync(string silo, bool leaves, CancellationToken cancellationToken)
    {
        var group = host.GetGroup(ReplicationGroups.Default);

        // A replica that is behind could take the request for done.
        await group.ReadBarrierAsync(cancellationToken).ConfigureAwait(false);
        if (leaves && group.GetStatus().Members.All(member => member.Id != silo))
            throw new ArgumentException($"'{silo}' is not a silo of this cluster.", nameof(silo));
        foreach (var set in sets.All.Keys)
        {
            CommandResult result;
            do
            {
                if (ShardMaps.Find(group, set) is not var (map, version) || map.Leaving.Contains(silo) == leaves)
                    break;
                result = await WriteAsync(group, set, map with { Leaving = leaves ? map.Leaving.Add(silo) : map.Leaving.Remove(silo) }, version, cancellationToken).ConfigureAwait(false);
            }
            while (result.Status == CommandStatus.VersionMismatch);
        }
    }

    /// <summary>Chooses the leader that the map follows for each shard, and the reports that it founds a new shard with.</summary>
    /// <param name="leaders">The reports of the silos that lead a shard.</param>
    /// <param name="prepared">The reports about new shards; null to only describe the shards that the map has.</param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    private async Task<(Dictionary<string, GroupStatus> Led, Dictionary<string, IEnumerable<FounderReport>> Prepared)> ChooseAsync(
        ILookup<string, GroupStatus> leaders, ILookup<string, FounderReport>? prepared, CancellationToken cancellationToken)
    {
        var (led, kept) = (new Dictionary<string, GroupStatus>(), new Dictionary<string, IEnumerable<FounderReport>>());
        ClusterFolders? folders = null;
        foreach (var set in sets.All.Keys)
        {
            foreach (var (i, shard) in (ShardMaps.Find(host.GetGroup(ReplicationGroups.Default), set)?.Map.Shards ?? []).Index())
            {
                var name = ShardSets.GroupOf(set, i);
                var isContested = prepared is not null && ShardSuccession.IsContested(shard, leaders[name], prepared[name]);
                if (isContested)
                    folders ??= await survey.AskAllAsync(cancellationToken).ConfigureAwait(false);
                if (ShardSuccession.ChooseLeader(name, shard, leaders[name], folders, identities.Find(name)) is { } chosen)
                    led[name] = chosen;
                if (prepared is null)
                    continue;
                kept[name] = ShardSuccession.KeepLatest(name, prepared[name], folders);
                identities.SetAlarm($"new {name}", !isContested || shard.Genesis is not null || kept[name].Any() ? null
                    : $"The silos have several incarnations of shard '{name}': {string.Join(", ", ShardSuccession.IncarnationsIn(prepared[name]))}. "
                        + $"The shard is not available until you choose one: 'orleans-replication incarnations adopt {name} INCARNATION'.");
            }
        }

        return (led, kept);
    }

    private static string StateOf(Shard shard, GroupStatus? led, int replicas, HashSet<string> running)
    {
        if (led is null)
            return shard.Genesis is null ? ShardStates.New : ShardStates.WithoutLeader;
        var voters = led.Members.Where(member => member.Role == nameof(RaftMemberRole.Voter)).Select(member => member.PeerId).ToHashSet();
        if (voters.Count(running.Contains) < replicas)
            return ShardStates.UnderReplicated;
        return led.WaitsFor.Length == 0 && led.Members.Count == shard.Silos.Length && voters.SetEquals(shard.Silos) ? ShardStates.Ok : ShardStates.Moving;
    }

    private static ValueTask<CommandResult> WriteAsync(RaftGroup group, string set, ShardMap map, long version, CancellationToken cancellationToken) =>
        group.ProposeAsync(new Command(ShardTable.TableName, ShardTable.Key(set), ShardTable.Encode(map), version), cancellationToken);

    /// <summary>Asks all silos for the shards that they lead or can found.</summary>
    /// <returns>The silos that have answered, the reports of the leaders, and the folders for shards that are not founded
    /// yet by the names of the shards.</returns>
    private async Task<(HashSet<string> Answered, ILookup<string, GroupStatus> Leaders, ILookup<string, FounderReport> Prepared)> CollectAsync(
        IReadOnlyList<RaftMember> silos, bool isPatient, CancellationToken cancellationToken)
    {
        var answers = await Task.WhenAll(silos.Select(silo => AskAsync(silo.Id, isPatient, cancellationToken))).ConfigureAwait(false);
        return (
            silos.Zip(answers).Where(answer => answer.Second is not null).Select(answer => answer.First.Id).ToHashSet(),
            answers.SelectMany(answer => answer?.Groups ?? []).ToLookup(led => led.Name),
            silos.Zip(answers).SelectMany(answer => answer.Second?.Prepared ?? [], (answer, shard) => (Silo: answer.First.Id, Shard: shard)).ToLookup(
                folder => folder.Shard.Name, folder => new FounderReport(folder.Silo, folder.Shard.Member ? FounderState.Member : FounderState.Ready) { Folder = folder.Shard.Folder, Restored = folder.Shard.Restored }));
    }

    private async Task BalanceAsync(RaftGroup group, IReadOnlyList<RaftMember> members, CancellationToken cancellationToken)
    {
        var status = group.GetStatus();
        if (status.Term != _term)
        {
            _term = status.Term;
            _answeredAt.Clear();
        }

        // While nothing changes, ask the silos less often. A connection counts as an answer in between.
        if (_settled is var (at, index) && index == status.AppliedIndex && time.GetElapsedTime(at) < Patience
            && members.All(member => transport.Reaches(member.Id)))
        {
            foreach (var member in members)
                _answeredAt[member.Id] = time.GetTimestamp();
            return;
        }

        // A map that has changed since is not written: the reports may be about the incarnation that it has replaced.
        var maps = sets.Kept.ToDictionary(name => name, name => ShardMaps.Find(group, name));
        var (answered, leaders, reports) = await CollectAsync(members, isPatient: true, cancellationToken).ConfigureAwait(false);
        var (led, prepared) = await ChooseAsync(leaders, reports, cancellationToken).ConfigureAwait(false);
        foreach (var silo in answered)
            _answeredAt[silo] = time.GetTimestamp();

        _settled = answered.Count == members.Count ? (time.GetTimestamp(), status.AppliedIndex) : null;
        var silos = members.ToDictionary(member => member.Id, member => PresenceOf(group, member.Id));
        foreach (var (name, set) in sets.All)
        {
            if (maps.GetValueOrDefault(name) is not var (map, version))
                continue;
            if (map.Shards.Where((shard, i) => StateOf(shard, led.GetValueOrDefault(ShardSets.GroupOf(name, i)), shard.Silos.Length, answered) != ShardStates.Ok).Any())
                _settled = null;
            var wanted = map with { Replicas = set.Replicas, Leaving = [.. map.Leaving.Where(silos.ContainsKey)] };
            var next = ShardPlan.Next(wanted, new()
            {
                Silos = silos.ToDictionary(silo => silo.Key, silo => silo.Value == SiloPresence.Active && map.Leaving.Contains(silo.Key) ? SiloPresence.Leaving : silo.Value),
                Groups = [.. Enumerable.Range(0, map.Shards.Length).Select(shard => ReadMembers(led.GetValueOrDefault(ShardSets.GroupOf(name, shard))))],
                Incarnations = [.. Enumerable.Range(0, map.Shards.Length).Select(shard => led.GetValueOrDefault(ShardSets.GroupOf(name, shard))?.Incarnation)],
                Prepared = [.. Enumerable.Range(0, map.Shards.Length).Select(shard => prepared[ShardSets.GroupOf(name, shard)])],
                Zones = sites.Current.Zones,
                MaxMoves = Math.Max(1, MaxMoves / sets.All.Count),
            });
            if (ReferenceEquals(next, wanted) && map.Replicas == wanted.Replicas && map.Leaving.Length == wanted.Leaving.Length)
                continue;
            var result = await WriteAsync(group, name, next, version, cancellationToken).ConfigureAwait(false);
            if (result.Status == CommandStatus.Ok)
                LogMoves(name, map, next);
        }
    }

    private bool IsStandby(string silo) => sites.Current.Standbys.Contains(silo);

    private SiloPresence PresenceOf(RaftGroup group, string silo)
    {
        var unanswered = _answeredAt.TryGetValue(silo, out var at) ? time.GetElapsedTime(at) : TimeSpan.MaxValue;
        if (unanswered < Patience)
            return IsStandby(silo) ? SiloPresence.Leaving : SiloPresence.Active;

        // A silo can answer this class while its replica of the group is out of service, so both times must have passed.
        var grace = options.Value.DeadVoterGracePeriod;
        return unanswered >= grace && group.SilenceOf(silo) >= grace ? SiloPresence.Lost : SiloPresence.Away;
    }

    private static Dictionary<string, RaftMemberRole>? ReadMembers(GroupStatus? group) =>
        group is { WaitsFor.Length: 0 } ? group.Members.ToDictionary(member => member.PeerId, member => Enum.Parse<RaftMemberRole>(member.Role)) : null;

    /// <summary>Asks a silo which shards it leads or can found.</summary>
    /// <param name="isPatient">Whether a connected silo gets more than <see cref="RequestTimeout"/> when it has been slow.</param>
    /// <returns>Null if the silo does not answer.</returns>
    private async Task<StatusReply?> AskAsync(string silo, bool isPatient, CancellationToken cancellationToken)
    {
        if (silo == host.PeerId)
            return DescribeLocal();
        var timeouts = isPatient && transport.IsConnected(silo) ? _timeouts : new(RequestTimeout, time);
        var response = await transport.AskSiloAsync(silo, new() { LedShards = new() }, timeouts, cancellationToken).ConfigureAwait(false);
        if (response.Failure is { } failure)
            LogSilent(silo, failure.Message);
        return response.Status;
    }

    private void LogMoves(string set, ShardMap before, ShardMap after)
    {
        for (var i = 0; i < after.Shards.Length; i++)
        {
            var (old, now) = (before.Shards[i].Silos, after.Shards[i].Silos);
            if (old.SequenceEqual(now))
                continue;
            var (shard, from, to) = (ShardSets.GroupOf(set, i), string.Join(" and ", old.Except(now)), string.Join(" and ", now.Except(old)));
            if (from.Length == 0)
                LogPlaced(shard, to);
            else
                LogMoved(shard, from, to.Length == 0 ? "no other silo" : to);
        }
    }

    [LoggerMessage(Level = LogLevel.Information, Message = "Shard '{Shard}' gets a replica on {Silos}.")]
    private partial void LogPlaced(string shard, string silos);

    [LoggerMessage(Level = LogLevel.Information, Message = "A replica of shard '{Shard}' moves from {From} to {To}.")]
    private partial void LogMoved(string shard, string from, string to);

    [LoggerMessage(Level = LogLevel.Debug, Message = "Silo {Silo} did not report its shards: {Reason}")]
    private partial void LogSilent(string silo, string reason);

    [LoggerMessage(Level = LogLevel.Warning, Message = "The shard maps could not be checked. The next check is in a second.")]
    private partial void LogFailed(Exception exception);
}
