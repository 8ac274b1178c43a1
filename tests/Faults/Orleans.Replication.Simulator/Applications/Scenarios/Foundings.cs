using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Cli;
using Orleans.Replication.Model;
using Orleans.Replication.Simulator.Silos;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Silos with empty disks wait for <c>init</c>, and no sequence of commands and faults founds a second cluster.</summary>
internal static class Foundings
{
    /// <summary>In the last two, the silos are enough for two clusters.</summary>
    internal enum Size
    {
        Three_silos,
        Two_silos_with_one_voter,
        Six_silos,
    }

    /// <summary>The first file after which the network splits.</summary>
    internal enum Moment
    {
        Permit,
        List,
        Group,
    }

    [Scenario]
    public static async Task One_init_founds_one_cluster_and_a_second_one_changes_nothing(Simulation sim)
    {
        var site = new Site(sim, Size.Three_silos);
        await site.RequireWaitingAsync();
        site.Terminal.Token = Settings.Secret + "-access";
        sim.Require(!(await site.InitAsync(0)).IsDone, "The token of a client has permitted a founding.");
        site.Terminal.Token = Settings.Secret + "-cluster";

        await site.Terminal.RequireAsync("init");
        await site.RequireOneClusterAsync();
        await site.AddAsync(7);

        site.RequireRefusal(await site.InitAsync(1), ExitCodes.NotDone, "founded before");
        var onFolder = await site.Terminal.RunAsync($"init --data {site.Silos[2].Machine.Folder}");
        site.RequireRefusal(onFolder, ExitCodes.NotDone, "founded before");
        await site.RequireOneClusterAsync();
        await site.RequireNumbersAsync(7);
        site.LoseDisks();
        await site.RequireWaitingAsync();
    }

    [Scenario]
    public static async Task Inits_at_two_silos_at_once_found_one_cluster(Simulation sim, Size size)
    {
        var site = new Site(sim, size);
        foreach (var roundTrip in (double[])[0.5, 40, 150])
        {
            sim.Network.RoundTrip = Ms(roundTrip);
            await sim.Delay(Seconds(10));

            var replies = await Task.WhenAll(site.InitAsync(0), site.InitAsync(^1, site.OtherTerminal));

            sim.Require(replies.Any(reply => reply.IsDone), $"{replies[0]} {replies[1]}");
            await site.RequireOneClusterAsync();
            site.LoseDisks();
        }
    }

    [Scenario]
    public static async Task Init_is_refused_on_both_sides_of_a_partition(Simulation sim)
    {
        var site = new Site(sim, Size.Six_silos);
        await sim.Delay(Seconds(5));
        site.Split(LinkFault.Cut);

        site.RequireRefusal(await site.InitAsync(0), ExitCodes.Unavailable, "Nothing was changed");
        site.RequireRefusal(await site.InitAsync(^1), ExitCodes.Unavailable, "Nothing was changed");

        site.Split(LinkFault.None);
        await site.RequireWaitingAsync();
        await site.Terminal.RequireAsync("init");
        await site.RequireOneClusterAsync();
    }

    [Scenario]
    public static async Task A_partition_during_the_founding_leaves_one_cluster(Simulation sim, Moment moment)
    {
        var site = new Site(sim, Size.Six_silos);
        var file = moment switch { Moment.Permit => DataFolder.MayFound, Moment.List => DataFolder.Founders, _ => DataFolder.Groups };
        await sim.Delay(Seconds(5));
        var first = site.InitAsync(0);
        sim.Require(await sim.UntilAsync(Seconds(20), () => site.Count(file) > 0, Ms(0.1)), $"No silo has the file {file}.");
        site.Split(LinkFault.Cut);
        await first;

        // The operator tries each way to get both sides running.
        await Task.WhenAll(site.InitAsync(0), site.InitAsync(^1, site.OtherTerminal));
        foreach (var silo in site.Silos)
            await site.Terminal.RunAsync($"init --data {silo.Machine.Folder}");
        await sim.Delay(Seconds(60));

        site.Split(LinkFault.None);
        await site.RequireOneClusterAsync();
    }

    [Scenario]
    public static async Task Init_is_refused_while_the_last_silo_with_data_is_down_or_up(Simulation sim)
    {
        var site = await Site.FoundAsync(sim);
        var survivor = site.Silos[2];
        survivor.Retire();
        site.Restart(site.Silos.Take(2), losesDisk: true);
        await sim.Delay(Seconds(5));

        site.RequireRefusal(await site.InitAsync(0), ExitCodes.Unavailable, $"{survivor.Address}");
        site.Restart([survivor], losesDisk: false);
        await sim.Delay(Seconds(10));
        site.RequireRefusal(await site.InitAsync(0), ExitCodes.NotDone, "founded before");

        sim.Require(site.Count(DataFolder.MayFound) == 0, "A silo has a permit.");
    }

