using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.GrainDirectory;
using Orleans.Metadata;
using Orleans.Replication.Simulator.Scenarios;
using Orleans.Storage;
using Orleans.Transactions;
using static Orleans.Replication.Simulator.Applications.DirectoryCluster;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>When a starting grain of the Raft directory reads its state without the leader (SAFETY 35).</summary>
internal static class Activations
{
    public enum Home
    {
        Group,
        Shards,
    }

    [Scenario]
    public static async Task A_new_grain_waits_for_two_round_trips(Simulation sim, Home home)
    {
        var settings = ForAllGrains(sim) with { IsRelaxed = false };
        var cluster = await StartAsync(sim, home == Home.Group ? settings : settings with { HasShards = true, Place = Settings.Set });
        await SlowDownLinksAsync(sim);
        var keys = 0;
        foreach (var (silo, isHeir) in cluster.Silos.SelectMany(silo => new[] { (silo, false), (silo, true) }))
        {
            await RoundTrips.RequireAsync(
                sim,
                $"The first write of a new {(isHeir ? "Grain<T>" : "grain")} on {silo}",
                async _ => await new OrdinaryHistory(cluster, $"{++keys}", isHeir).TryCheckAsync(writes: true, silo) is null,
                limit: 2.4,
                callers: 2);
        }
    }

    [Scenario]
    public static async Task All_other_reads_of_a_starting_grain_ask_the_leader(Simulation sim)
    {
        List<string> local = [];
        var loading = new StartStep(GrainLifecycleStage.SetupState, async context =>
        {
            await ReadAsync("the first read", context, context.GrainId, "extra");
            await ReadAsync("the second read", context, context.GrainId, "extra");
            await ReadAsync("another grain", context, GrainId.Create("ordinary", "other"), "foreign");
        });
        var activating = new StartStep(
            GrainLifecycleStage.Activate, context => ReadAsync("a later read", context, context.GrainId, "late"));
        var cluster = await StartAsync(sim, activating.AddTo(loading.AddTo(ForAllGrains(sim))));
        await SlowDownLinksAsync(sim);

        await RequireAsync(sim, new OrdinaryHistory(cluster, "one", isHeir: false).TryCheckAsync(false, await FindFollowerAsync(cluster)));

        sim.Require(local is ["the first read"], $"These reads were local: {string.Join(", ", local)}.");

        async Task ReadAsync(string what, IGrainContext context, GrainId grain, string name)
        {
            var began = sim.Now;
            await StorageOf(context).ReadStateAsync(name, grain, new GrainState<Numbers>());
            if (sim.Now - began < RoundTrips.Length / 2)
                local.Add(what);
        }
    }

    [Scenario]
    public static async Task The_load_of_a_transactional_state_asks_the_leader(Simulation sim)
    {
        var waited = TimeSpan.Zero;
        var loading = new StartStep(GrainLifecycleStage.SetupState, async context =>
        {
            var began = sim.Now;
            await StorageOf(context).ReadStateAsync("account", context.GrainId, new GrainState<TransactionalStateRecord<Numbers>>());
            waited = sim.Now - began;
        });
        var cluster = await StartAsync(sim, loading.AddTo(ForAllGrains(sim)));
        await SlowDownLinksAsync(sim);

        await RequireAsync(sim, new OrdinaryHistory(cluster, "one", isHeir: false).TryCheckAsync(false, await FindFollowerAsync(cluster)));

        // The fence of the load takes one round trip too.
        sim.Require(waited > 1.5 * RoundTrips.Length, $"The load has taken only {waited}.");
    }

