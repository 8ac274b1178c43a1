using Google.Protobuf;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Backups;
using Orleans.Replication.Cluster.Backups.Schedule;
using Orleans.Replication.Cluster.Catalog;
using Orleans.Replication.Cluster.Leaving;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Cluster.Moves;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Cluster.Sites;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Messages;
using MemberChange = Orleans.Replication.Cluster.Messages.MemberChange;

namespace Orleans.Replication.Cluster.Administration;

/// <summary>
/// Serves the requests of <c>orleans-replication</c>, behind the <see cref="OperatorGate"/>. Its own
/// <see cref="Callers"/> are those with all rights.
/// </summary>
internal sealed partial class AdminService(
    IReplicationHost host, ReplicationManager manager, IOptions<RaftReplicationOptions> options,
    KnownSets sets, ILoggerFactory loggers, ShardBalancer? shards = null,
    ISiloTransport? transport = null,
    CatalogCommands? catalog = null, IncarnationRequests? incarnations = null, SiloRemoval? removal = null,
    ClusterCompaction? compaction = null, IDataRequests? data = null, ClusterBackup? backups = null, StoreMigrations? stores = null,
    MoveCommands? moves = null, BackupStatusReader? schedule = null, ISiloOverview? overview = null, IStreamAdministration? streams = null,
    SiteTable? sites = null, SiteKeeper? site = null, StopCheck? stops = null, IRuleAdministration? rules = null,
    Departure? departure = null)
    : RpcService<AdminRequest, AdminResponse>
{
    private static readonly TimeSpan MaxPatience = TimeSpan.FromMinutes(10);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.AdminService);

    public override RpcCallers Callers { get; } = new()
    {
        Members = true,
        Administrators = options.Value.Administrators.Select(ClusterPeers.ParseId).ToHashSet(),
        Token = options.Value.AdminTokens(),
    };

    /// <remarks>A line of an import can have the largest state twice: as JSON, and in base64.</remarks>
    public override int MaxRequestBytes => (4 * options.Value.MaxCommandBytes) + (4 << 20);

    /// <remarks>An import has three requests on their way, and each may still count for a moment after its answer.</remarks>
    public override int MaxStreamsPerPeer => 16;

    public override long MaxHeldBytes => base.MaxHeldBytes + (3L * MaxRequestBytes);

    public override string KindOf(AdminRequest request) => request.KindCase.ToString();

    public override async ValueTask<AdminResponse?> AnswerAsync(RpcCall<AdminResponse> call, AdminRequest request, CancellationToken cancellationToken)
    {
        var group = call.GroupName;
        if (options.Value.StaysOutOfOrleans && NeedsOrleans(request))
        {
            throw new ArgumentException(
                "This silo is a standby that does not join Orleans, so it does not know the grains and the settings of the "
                + "other silos. Nothing was changed. Name one of them with --at.");
        }

        if (request.KindCase == AdminRequest.KindOneofCase.LedShards)
        {
            // Without an answer, the silo gets no replicas, which it could not open, or which belong into another zone.
            if (site is { IsPending: true } && !host.Groups.Any(replica => sets.IsShard(replica.Name)))
                throw new ReplicationUnavailableException("This silo has not recorded its zone yet.");
            return shards is not null && sets.All.Count > 0
                ? new AdminResponse { Status = shards.DescribeLocal() }
                : throw new ReplicationUnavailableException($"This silo has no {nameof(RaftReplicationOptions.Shards)} in its options. Write the same on every silo.");
        }

        if (request.KindCase == AdminRequest.KindOneofCase.Folders && incarnations is not null)
            return new AdminResponse { Folders = incarnations.DescribeFolders() };
        if (request.Overview is not null && overview is not null)
            return new() { Overview = await overview.DescribeAsync(request.Overview, cancellationToken).ConfigureAwait(false) };
        if (request.Status is { OnlyNames: true } && overview is not null)
            return new() { Status = new() { SiloNames = { await overview.FindNamesAsync(cancellationToken).ConfigureAwait(false) } } };
        if (request.CanStop is { } stop && stops is not null)
            return new AdminResponse { CanStop = await stops.AnswerAsync(stop, () => Describe(string.Empty), cancellationToken).ConfigureAwait(false) };
        if (request.Streams is not null)
            return new AdminResponse { Streams = streams is null ? new() : await streams.DescribeAsync(cancellationToken).ConfigureAwait(false) };
        if (request.Rules is { KindCase: RulesRequest.KindOneofCase.None } && rules is not null)
        {
            var described = await rules.AnswerAsync(request.Rules, cancellationToken).ConfigureAwait(false);
            if (request.WithIndexSizes)
                await rules.AddSizesAsync(described.Indexes, cancellationToken).ConfigureAwait(false);
            return new AdminResponse { Rules = described };
        }

        if (request.Data is not null && data is not null)
            return new AdminResponse { Data = await data.AnswerAsync(call, request.Data, cancellationToken).ConfigureAwait(false) };
        if (request.Move is not { Action: MoveAction.Show })
            LogRequest(request.KindCase, group, call.Peer);
        call.MayHaveChanged = true;
        switch (request.KindCase)
        {
            case AdminRequest.KindOneofCase.Status:
                return new AdminResponse { Status = Describe(group) };
            case AdminRequest.KindOneofCase.Catalog when catalog is not null:
                return new AdminResponse { Catalog = await catalog.AnswerAsync(request.Catalog, cancellationToken).ConfigureAwait(false) };
            case AdminRequest.KindOneofCase.Compact when compaction is not null:
                return new AdminResponse { Compact = await compaction.AnswerAsync(call, request.Compact, cancellationToken).ConfigureAwait(false) };
            case AdminRequest.KindOneofCase.Move when moves is not null:
                return new AdminResponse { Move = await moves.AnswerAsync(request.Move, cancellationToken).ConfigureAwait(false) };
            case AdminRequest.KindOneofCase.Transfer:
                var to = request.Transfer.To.Length == 0 ? null : request.Transfer.To;
                var wasLeader = to is not null && host.Groups.Any(one => one.Name == group && one.GetStatus().Leader == to);
                await manager.TransferLeadershipAsync(group, to, cancellationToken).ConfigureAwait(false);
                return new AdminResponse { Done = new() { WasLeader = wasLeader } };
            case AdminRequest.KindOneofCase.Snapshot:
                return Done(await manager.TakeSnapshotAsync(group, cancellationToken).ConfigureAwait(false));
            case AdminRequest.KindOneofCase.Backup:
                call.RequireVersion(call.Group.ClusterVersion, "The backup has a new format. The tool");
                if (request.Backup.Whole && backups is not null)
                    return Done((await backups.SendAsync(call, cancellationToken).ConfigureAwait(false)).Groups[0].Index);
                if (!request.Backup.Stale)
                    stores?.RequireCopied(sets.SetOf(group) ?? group);
                var destination = new ChunkStream(call.SendAsync);
                await using (destination.ConfigureAwait(false))
                    return Done((await manager.BackupAsync(group, destination, request.Backup.Stale, cancellationToken).ConfigureAwait(false)).Index);
            case AdminRequest.KindOneofCase.Incarnations when incarnations is not null:
                return new AdminResponse { Incarnations = await incarnations.AnswerAsync(request.Incarnations, cancellationToken).ConfigureAwait(false) };
            case AdminRequest.KindOneofCase.Member when request.Member.Change == MemberChange.Remove:
                return Done(await RemoveAsync(call, request.Member, cancellationToken).ConfigureAwait(false));
            case AdminRequest.KindOneofCase.Member when request.Member.Change == MemberChange.Depart && departure is not null:
                var hasSaved = await departure.EndGrainsAsync(caller: null, cancellationToken).ConfigureAwait(false);
                return Done(hasSaved ? RemovalOutcome.Removed : RemovalOutcome.RemovedWithoutSaves);
            case AdminRequest.KindOneofCase.Member:
                await ChangeMemberAsync(group, request.Member, cancellationToken).ConfigureAwait(false);
                return Done();
            case AdminRequest.KindOneofCase.Settings:
                return new AdminResponse { Settings = await ChangeSettingsAsync(group, request.Settings, cancellationToken).ConfigureAwait(false) };
            case AdminRequest.KindOneofCase.Stores when stores is not null:
                return new AdminResponse { Stores = await stores.AnswerAsync(request.Stores, cancellationToken).ConfigureAwait(false) };
            case AdminRequest.KindOneofCase.ReleaseClass:
                await (streams ?? throw new ArgumentException("This silo has no stream provider."))
                    .ReleaseAsync(request.ReleaseClass.Provider, request.ReleaseClass.GrainClass, cancellationToken).ConfigureAwait(false);
                return Done();
            case AdminRequest.KindOneofCase.SkipEvents:
                var skipped = await (streams ?? throw new ArgumentException("This silo has no stream provider."))
                    .SkipAsync(request.SkipEvents, cancellationToken).ConfigureAwait(false);
                return new AdminResponse { SkipEvents = skipped };
            case AdminRequest.KindOneofCase.Rules when rules is not null:
                call.MayHaveChanged = request.Rules.Query is null;
                var answer = await rules.AnswerAsync(request.Rules, cancellationToken).ConfigureAwait(false);
                call.Summary = request.Rules.Query is null ? null : $"hits: {answer.Hits.Count}";
                return new AdminResponse { Rules = answer };
            case AdminRequest.KindOneofCase.Time:
                var time = request.Time.Ticks == 0 ? DateTimeOffset.UtcNow : new DateTimeOffset(request.Time.Ticks, TimeSpan.Zero);
                await manager.SetTimeAsync(group, time, cancellationToken).ConfigureAwait(false);
                return Done();
            case AdminRequest.KindOneofCase.RaiseVersion:
                var deciding = host.GetGroup(ReplicationGroups.Default);
                await deciding.RaiseClusterVersionAsync(request.RaiseVersion.MembersOnly, cancellationToken).ConfigureAwait(false);
                return new AdminResponse { Status = new StatusReply { PeerId = host.PeerId, Version = DescribeVersion() } };
            case AdminRequest.KindOneofCase.Shards when shards is not null:
                if (request.Shards.Silo.Length > 0)
                    await shards.SetLeavingAsync(request.Shards.Silo, request.Shards.Leaves, cancellationToken).ConfigureAwait(false);
                return new AdminResponse { Shards = await shards.DescribeAsync(cancellationToken).ConfigureAwait(false) };
            default:
                throw Unknown();
        }
    }

    /// <summary>True for the changes that must notify or check all active silos.</summary>
    private static bool NeedsOrleans(AdminRequest request) => request
        is { Data: { Read: null, Decode: null, Usage: null, Tables: null, Rows: null, Changes: null } }
        or { Move.Action: not MoveAction.Show } or { Stores.Name: not "" }
        or { Catalog.Name: not "" } or { ReleaseClass: not null } or { SkipEvents: not null }
        or { Rules.KindCase: not RulesRequest.KindOneofCase.None };

    private Task ChangeMemberAsync(string group, MemberRequest request, CancellationToken cancellationToken) => request.Change switch
    {
        MemberChange.AddVoter => AddVoterAsync(group, request, cancellationToken),
        MemberChange.AddLearner => manager.AddLearnerAsync(group, request.Member, cancellationToken),
        MemberChange.Promote => manager.PromoteMemberAsync(group, request.Member, cancellationToken),
        MemberChange.Demote => manager.DemoteMemberAsync(group, request.Member, cancellationToken),
        MemberChange.Move => manager.MoveMemberAsync(group, request.Member, cancellationToken),
        _ => throw Unknown(),
    };

    /// <summary>Removes a member. Its shards may need hours to move, so the caller receives empty responses meanwhile.</summary>
    private async Task<RemovalOutcome> RemoveAsync(
        RpcCall<AdminResponse> call, MemberRequest request, CancellationToken cancellationToken)
    {
        var removing = (removal ?? throw Unknown())
            .RemoveAsync(call.GroupName, request.Member, new(request.AcceptsDataLoss, request.AtOnce), cancellationToken);
        while (request.PatienceMilliseconds > 1)
        {
            await ((Task)removing).WaitAsync(TimeSpan.FromMilliseconds(request.PatienceMilliseconds / 2), CancellationToken.None)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (removing.IsCompleted)
                break;
            await call.SendAsync(new AdminResponse { Chunk = ByteString.Empty }).ConfigureAwait(false);
        }

        return await removing.ConfigureAwait(false);
    }

    /// <summary>Adds a voter. Stops waiting before the caller does, so that the caller receives an answer.</summary>
    private async Task AddVoterAsync(string group, MemberRequest request, CancellationToken cancellationToken)
    {
        using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        patience.CancelAfter(TimeSpan.FromMilliseconds(Math.Min(request.PatienceMilliseconds, MaxPatience.TotalMilliseconds)));
        try
        {
            await manager.AddVoterAsync(group, request.Member, patience.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            throw new ReplicationUnavailableException(
                "The silo did not become a voter in time. It first catches up as a learner; for that, it must run and join this group. Repeat the command with a longer time limit. It continues where it stopped.");
        }
    }

    /// <returns>The current settings; after a change, the new settings.</returns>
    private async Task<SettingsReply> ChangeSettingsAsync(string group, SettingsRequest request, CancellationToken cancellationToken)
    {
        var settings = request.Equals(new SettingsRequest())
            ? manager.GetSettings(group)
            : await manager.ChangeSettingsAsync(group, Change, cancellationToken).ConfigureAwait(false);
        return new SettingsReply
        {
            MinElectionTimeoutTicks = settings.MinElectionTimeout.Ticks,
            MaxElectionTimeoutTicks = settings.MaxElectionTimeout.Ticks,
            MaxClockDrift = settings.MaxClockDrift,
            SessionTimeoutTicks = settings.SessionTimeout.Ticks,
            MaxCommandBytes = settings.MaxCommandBytes,
        };

        RaftGroupSettings Change(RaftGroupSettings now) => now with
        {
            MinElectionTimeout = request.HasMinElectionTimeoutTicks ? new TimeSpan(request.MinElectionTimeoutTicks) : now.MinElectionTimeout,
            MaxElectionTimeout = request.HasMaxElectionTimeoutTicks ? new TimeSpan(request.MaxElectionTimeoutTicks) : now.MaxElectionTimeout,
            MaxClockDrift = request.HasMaxClockDrift ? request.MaxClockDrift : now.MaxClockDrift,
            SessionTimeout = request.HasSessionTimeoutTicks ? new TimeSpan(request.SessionTimeoutTicks) : now.SessionTimeout,
            MaxCommandBytes = request.HasMaxCommandBytes ? request.MaxCommandBytes : now.MaxCommandBytes,
        };
    }

    private StatusReply Describe(string group)
    {
        var statuses = group.Length == 0 ? manager.GetStatus() : [manager.GetStatus(group)];
        return new StatusReply
        {
            PeerId = host.PeerId,
            Groups = { statuses.Select(Describe) },
            Version = DescribeVersion(),
            Backups = schedule?.Read(),
            CatalogProblems = { catalog?.Problems ?? [] },
            IdentityAlarms = { incarnations?.Alarms ?? [] },
            HasLostFolder = overview?.HasLostFolder ?? false,
            RelayedPeers = { (transport as Libp2pTransport)?.RelayedPeers ?? [] },
            SilentVoters =
            {
                statuses.Where(status => status.Role != RaftRole.Removed).SelectMany(status => status.Members)
                    .Where(member => member.Role == RaftMemberRole.Voter).Select(member => member.Id).Distinct()
                    .Where(voter => voter != host.PeerId && transport?.IsConnected(voter) == false),
            },
        };
    }

    private VersionStatus? DescribeVersion()
    {
        if (host.Groups.FirstOrDefault(group => group.Name == ReplicationGroups.Default)?.Started is not { Versions: var versions })
            return null;
        var status = new VersionStatus
        {
            Cluster = (uint)versions.Table.Current,
            Speaks = (uint)options.Value.NewestVersion,
            WaitsFor = { versions.Obstacles.Select(silo => new SiloVersion { Silo = silo.Name, Speaks = (uint)(silo.Speaks ?? 0) }) },
        };
        if (status.Cluster < status.Speaks && versions.Held is { } held && options.Value.UpgradeHoldTime != Timeout.InfiniteTimeSpan)
            status.RisesInTicks = Math.Max(0, (options.Value.UpgradeHoldTime - held).Ticks);
        return status;
    }

    private GroupStatus Describe(RaftGroupStatus status) => new()
    {
        Name = status.Name,
        Role = status.Role.ToString().ToLowerInvariant(),
        Term = status.Term,
        Leader = status.Leader ?? string.Empty,
        CommitIndex = status.CommitIndex,
        AppliedIndex = status.AppliedIndex,
        Fault = status.Fault ?? string.Empty,
        Quarantine = status.Quarantine ?? string.Empty,
        WaitsFor = status.WaitsFor ?? string.Empty,
        Divergence = status.Divergence ?? string.Empty,
        Clock = status.Clock ?? string.Empty,
        FailedTasks = status.FailedTasks ?? string.Empty,
        DiskAlarm = status.DiskAlarm ?? string.Empty,
        Members =
        {
            from member in status.Members
            let recorded = sites?.Current.All.GetValueOrDefault(member.Id) ?? default
            select new MemberStatus
            {
                PeerId = member.Id,
                Role = member.Role.ToString().ToLowerInvariant(),
                Addresses = { host.GetAddresses(member.Id) },
                Zone = recorded.Zone ?? string.Empty,
                Standby = recorded.IsStandby,
            },
        },
    };

    private static AdminResponse Done(long index = 0) => new() { Done = new Done { Index = index } };

    private static AdminResponse Done(RemovalOutcome outcome) => new() { Done = new Done { Removal = outcome } };

    private static RpcException Unknown() => new(FailureKind.Invalid, "This silo's version does not know the request. Update the silo, or use the tool with the same version as the silo.");

    [LoggerMessage(Level = LogLevel.Information, Message = "{Peer} requested {Request} of group '{Group}'.")]
    private partial void LogRequest(AdminRequest.KindOneofCase request, string group, string peer);
}
