namespace Behaviours.Areas;

/// <summary>What an expiry and a deletion do to grains that save at their deactivation.</summary>
public static class ExpiringStates
{
    [Behaviour]
    public static async Task SavesAtDeactivation(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(
            silo => silo.ExpireState<SessionGrain>("roles", TimeSpan.FromSeconds(3)));
        foreach (var key in (string[])["unchanged", "stamping"])
        {
            var session = cluster.Grain<ISessionGrain>(key);
            var first = await session.Open();
            await Wait.For("the expiry has deactivated the grain", async () => (await session.Look()).Activation != first);
            var (_, roles, visits) = await session.Look();
            facts.Note($"{key}: has its roles", roles > 0);
            facts.Note($"{key}: has its other state", visits > 0);
        }
    }

    [Behaviour]
    public static async Task DeletedByAnOperator(Facts facts, Tool tool)
    {
        await using var cluster = await Cluster.StartAsync(silo => silo.ExpireState<SessionGrain>("roles", TimeSpan.FromDays(1)));
        var session = cluster.Grain<ISessionGrain>("stamping");
        var first = await session.Open();
        await tool.OutputAsync(cluster, "state delete-all --type behaviour-session --yes");
        await Wait.For("the deletion has deactivated the grain", async () => (await session.Look()).Activation != first);
        facts.Note("has its roles", (await session.Look()).Roles > 0);
        facts.Note(
            "a prefix that matches nothing",
            (await tool.RunAsync(cluster, "state delete-all --type behaviour-session --prefix x --yes")).Code);
    }

    public interface ISessionGrain : IGrainWithStringKey
    {
        /// <returns>The id of the activation.</returns>
        Task<Guid> Open();

        Task<(Guid Activation, int Roles, int Visits)> Look();
    }

    [GrainType("behaviour-session")]
    public sealed class SessionGrain(
        [PersistentState("roles")] IPersistentState<List<string>> roles,
        [PersistentState("visits")] IPersistentState<List<string>> visits)
        : Grain, ISessionGrain
    {
        private readonly Guid _activation = Guid.NewGuid();

        public async Task<Guid> Open()
        {
            roles.State.Add("reader");
            visits.State.Add("first");
            await roles.WriteStateAsync();
            return _activation;
        }

        public Task<(Guid Activation, int Roles, int Visits)> Look() =>
            Task.FromResult((_activation, roles.State.Count, visits.State.Count));

        public override async Task OnDeactivateAsync(DeactivationReason reason, CancellationToken cancellationToken)
        {
            if (this.GetPrimaryKeyString() == "stamping")
                roles.State.Add($"left at {DateTime.UtcNow:O}");
            await roles.WriteStateAsync(cancellationToken);
            await visits.WriteStateAsync(cancellationToken);
        }
    }
}
