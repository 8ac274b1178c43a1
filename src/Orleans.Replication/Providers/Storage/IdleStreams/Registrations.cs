using Orleans.Replication.Internals;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage.IdleStreams;

/// <summary>
/// Finds the stored registrations of agents that have ended: their silo is gone, or the agent has forgotten the stream.
/// Each silo judges its own agents, so none has to ask another.
/// </summary>
internal sealed class Registrations(
    PullingAgents agents, IClusterMembershipService membership, ILocalSiloDetails self, IClusterManifestProvider manifests)
{
    /// <summary>The number of silos that read the same records.</summary>
    public int Silos => Active.Count();

    /// <summary>False while a silo of an earlier release might get the call that removes a record.</summary>
    public bool CanRemove => Active.All(silo => RegistryRemoval.IsAnswered.MayBeMadeBy(silo, manifests));

    /// <summary>Like <see cref="CanRemove"/>, for the call that removes one registration.</summary>
    public bool CanUnregister => Active.All(silo => RegistryRemoval.IsUnregisterAnswered.MayBeMadeBy(silo, manifests));

    private IEnumerable<SiloAddress> Active => membership.CurrentSnapshot.Members.Values
        .Where(one => one.Status == SiloStatus.Active).Select(one => one.SiloAddress);

    /// <summary>Returns the registrations that have ended. They must have been read before this call.</summary>
    public async Task<HashSet<AgentRegistration>> FindEndedAsync(
        IEnumerable<AgentRegistration> stored, CancellationToken cancellationToken)
    {
        var (ended, isFresh) = (new HashSet<AgentRegistration>(), false);
        foreach (var ofAgent in stored.GroupBy(one => one.Agent, one => one.Stream))
        {
            if (!SystemTargetGrainId.TryParse(ofAgent.Key, out var agent))
                continue;
            var silo = agent.GetSiloAddress();
            if (!isFresh && membership.CurrentSnapshot.GetSiloStatus(silo) == SiloStatus.None)
            {
                // The silo may be new. The first refresh can join one that began before the records were read.
                await membership.Refresh(default, cancellationToken).ConfigureAwait(false);
                await membership.Refresh(default, cancellationToken).ConfigureAwait(false);
                isFresh = true;
            }

            IEnumerable<QualifiedStreamId> streams = silo.Equals(self.SiloAddress)
                ? await agents.FindForgottenAsync(ofAgent.Key, ofAgent).WaitAsync(cancellationToken).ConfigureAwait(false)
                : membership.CurrentSnapshot.GetSiloStatus(silo) is SiloStatus.None or SiloStatus.Dead ? ofAgent : [];
            ended.UnionWith(streams.Select(stream => new AgentRegistration(ofAgent.Key, stream)));
        }

        return ended;
    }
}
