using Google.Protobuf;
using Google.Protobuf.Collections;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Messages;
using Orleans.Replication.Groups.ReadLeases;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Proposals;
using Orleans.Replication.Rpc;
using Orleans.Replication.Tables;

namespace Orleans.Replication.Groups.Access;

/// <summary>The standbys that stay out of Orleans. Callers are not sent to them, so that no call depends on their link.</summary>
internal interface ISpareSilos
{
    bool Contains(string peerId);
}

/// <summary>
/// Serves clients, and silos without a replica: they propose commands for states and for the providers' tables, read both, and watch them. A caller must be a
/// silo of the cluster, or have the <see cref="RaftReplicationOptions.AccessToken"/>.
/// </summary>
internal sealed class AccessService(
    IReplicationHost host,
    IOptions<RaftReplicationOptions> options,
    KnownSets sets,
    IOptions<ClusterOptions> cluster,
    [SiloClock] TimeProvider time,
    IServedShards? shards = null,
    DataRoutes? routes = null,
    ISpareSilos? spares = null)
    : RpcService<AccessRequest, AccessResponse>
{
    private const int MaxHeldCommands = 8;

    private readonly AccessWatches _watches = new(time);

    public override RpcCallers Callers { get; } = new() { Members = true, Token = options.Value.AccessTokens() };
    public override string Cluster => options.Value.ClusterId ?? cluster.Value.ClusterId;
    public override int MaxStreams => 1024 + (ConnectionPolicy.MaxAuthenticated * WatchLimits.AddedBy(options.Value));
    public override int MaxStreamsPerPeer => AccessProtocol.MaxStreamsPerConnection + WatchLimits.AddedBy(options.Value);
    public override int MaxRequestBytes => AccessProtocol.RequestOverheadBytes + options.Value.MaxCommandBytes;
    public override long MaxHeldBytes => AccessResponse.MaxBytes + ((long)MaxHeldCommands * options.Value.MaxCommandBytes);
    public override string KindOf(AccessRequest request) => request.KindCase.ToString();

    public override async ValueTask<AccessResponse?> AnswerAsync(RpcCall<AccessResponse> call, AccessRequest request, CancellationToken cancellationToken)
    {
        var group = call.Group;
        RequireSameCount(group.Name, (int)request.Shards);
        RequireVersion(call, request);
        AccessChecks.RequireSameService(request, cluster.Value.ServiceId);
        shards?.RequireServing(group);
        if (request.Read is { Consistency: Consistency.Stale })
            AccessChecks.RequireDataHere(group, request);
        if (request.OpenSession)
            return Complete(new AccessResponse { Session = await group.OpenSessionAsync(cancellationToken).ConfigureAwait(false) });
        switch (request.KindCase)
        {
            case AccessRequest.KindOneofCase.Propose:
                var command = ToCommand(request.Propose);
                if (command.Table is IStatesTable.TableName or ICollectionsTable.TableName)
                    CheckOrigin(command, call.Peer);
                else if (command.Table is not (LoadTable.TableName or FenceTable.TableName or ReplacementTable.TableName))
                    await RequireRightAsync(group, command, call.Peer, cancellationToken).ConfigureAwait(false);
                else if (!IsMember(call.Peer))
                    throw new ArgumentException($"Table '{command.Table}' is only for silos with a replica. Nothing was written.");
                call.MayHaveChanged = true;
                var result = await ProposeAsync(group, command, request.Propose.Number, cancellationToken).ConfigureAwait(false);
                return Complete(new AccessResponse
                {
                    Propose = new ProposeReply
                    {
                        Status = (int)result.Status,
                        Version = result.Version,
                        Payload = UnsafeByteOperations.UnsafeWrap(result.Payload),
                        GroupVersion = LocalGroupClient.AppliedVersionOf(group).Number,
                    },
                });
            case AccessRequest.KindOneofCase.Read:
                await SendAsync(await ReadAsync(group, request.Read, cancellationToken).ConfigureAwait(false)).ConfigureAwait(false);
                return null;
            case AccessRequest.KindOneofCase.Query:
                return Complete(await QueryAsync(group, request.Query, cancellationToken).ConfigureAwait(false));
            case AccessRequest.KindOneofCase.CheckClient:
                var check = request.CheckClient;
                var proof = options.Value.TokensOfClients().Accept(check.Proofs, check.Client, check.Gateway);
                return Complete(new AccessResponse { ProofForClient = proof?.Answer ?? "" });
            case AccessRequest.KindOneofCase.ReadAt:
                await SendAsync(await ReadAtAsync(group, request.ReadAt, cancellationToken).ConfigureAwait(false)).ConfigureAwait(false);
                return null;
            case AccessRequest.KindOneofCase.Scan:
                var isMember = request.Scan.Paged is not null && IsMember(call.Peer);
                if (request.Scan.Paged is { SubjectProvider: [_, ..] provider })
                    routes?.RequireHome(provider, grainType: default, group.Name);
                using (shards?.Keep(group.Name))
                    await AccessScans.RunAsync(group, request.Scan, isMember, SendAsync, cancellationToken).ConfigureAwait(false);
                return null;
            case AccessRequest.KindOneofCase.Watch:
                await _watches.RunAsync(group, request.Watch, SendAsync, cancellationToken).ConfigureAwait(false);
                throw new ReplicationUnavailableException("The watch ended.");
            case AccessRequest.KindOneofCase.WatchTable:
                await _watches.RunAsync(group, request.WatchTable, SendAsync, cancellationToken).ConfigureAwait(false);
                throw new ReplicationUnavailableException("The watch ended.");
            default:
                throw new RpcException(FailureKind.Invalid, "This silo's version does not know the request. Update the silo.");
        }

        ValueTask SendAsync(AccessResponse response)
        {
            AccessChecks.RequireDataHere(group, request);
            return call.SendAsync(Complete(response));
        }

        AccessResponse Complete(AccessResponse response)
        {
            var status = group.GetStatus();
            if (status.Incarnation is { } incarnation)
                response.Incarnation = incarnation;
            response.ClusterVersion = (uint)status.ClusterVersion;
            if (request.TellMembers)
            {
                var serving = status.Members.Where(member => member.Id == host.PeerId || spares?.Contains(member.Id) != true);
                response.Members.AddRange(serving.SelectMany(member => host.GetAddresses(member.Id)));
            }

            request.TellMembers = false; // Only the first response contains the members.
            return response;
        }
    }

    /// <summary>
    /// Refuses a caller that is too old. Only silos write the tables of providers, and they must speak the cluster version.
    /// Clients must know the layout of the states.
    /// </summary>
    private static void RequireVersion(RpcCall<AccessResponse> call, AccessRequest request)
    {
        if (call.Speaks >= call.Group.ClusterVersion)
            return;
        var isSilo = request is
        { Propose.Table: not ("" or IStatesTable.TableName or ICollectionsTable.TableName or ReadLeaseTable.TableName) };

        // A starting silo reads the members first. Orleans would repeat its refused write for minutes, and then report no cause.
        var readsMembers = request.Scan is { Table: AccessClient.ProbedTable, Ranges.Count: > 0 };
        if (isSilo || readsMembers)
            call.RequireVersion(call.Group.ClusterVersion, "The calling silo");
        else if (call.Group.Replica is { } replica)
            call.RequireVersion(replica.Versions.Table.LayoutOf(IStatesTable.TableName), "The states have a new format. The client");
    }

    private async ValueTask RequireRightAsync(RaftGroup group, Command command, string peer, CancellationToken cancellationToken)
    {
        if (IRemoteTable.Require(group, command.Table) is not IRestrictedTable table || IsMember(peer))
            return;
        try
        {
            if (await table.FindForbiddenAsync(group, command, cancellationToken).ConfigureAwait(false) is { } forbidden)
            {
                throw new OperationRejectedException(
                    $"A caller with the {nameof(RaftReplicationOptions.AccessToken)} may not {forbidden}. Nothing was written.");
            }
        }
        catch (UnreadableStateException malformed)
        {
            // The leader answers a malformed command in the same way.
            throw new OperationRejectedException(malformed.Message);
        }
    }

    private bool IsMember(string peer) => host.Groups.Any(group => group.Name == ReplicationGroups.Default && group.IsMember(peer));

    private void RequireSameCount(string group, int count)
    {
        if (count != 0 && sets.CountOf(group) is var own && count != own)
        {
            throw new ReplicationConfigurationException(
                $"The set of '{group}' has {own} shards, and {count} in the {nameof(RaftReplicationOptions.Shards)} of the caller. Write {own} there. Nothing was read or written.");
        }
    }

    /// <summary>A peer may only write with itself as the origin. The leader checks everything else.</summary>
    private static void CheckOrigin(in Command command, string peer)
    {
        try
        {
            if (OriginFormat.Decode(StateCommand.Parse(command.Payload).Origin.Span).PeerId != peer)
                throw new ArgumentException("The origin of the command is not the peer that sent it. Nothing was proposed.");
        }
        catch (UnreadableStateException error)
        {
            throw new ArgumentException($"{error.Message} Nothing was proposed.", error);
        }
    }

    private static async ValueTask<CommandResult> ProposeAsync(
        RaftGroup group, Command command, WriteNumber? number, CancellationToken cancellationToken)
    {
        if (number is null)
            return await group.ProposeAsync(command, cancellationToken).ConfigureAwait(false);
        if (number.Session == 0 || number.Sequence is 0 or > long.MaxValue || number.Floor > number.Sequence || number.LostSilos > 1)
            throw new ArgumentException("The number of the write is invalid. Nothing was proposed.");
        try
        {
            var caller = new CallerNumber(number.Session, number.Sequence, number.Floor, (int)number.LostSilos);
            return await group.ProposeAsync(command, caller, cancellationToken).ConfigureAwait(false);
        }
        catch (CallerSessionEndedException error)
        {
            throw new RpcException(FailureKind.SessionEnded, error.Message);
        }
        catch (OutcomeUnknownException error) when (error.MayRepeat)
        {
            throw new RpcException(FailureKind.Repeatable, error.Message);
        }
    }

    private static Command ToCommand(ProposeRequest request) =>
        new(
            request.Table.Length == 0 ? IStatesTable.TableName : request.Table,
            request.Key.Memory,
            request.Payload.Memory,
            request.HasExpectedVersion ? request.ExpectedVersion : null)
        { AddsNoData = request.AddsNoData, Ticket = request.Ticket.Memory };

    private static async ValueTask<AccessResponse> ReadAsync(RaftGroup group, ReadRequest request, CancellationToken cancellationToken)
    {
        if (request.Keys.Count is 0 or > AccessProtocol.MaxKeys)
            throw new ArgumentException($"A read can have 1 to {AccessProtocol.MaxKeys} keys, not {request.Keys.Count}.");
        if (request is { HasLeasedVersion: true, Keys: [var state] })
            return await ReadLeasedAsync(group, state.ToByteArray(), request.LeasedVersion, cancellationToken).ConfigureAwait(
                false);
        var (consistency, maxStaleness) = ConsistencyOf(request);
        var reply = await LocalGroupClient.ReadAsync(
            group, consistency, maxStaleness, (group, request.Keys), static from => Read(from.group, from.Keys), cancellationToken)
            .ConfigureAwait(false);
        return new AccessResponse { Read = reply };
    }

    private static async ValueTask<AccessResponse> ReadLeasedAsync(
        RaftGroup group, byte[] state, long known, CancellationToken cancellationToken)
    {
        var (record, lease) =
            await new LocalGroupClient(group).ReadLeasedAsync(state, new(default, known), cancellationToken).ConfigureAwait(
                false);
        if (record.Value.Length > AccessResponse.MaxBytes - AccessProtocol.RequestOverheadBytes)
            throw TooLarge();
        var reply = new ReadReply
        {
            Records = { new Record { Version = record.Version, Value = UnsafeByteOperations.UnsafeWrap(record.Value) } },
            Lease = UnsafeByteOperations.UnsafeWrap(lease),
        };
        return new() { Read = reply };
    }

    private static ArgumentException TooLarge() => new(
        $"The answer would have more than {AccessResponse.MaxBytes} bytes. Read fewer states at once, or read them on a silo "
        + "that has a replica.");

    private static async ValueTask<AccessResponse> QueryAsync(RaftGroup group, QueryRequest request, CancellationToken cancellationToken)
    {
        if (request.Read is not { Keys: [var header] })
            throw new ArgumentException("A query must name one collection.");
        var (consistency, maxStaleness) = ConsistencyOf(request.Read);
        var query = new CollectionQuery(header.ToByteArray(), request.Payload.Memory, consistency, maxStaleness)
        {
            MaxAnswerBytes = AccessResponse.MaxBytes / 4,
        };
        var answer = await new LocalGroupClient(group).QueryAsync(query, cancellationToken).ConfigureAwait(false);
        return answer.Length <= AccessResponse.MaxBytes - AccessProtocol.RequestOverheadBytes
            ? new AccessResponse { Answer = UnsafeByteOperations.UnsafeWrap(answer) }
            : throw new ArgumentException($"The answer would have more than {AccessResponse.MaxBytes} bytes. Read it on a silo that has a replica.");
    }

    private static (ReadConsistency Consistency, TimeSpan? MaxStaleness) ConsistencyOf(ReadRequest request) => (
        request.Consistency switch
        {
            Consistency.Linearizable => ReadConsistency.Linearizable,
            Consistency.Lease => ReadConsistency.Lease,
            Consistency.Stale => ReadConsistency.Stale,
            _ => throw new ArgumentException($"Unknown consistency {request.Consistency}."),
        },
        request.HasMaxStalenessTicks ? TimeSpan.FromTicks(request.MaxStalenessTicks) : null);

    private static ReadReply Read(RaftGroup group, RepeatedField<ByteString> keys)
    {
        using var snapshot = group.OpenSnapshot(IStatesTable.TableName);
        var reply = new ReadReply();
        var bytes = 0L;
        foreach (var key in keys)
        {
            if (!snapshot.TryGet(key.Span, out var record))
            {
                reply.Records.Add(new Record());
                continue;
            }

            bytes += record.Value.Length;
            if (bytes > AccessResponse.MaxBytes - AccessProtocol.RequestOverheadBytes - (keys.Count * 16))
                throw TooLarge();
            reply.Records.Add(new Record { Version = record.Version, Value = ByteString.CopyFrom(record.Value.Span) });
        }

        return reply;
    }

    private static async ValueTask<AccessResponse> ReadAtAsync(RaftGroup group, ReadAtRequest request, CancellationToken cancellationToken)
    {
        if (request.Version < 1)
            throw new ArgumentException($"Versions start at 1; version {request.Version} was requested.");
        try
        {
            var past = new PastState(group, request.Key.ToByteArray(), group.Tables.OfType<IStatesTable>().Single().History);
            return new AccessResponse { Change = ChangeFormat.Encode(await past.ReadAsync(request.Version, cancellationToken).ConfigureAwait(false), hasKey: false, more: false) };
        }
        catch (ArgumentOutOfRangeException error)
        {
            throw new RpcException(FailureKind.NotReached, error.Message);
        }
    }
}

/// <summary>Knows which of the shards with a replica on this silo can serve calls.</summary>
internal interface IServedShards
{
    /// <summary>Checks that this silo can serve calls for a group.</summary>
    /// <exception cref="ReplicaElsewhereException">The group is a shard, and another silo must be asked.</exception>
    void RequireServing(RaftGroup group);

    /// <summary>
    /// Delays the deletion of a replica that moves to another silo, until the result is disposed. Call this before the
    /// state is pinned: a pin does not keep the files, and RocksDB opens them only when it needs them.
    /// </summary>
    IDisposable Keep(string group);
}