    /// <summary>A replica that opens its files after a disk error has only what it had flushed.</summary>
    [Scenario]
    public static async Task A_replica_that_has_lost_the_registration_serves_no_first_read(Simulation sim)
    {
        var held = await HeldStart.BeginAsync(sim, ForAllGrains(sim, options => options.ActivationLease = Seconds(60)));
        var silo = held.Silo;
        var links = sim.Network.LinksOf(silo.Machine).ToList();
        silo.Machine.Disk.Fault = DiskFault.Off;
        await RequireAsync(sim, new OrdinaryHistory(held.Cluster, "other", isHeir: false).TryCheckAsync(true, held.Other));
        sim.Require(await sim.UntilAsync(Seconds(2), () => !held.Replica.IsServing, Ms(10)), "The replica has not failed.");
        links.ForEach(link => link.Fault = LinkFault.Cut);
        silo.Machine.Disk.Fault = DiskFault.None;
        sim.Require(await sim.UntilAsync(Seconds(20), () => held.Replica.IsServing, Ms(10)), "The replica stays closed.");
        sim.Require(held.Replica.IsBehindFailedReplica, "The replica has lost nothing.");

        var reading = held.ContinueAsync();
        await sim.Delay(Ms(100));
        links.ForEach(link => link.Fault = LinkFault.None);
        await reading;
    }

    [Scenario]
    public static async Task Calls_stay_linearizable_with_the_states_in_another_group(Simulation sim)
    {
        var cluster = await StartAsync(sim, ForAllGrains(sim) with
        {
            StreamPlace = ReplicationGroups.Default,
            More = silo => silo.Services.Configure<RaftGrainDirectoryOptions>(
                GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY, options => options.Group = Settings.Group),
        });

        // The versions of the states' group get ahead of those of the entries, so that no comparison of versions helps.
        await CallAllAsync(cluster.Silos[0], grains: 1, async grain =>
        {
            for (var number = 0; number < 300; number++)
                await grain.Add(number);
        });
        await new OrdinaryCalls(cluster, grains: 2, Ms(500)) { EndsActivations = true }
            .AccompanyAsync(() => sim.Delay(Seconds(10)), isPlanned: false);
    }

    /// <summary>The move puts the state into the group of the entry, but after the registration.</summary>
    [Scenario]
    public static async Task A_first_read_after_a_move_asks_the_leader(Simulation sim)
    {
        var held = await HeldStart.BeginAsync(sim, ForAllGrains(sim) with
        {
            More = silo => silo.Services.Configure<RaftGrainStorageOptions>(
                OrdinaryGrain.Provider, options => options.Group = Settings.Group),
        });
        await new Terminal(held.Cluster).RequireAsync($"move storage/{OrdinaryGrain.Provider} --to default --yes");
        await SlowDownLinksAsync(sim);

        var began = sim.Now;
        await held.ContinueAsync();

        sim.Require(sim.Now - began > RoundTrips.Length / 2, "The read was local.");
    }

    /// <summary>The replica's disk hangs during the write, so the activation loads the former state.</summary>
    [Scenario]
    public static async Task A_write_of_the_tool_after_the_registration_ends_the_activation(Simulation sim)
    {
        var held = await HeldStart.BeginAsync(sim, ForAllGrains(sim));
        var terminal = new Terminal(held.Cluster);
        sim.Network.FailsFast = true;
        sim.Network[terminal.Machine, held.Silo.Machine].Fault = LinkFault.Cut;
        held.Silo.Machine.Disk.Fault = DiskFault.Hangs;
        var appending = held.Grain.AppendByToolAsync(terminal);
        await sim.Delay(Seconds(2));
        sim.Require(!appending.IsCompleted, "The tool has not waited for the activation.");

        await held.ContinueAsync();
        held.Silo.Machine.Disk.Fault = DiskFault.None;
        await appending;

        sim.Require(sim.Counts.ContainsKey("checked writes of the tool"), "The tool has not confirmed its write.");
        await RequireAsync(sim, held.Grain.TryCheckAsync(writes: false, held.Silo));
    }

    public static async Task<Node> FindFollowerAsync(Deployment cluster)
    {
        foreach (var silo in cluster.Silos)
        {
            if ((await ReplicaOfAsync(silo)).Role == RaftRole.Follower)
                return silo;
        }

        throw new InvalidOperationException("The group has no follower.");
    }