    [Scenario]
    public static async Task Init_waits_for_enough_silos_and_a_permit_survives_a_restart(Simulation sim)
    {
        var site = new Site(sim, Size.Three_silos);
        var late = site.Silos[2];
        late.Retire();
        site.Deployment.Remove(late);
        await sim.Delay(Seconds(5));
        site.RequireRefusal(await site.InitAsync(0), ExitCodes.Unavailable, "3 silos are needed");

        foreach (var silo in site.Silos)
            await site.Terminal.RequireAsync($"init --data {silo.Machine.Folder}");
        site.Restart(site.Silos, losesDisk: false);
        var third = site.Deployment.AddSilo("D");
        await site.Terminal.RequireAsync($"keygen --data {third.Machine.Folder}");
        site.Restart([third], losesDisk: false);

        await site.RequireOneClusterAsync();
    }

    [Scenario]
    public static async Task RestoreFrom_needs_an_init_for_each_founding(Simulation sim)
    {
        var (site, backup) = await BackUpAsync(sim);
        site.Deployment.Settings = site.Deployment.Settings with { RestoreFrom = backup };
        site.Silos[0].OwnSettings = site.Deployment.Settings with { RestoreFrom = null };
        site.LoseDisks();
        await site.RequireWaitingAsync();
        site.RequireRefusal(await site.InitAsync(1), ExitCodes.NotDone, "has no backup");

        site.Silos[0].OwnSettings = null;
        site.Restart([site.Silos[0]], losesDisk: false);
        await site.Terminal.RequireAsync("init");

        await site.RequireOneClusterAsync();
        await site.RequireNumbersAsync(7);
        site.LoseDisks();
        await site.RequireWaitingAsync();
    }

    [Scenario]
    public static async Task The_command_restore_needs_no_init(Simulation sim)
    {
        var (site, backup) = await BackUpAsync(sim);
        site.LoseDisks(restarts: false);
        foreach (var silo in site.Silos)
            await site.Terminal.RequireAsync($"restore {backup} --data {silo.Machine.Folder}");

        site.Restart(site.Silos, losesDisk: false);

        await site.RequireOneClusterAsync();
        await site.RequireNumbersAsync(7);
    }

    [Scenario]
    public static async Task An_empty_voter_needs_no_init_after_a_restore_on_the_others(Simulation sim)
    {
        var (site, backup) = await BackUpAsync(sim);
        site.LoseDisks(restarts: false);
        var restored = site.Silos.Take(2).ToList();
        foreach (var silo in restored)
            silo.PeerId = (await site.Terminal.RequireAsync($"keygen --data {silo.Machine.Folder}")).Output.Trim();
        var voters = string.Join(' ', site.Silos.Select(silo => silo.PeerId));
        foreach (var silo in restored)
            await site.Terminal.RequireAsync($"restore {backup} --data {silo.Machine.Folder} --voters {voters}");

        site.Restart(site.Silos, losesDisk: false);

        await site.RequireOneClusterAsync();
        await site.RequireNumbersAsync(7);
    }

    /// <summary>The lists of founders stay, so only the voters' own agreement can refuse.</summary>
    [Scenario]
    public static async Task Silos_that_have_lost_only_their_groups_wait_too(Simulation sim)
    {
        var site = await Site.FoundAsync(sim);
        var lists = site.Silos.ToDictionary(
            silo => silo, silo => File.ReadAllBytes(Path.Combine(silo.Machine.Folder, DataFolder.Founders)));
        site.LoseDisks(restarts: false, keepsKeys: true);
        foreach (var (silo, list) in lists)
            File.WriteAllBytes(Path.Combine(Directory.CreateDirectory(silo.Machine.Folder).FullName, DataFolder.Founders), list);
        site.Restart(site.Silos, losesDisk: false);
        await site.RequireWaitingAsync();

        await site.Terminal.RequireAsync("init");

        await site.RequireOneClusterAsync();
    }

    private static async Task<(Site Site, string Backup)> BackUpAsync(Simulation sim)
    {
        var site = await Site.FoundAsync(sim);
        await site.AddAsync(7);
        var backup = site.Terminal.NewFile();
        await site.Terminal.RequireAsync($"backup {backup}");
        return (site, backup);
    }

    /// <summary>Silos with the default of production. All the time, their disks must belong to at most one cluster.</summary>
    private sealed class Site
    {
        private readonly Simulation _sim;
        private readonly HashSet<string> _clusters = [];

