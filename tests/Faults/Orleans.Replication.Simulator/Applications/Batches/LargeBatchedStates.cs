using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A state with so many objects that the leader reuses the serializer's tables for it.</summary>
[GenerateSerializer, Alias("GuestList"), BatchedOperations]
internal sealed class GuestList
{
    [Id(0)]
    public List<string> Names { get; set; } = [];

    /// <summary>The same objects again, which the record stores as references.</summary>
    [Id(1)]
    public List<string> NewestFirst { get; set; } = [];

    [Operation]
    public int Invite(string name, bool fails)
    {
        Names.Add(name);
        if (fails)
            throw new InvalidOperationException("It fails halfway.");
        NewestFirst.Insert(0, name);
        return Names.Count - 1;
    }
}

internal static class LargeBatchedStates
{
    private const int Rounds = 6;
    private const int Burst = 40;

    [Scenario]
    public static async Task A_state_of_many_objects_stays_whole_under_a_new_leader(Simulation sim)
    {
        var it = await RaffleCluster.StartAsync(sim, settings => settings with { IsRelaxed = false });
        var leader = await it.FindLeaderAsync();
        var followers = it.Silos.Where(silo => silo != leader).ToList();
        var reference = new StateReference<GuestList>(GrainId.Create("party", "one"), "guests");
        SortedDictionary<int, string> invited = [];
        var calls = 0;
        for (var round = 0; round < Rounds; round++)
        {
            var bursts = Task.WhenAll(followers.Select(silo => silo.CallAsync(BurstAsync)));
            if (round == Rounds / 2)
                leader.Machine.Kill();
            await bursts;
        }

        foreach (var silo in followers)
        {
            var guests = await silo.CallAsync(services => StateIn(services).ReadAsync(s => s).AsTask());
            sim.Require(guests.Names.SequenceEqual(invited.Values), "The names differ from the answers.");
            sim.Require(guests.NewestFirst.SequenceEqual(invited.Values.Reverse()), "A reference is wrong.");
        }

        IReplicatedState<GuestList> StateIn(IServiceProvider services) =>
            services.GetRequiredService<IReplicationGroup>().GetState(reference);

        async Task<bool> BurstAsync(IServiceProvider services)
        {
            var state = StateIn(services);
            await Task.WhenAll(Enumerable.Range(0, Burst).Select(_ => InviteAsync(state, calls++)));
            return true;
        }

        async Task InviteAsync(IReplicatedState<GuestList> state, int call)
        {
            var name = $"guest {call}".PadRight(60);
            var fails = call % 20 == 7;
            try
            {
                invited.Add(await state.ApplyAsync(s => s.Invite(name, fails)), name);
            }
            catch (OperationRejectedException) when (fails)
            {
                // The final check requires that its name is missing.
            }
        }
    }
}