    public static async Task RequireAsync(Simulation sim, Task<Exception?> call)
    {
        var error = await call;
        sim.Require(error is null, $"A call has failed: {error}");
    }

    private static Task<RaftGroup> ReplicaOfAsync(Node silo) => silo.CallAsync(services => Task.FromResult(
        services.GetRequiredService<IReplicationHost>().Groups.Single(group => group.Name == ReplicationGroups.Default)));

    private static IGrainStorage StorageOf(IGrainContext context) =>
        context.ActivationServices.GetRequiredKeyedService<IGrainStorage>(OrdinaryGrain.Provider);

    private static Task SlowDownLinksAsync(Simulation sim)
    {
        sim.Network.RoundTrip = RoundTrips.Length;
        return sim.Delay(Seconds(3));
    }

    /// <summary>A grain with one stored number, whose next activation waits on a follower between its registration and its load.</summary>
    private sealed class HeldStart
    {
        private bool _holds;
        private bool _isHeld;
        private Task<Exception?> _reading = null!;

        public Deployment Cluster { get; private set; } = null!;

        public OrdinaryHistory Grain { get; private set; } = null!;

        public Node Silo { get; private set; } = null!;

        /// <summary>The replica of the group <c>default</c> on that silo.</summary>
        public RaftGroup Replica { get; private set; } = null!;

        public Node Other => Cluster.Silos.First(silo => silo != Silo);

        public static async Task<HeldStart> BeginAsync(Simulation sim, Settings settings)
        {
            var held = new HeldStart();
            held.Cluster = await StartAsync(sim, new StartStep(GrainLifecycleStage.First, held.WaitAsync).AddTo(settings));
            held.Silo = await FindFollowerAsync(held.Cluster);
            held.Replica = await ReplicaOfAsync(held.Silo);
            held.Grain = new(held.Cluster, "held", isHeir: false);

            // The follower flushes the write together with the registration, so its log does not show either as committed.
            held.Silo.Machine.Disk.Fault = DiskFault.Hangs;
            await RequireAsync(sim, held.Grain.TryCheckAsync(writes: true, held.Other));
            await RequireAsync(sim, held.Grain.TryDeactivateAsync(held.Other));
            await sim.Delay(Ms(50));
            held._holds = true;
            held._reading = held.Grain.TryCheckAsync(writes: false, held.Silo);
            await sim.Delay(Ms(50));
            held.Silo.Machine.Disk.Fault = DiskFault.None;
            sim.Require(await sim.UntilAsync(Seconds(1), () => held._isHeld, Ms(1)), "The grain has not started.");
            return held;
        }

        /// <summary>Lets the activation load its state, and checks the answer of the call that has started it.</summary>
        public Task ContinueAsync()
        {
            _holds = false;
            return RequireAsync(Cluster.Sim, _reading);
        }

        private async Task WaitAsync(IGrainContext activation)
        {
            while (_holds && activation.GrainId == Grain.Id)
            {
                _isHeld = true;
                await Task.Delay(Ms(5));
            }
        }
    }

    /// <summary>Adds a step to the start of each <see cref="OrdinaryGrain"/>.</summary>
    private sealed class StartStep(int stage, Func<IGrainContext, Task> run) : IConfigureGrainContextProvider, IConfigureGrainContext
    {
        public Settings AddTo(Settings settings) => settings with
        {
            More = settings.More + (silo => silo.Services.AddSingleton<IConfigureGrainContextProvider>(this)),
        };

        public bool TryGetConfigurator(
            GrainType grainType, GrainProperties properties, [NotNullWhen(true)] out IConfigureGrainContext? configurator)
        {
            configurator = this;
            return grainType == GrainType.Create("ordinary");
        }

        public void Configure(IGrainContext context) => context.ObservableLifecycle.Subscribe(nameof(StartStep), stage, _ => run(context));
    }
}
