using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.GrainDirectory;
using Orleans.Replication.Providers.GrainDirectories;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>What the grains of the directory do when the lease of their silo lapses, or is lost (SAFETY 16).</summary>
internal static class Leases
{
    private const string Key = "0";

    private static readonly TimeSpan Length = Seconds(4);

    [Scenario]
    public static async Task During_a_lapse_calls_ticks_and_results_wait_and_then_the_same_activation_continues(Simulation sim)
    {
        var (trace, a, b, c) = await StartAsync(sim);
        var who = await a.ActivateAsync(Key);
        await a.Node.CallAsync(Key, grain => Task.WhenAll(grain.StartTimer(), grain.Remind(TracedGrain.Period, TracedGrain.Period)));
        var running = a.Node.CallAsync(Key, grain => grain.Run());
        await sim.Delay(Seconds(2));

        a.IsCut = b.IsCut = c.IsCut = true;
        await sim.Delay(Length);
        var (timers, reminders) = (Count("timer"), Count("reminder"));
        var waiting = a.Node.WhoAsync(Key);
        trace.MayFinish = true;
        await a.Node.CallAsync(services => new Caller(GrainId.Create("replicated", "not in the directory")).AddAsync(services, 1));
        await sim.Delay(Length);
        sim.Require(timers > 0 && reminders > 0 && Count("ran") == 1, "The grain has not run before the lapse.");
        sim.Require((Count("call"), Count("timer"), Count("reminder")) == (1, timers, reminders), "The grain has run in the lapse.");
        sim.Require(!running.IsCompleted && !waiting.IsCompleted, "A call has ended in the lapse.");

        // No silo has reached the leader for the length of the lease. That outage ends no lease, even if another silo is back first.
        var request = new LeaseRequest(b.Address, LeaseWish.Nothing, 0, LeaseHolder.MinLength, Seen: 0, Dead: []);
        var answer = await b.Node.CallAsync(services => services.GetRequiredService<LeaseClient>().AskAsync(request, default).AsTask());
        sim.Require(!answer.Records.Single(record => record.Silo.Equals(a.Address)).HasEnded, "The outage has ended a lease.");

        a.IsCut = false;
        await running;
        sim.Require(who.Equals(await waiting), "Another activation has answered.");
        await sim.Delay(Seconds(2));
        sim.Require(Count("timer") > timers + 1 && Count("reminder") > reminders + 1, "The ticks have not continued.");

        int Count(string what) => trace.Count(Key, what, who.Token);
    }

    [Scenario]
    public static async Task After_the_end_of_a_lease_other_silos_serve_the_grains_and_the_old_activations_are_deactivated(
        Simulation sim)
    {
        var (trace, a, b, _) = await StartAsync(sim);
        var tokens = new Dictionary<string, long>();
        foreach (var key in Enumerable.Range(0, 12).Select(i => $"{i}"))
        {
            // The other silo gets the address into its cache.
            await a.ActivateAsync(key);
            tokens[key] = (await b.Node.WhoAsync(key)).Token;
        }

        var running = a.Node.CallAsync(Key, grain => grain.Run());
        a.IsCut = true;
        await sim.Delay(Length);
        var waiting = a.Node.WhoAsync(Key);
        await sim.Delay(Length);
        foreach (var (key, token) in tokens)
        {
            var now = await b.Node.WhoAsync(key);
            sim.Require(!now.Silo.Equals(a.Address) && now.Token > token, $"Grain {key} is {now}, and had the token {token}.");
        }

        (trace.MayFinish, a.IsCut) = (true, false);
        await sim.Delay(Length);
        sim.Require(running.Exception?.InnerException is ReplicationOutcomeUnknownException, "The running call is not in doubt.");
        sim.Require(
            waiting.Exception?.InnerException is ReplicationUnavailableException { Message: var refusal }
                && refusal.Contains("did not start", StringComparison.Ordinal) && trace.Count(Key, "call", tokens[Key]) == 2,
            "The waiting call was not refused.");
        sim.Require(tokens.All(old => trace.Count(old.Key, "end", old.Value) == 1), "An old activation has not ended.");
        sim.Require((await a.Node.WhoAsync(Key)).Equals(await b.Node.WhoAsync(Key)), "The grain has two activations.");
        sim.Require((await a.ActivateAsync("new")).Equals(await b.Node.WhoAsync("new")), "The silo's new activation does not count.");
        var status = b.Services.GetRequiredService<ISiloStatusOracle>().GetApproximateSiloStatus(a.Address);
        sim.Require(status == SiloStatus.Active, $"The silo is {status}.");
    }

