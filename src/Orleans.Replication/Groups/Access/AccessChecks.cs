using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Messages;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Groups.Access;

/// <summary>Keeps callers without a replica from the data of another service, and from data that has left a group.</summary>
internal static class AccessChecks
{
    /// <summary>Also protects a cluster that has no catalog yet. A caller may read the catalog, which tells it what to do.</summary>
    /// <exception cref="RpcException">The caller belongs to another service.</exception>
    public static void RequireSameService(AccessRequest request, string service)
    {
        if (request.Service.Length == 0 || request.Service == service || request.Scan?.Table == CatalogTable.TableName)
            return;
        throw new RpcException(
            FailureKind.OtherCluster,
            $"The data of this cluster belongs to the service '{service}', but the caller has the ServiceId '{request.Service}'. "
                + "Write the same ServiceId on both, or give the other service a cluster of its own.");
    }

    /// <summary>Call this before each response to a read or a watch, and before a stale read: a gate may open during it.</summary>
    /// <exception cref="ReplicationConfigurationException">The data has left the group.</exception>
    public static void RequireDataHere(RaftGroup group, AccessRequest request)
    {
        // A paged scan checks once, when it has pinned the state.
        if (request.Scan?.Paged is not null || FenceTable.Of(group) is not { IsEmpty: false } fences)
            return;
        foreach (var range in request.Scan?.Ranges ?? [])
            fences.RequireHere(request.Scan!.Table, range.First.Span);
        foreach (var key in request.Read?.Keys ?? [])
            fences.RequireHere(IStatesTable.TableName, key.Span);
        if ((request.ReadAt?.Key ?? request.Watch?.Key) is { } state)
            fences.RequireHere(IStatesTable.TableName, state.Span, mayBeStale: true);
    }
}
