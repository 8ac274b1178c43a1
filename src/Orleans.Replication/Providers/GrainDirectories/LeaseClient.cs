using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Access;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>Reaches the <see cref="LeaseTable"/>. Tests wrap it to cut a silo off.</summary>
internal interface ILeaseClient
{
    /// <summary>Sends a request, and waits until it is committed.</summary>
    /// <exception cref="ReplicationException">There is no answer. The request may have been run.</exception>
    ValueTask<LeaseAnswer> AskAsync(LeaseRequest request, CancellationToken cancellationToken);
}

/// <summary>Uses the group <c>default</c>, with or without a replica.</summary>
internal sealed class LeaseClient(IServiceProvider services, ShutdownLimit shutdown) : ILeaseClient
{
    // Replication starts after the services are created.
    private IGroupClient Group => services.GetRequiredKeyedService<IGroupClient>(ReplicationGroups.Default);

    /// <inheritdoc/>
    public async ValueTask<LeaseAnswer> AskAsync(LeaseRequest request, CancellationToken cancellationToken)
    {
        // A renewal keeps its time limit while the silo stops: the calls that still run need the lease.
        var command = LeaseTable.ToCommand(request);
        var proposal = request.Wish == LeaseWish.Release
            ? shutdown.LimitAsync(Group, command, static (group, command, token) => group.ProposeAsync(command, token), cancellationToken)
            : Group.ProposeAsync(command, cancellationToken);
        return LeaseTable.ToAnswer((await proposal.ConfigureAwait(false)).Payload);
    }
}