    [Scenario]
    public static async Task After_the_end_of_a_lease_a_grain_that_no_other_silo_has_activated_finishes_its_calls(Simulation sim)
    {
        var (trace, a, b, _) = await StartAsync(sim);
        var (who, lease) = (await a.ActivateAsync(Key), a.Lease.Number);
        var running = a.Node.CallAsync(Key, grain => grain.Run());
        a.IsCut = true;
        sim.Require(await sim.UntilAsync(2 * Length, () => b.Lease.HasEnded(a.Address, lease)), "The lease has not ended.");
        var waiting = a.Node.WhoAsync(Key);
        await sim.Delay(Seconds(2));

        a.IsCut = false;
        sim.Require(who.Equals(await waiting), "Another activation has answered.");
        var entry = await a.Node.CallAsync(services =>
            services.GetRequiredKeyedService<IGrainDirectory>(Settings.Directory).Lookup(GrainId.Create("traced", Key)));
        sim.Require(a.Address.Equals(entry?.SiloAddress), $"The directory has {entry}.");
        trace.MayFinish = true;
        await running;
        sim.Require(await sim.UntilAsync(Length, () => trace.Count(Key, "end", who.Token) == 1), "The activation has not ended.");
        sim.Require((await a.Node.WhoAsync(Key)).Token > who.Token, "The token has not grown.");
    }

    [Scenario]
    public static async Task The_fencing_token_grows_after_a_deactivation_and_after_a_migration(Simulation sim)
    {
        var (_, a, b, _) = await StartAsync(sim);
        var first = await a.ActivateAsync(Key);
        await a.Node.CallAsync(Key, grain => grain.Leave(migrates: false));
        var second = await a.Node.WhoAsync(Key);
        var target = second.Silo.Equals(a.Address) ? b.Address : a.Address;
        await a.Node.CallAsync(Key, grain => grain.Leave(migrates: true), target);
        var third = await a.Node.WhoAsync(Key);
        sim.Require(first.Token < second.Token && second.Token < third.Token, $"The activations are {first}, {second}, {third}.");
        sim.Require(third.Silo.Equals(target), "The grain has not migrated.");
    }

    private static async Task<(GrainTrace Trace, LeaseLink A, LeaseLink B, LeaseLink C)> StartAsync(Simulation sim)
    {
        var trace = new GrainTrace();
        var cluster = new Deployment(sim, Settings.Default(sim) with { More = AddTo });
        await cluster.StartAsync();
        await sim.Delay(Length);
        var links = await Task.WhenAll(cluster.Silos.Select(
            silo => silo.CallAsync(services => Task.FromResult((LeaseLink)services.GetRequiredService<ILeaseClient>()))));
        return (trace, links[0], links[1], links[2]);

        void AddTo(ISiloBuilder silo)
        {
            var node = (Node)sim.Network.Peers.Single(peer => peer.Machine == sim.Scheduler.Running.Machine);
            trace.AddTo(silo.Configure<RaftReplicationOptions>(options => options.ActivationLease = Length));
            silo.Services.AddSingleton<LeaseClient>().AddSingleton<ILeaseClient>(services => new LeaseLink(node, services));
        }
    }

    /// <summary>A silo's way to the table of leases. When it is cut, Orleans and the directory's entries stay reachable.</summary>
    private sealed record LeaseLink(Node Node, IServiceProvider Services) : ILeaseClient
    {
        public bool IsCut { get; set; }

        public SiloAddress Address => Services.GetRequiredService<ILocalSiloDetails>().SiloAddress;

        public SiloLease Lease => Services.GetRequiredService<SiloLease>();

        private LeaseClient Inner => Services.GetRequiredService<LeaseClient>();

        public async Task<(SiloAddress Silo, long Token)> ActivateAsync(string key)
        {
            var who = await Node.WhoAsync(key, Address);
            Node.Sim.Require(who.Silo.Equals(Address), $"The grain is not on {Node}.");
            return who;
        }

        public ValueTask<LeaseAnswer> AskAsync(LeaseRequest request, CancellationToken cancellationToken) =>
            IsCut ? throw new ReplicationUnavailableException("The link is cut.") : Inner.AskAsync(request, cancellationToken);
    }
}
