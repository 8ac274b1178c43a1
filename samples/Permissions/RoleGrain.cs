using System.Collections.Immutable;
using Orleans.Replication;

namespace Permissions;

/// <summary>The users who have a role. Each request asks it.</summary>
[Alias("IRoleGrain")]
internal interface IRoleGrain : IGrainWithStringKey
{
    ValueTask<bool> Admits(string user);

    ValueTask<bool> Grant(string user);

    ValueTask<bool> Revoke(string user);
}

/// <summary>Reads come from the memory of the caller's silo. Each change waits for 250 ms instead.</summary>
[Replicated]
internal sealed class RoleGrain([ReplicatedState("role", ReadLease = "00:00:00.25")] IReplicatedState<Role> role)
    : Grain, IRoleGrain
{
    public ValueTask<bool> Admits(string user) => role.ReadAsync(state => state.Users.Contains(user));

    public ValueTask<bool> Grant(string user) => role.ApplyAsync(state => state.Grant(user));

    public ValueTask<bool> Revoke(string user) => role.ApplyAsync(state => state.Revoke(user));
}

/// <summary>Immutable, so all reads of a version share one object.</summary>
[GenerateSerializer, Immutable, Alias("Role")]
internal sealed record Role
{
    [Id(0)]
    public ImmutableHashSet<string> Users { get; init; } = [];

    [Operation]
    public OperationResult<Role, bool> Grant(string user) => (this with { Users = Users.Add(user) }, !Users.Contains(user));

    [Operation]
    public OperationResult<Role, bool> Revoke(string user) => (this with { Users = Users.Remove(user) }, Users.Contains(user));
}