        public Site(Simulation sim, Size size)
        {
            _sim = sim;
            var (silos, voters) = size switch { Size.Three_silos => (3, 3), Size.Six_silos => (6, 3), _ => (2, 1) };
            Deployment = new(sim, Settings.Default(sim) with
            {
                Silos = silos,
                NeedsInit = true,
                More = silo => silo.Configure<RaftReplicationOptions>(options => options.Voters = voters),
            });
            Terminal = new(Deployment);
            OtherTerminal = new(Deployment, "U");
            sim.Warnings = [];
            Restart(Silos, losesDisk: false);
            sim.Spawn(WatchAsync);
        }

        public Deployment Deployment { get; }

        public Terminal Terminal { get; }

        public Terminal OtherTerminal { get; }

        public IReadOnlyList<Node> Silos => Deployment.Silos;

        public static async Task<Site> FoundAsync(Simulation sim)
        {
            var site = new Site(sim, Size.Three_silos);
            await site.Terminal.RequireAsync("init");
            await site.RequireOneClusterAsync();
            return site;
        }

        public Task<Reply> InitAsync(Index silo, Terminal? terminal = null) =>
            (terminal ?? Terminal).RunAsync($"init --at {Silos[silo].Address}:{SiloCluster.Port}");

        /// <summary>The number of silos that have a file or a folder.</summary>
        public int Count(string name) => Silos.Count(silo => Path.Exists(Path.Combine(silo.Machine.Folder, name)));

        public void Restart(IEnumerable<Node> silos, bool losesDisk)
        {
            foreach (var silo in silos)
            {
                silo.Retire();
                if (losesDisk)
                    silo.Wipe();
                _sim.Spawn(silo.StartAsync);
            }
        }

        public void LoseDisks(bool restarts = true, bool keepsKeys = false)
        {
            foreach (var silo in Silos)
            {
                silo.Retire();
                silo.Wipe(keepsKeys);
            }

            _clusters.Clear();
            _sim.Warnings = [];
            if (restarts)
                Restart(Silos, losesDisk: false);
        }

        /// <summary>Sets the fault of all links between the two halves of the silos.</summary>
        public void Split(LinkFault fault)
        {
            foreach (var one in Silos.Take(Silos.Count / 2))
            {
                foreach (var other in Silos.Skip(Silos.Count / 2))
                    _sim.Network[one.Machine, other.Machine].Fault = _sim.Network[other.Machine, one.Machine].Fault = fault;
            }
        }

        public void RequireRefusal(Reply reply, int exitCode, string text) =>
            _sim.Require(reply.ExitCode == exitCode && reply.Says(text), $"{reply}");

        public async Task RequireWaitingAsync()
        {
            await _sim.Delay(Seconds(150));
            _sim.Require(_clusters.Count == 0 && Count(DataFolder.MayFound) == 0, "The silos have a cluster or a permit.");
            foreach (var silo in Silos)
                _sim.Require(silo is { IsServing: false, LastExit: null }, $"{silo} does not wait. {silo.LastExit}");
            _sim.Require(
                _sim.Warnings!.Exists(warning => warning.Contains("orleans-replication init --at", StringComparison.Ordinal)),
                "No warning has the command.");
        }

        public async Task RequireOneClusterAsync()
        {
            await Deployment.WaitForAsync(Silos, "ready");
            await _sim.Delay(Seconds(1));
            _sim.Require(_clusters.Count == 1, "The disks have no cluster.");
            _sim.Require(Count(DataFolder.MayFound) == 0, "A permit has stayed.");
        }

        public Task<bool> AddAsync(int number) => Deployment.CallAsync(async services =>
        {
            await GrainOf(services).Add(number);
            return true;
        });

        public async Task RequireNumbersAsync(params int[] expected)
        {
            var found = await Deployment.CallAsync(services => GrainOf(services).Read());
            _sim.Require(found.SequenceEqual(expected), $"The grain has [{string.Join(", ", found)}].");
        }

        private static INumbers GrainOf(IServiceProvider services) =>
            services.GetRequiredService<IGrainFactory>().GetGrain<INumbers>(GrainId.Create("stored", "x"));

        private async Task WatchAsync()
        {
            while (true)
            {
                await _sim.Delay(Ms(250));

                // A silo that joins has its first entries before it has the name of the history.
                var found = Silos.Select(silo => DataFolder.ReadCluster(silo.Machine.Folder));
                _clusters.UnionWith(found.Except([string.Empty, Raft.Model.Incarnation.Unknown]));
                _sim.Require(_clusters.Count <= 1, $"The disks belong to two clusters: {string.Join(", ", _clusters)}.");
            }
        }
    }
}
