using Microsoft.Extensions.DependencyInjection;
using Newtonsoft.Json;
using Orleans.Configuration;
using Orleans.Serialization;
using static Orleans.Replication.Simulator.Applications.CustomerBuilds;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A save keeps the stored members that its build lacks, in each kind of state.</summary>
internal static class Rollbacks
{
    public enum Format
    {
        Json,
        Binary,
    }

    [Scenario]
    public static async Task A_rollback_drops_no_value_and_a_clear_drops_all(Simulation sim, Format format)
    {
        var it = await Customers.StartAsync<Plain>(sim, format, silos: 1);
        await it.ChangeAsync(0);
        await it.RunAsync<WithCredit>();
        await it.ChangeAsync(500);

        // The second start reads what the first one has saved.
        for (var start = 0; start < 2; start++)
        {
            await it.RunAsync<Plain>();
            await it.ChangeAsync(0);
            await it.ChangeAsync(0);
        }

        await it.RunAsync<WithCredit>();
        await it.RequireCreditsAsync(500, 500, 500, 500, 500);

        await it.RunAsync<Plain>();
        await it.ChangeAsync(0);
        await it.CallAsync(customer => customer.Clear());
        await it.ChangeAsync(0);
        await it.RunAsync<WithCredit>();
        await it.RequireCreditsAsync(0, 0, 0, 500, 500);
    }

    [Scenario]
    public static async Task An_earlier_build_drops_a_member_that_is_filled_from_another_one(Simulation sim, Format format)
    {
        var it = await Customers.StartAsync<WithFilled>(sim, format, silos: 1);
        await it.ChangeAsync(500);
        await it.RunAsync<Plain>();
        await it.ChangeAsync(0);

        await it.RunAsync<WithFilled>();
        await it.RequireCreditsAsync(0, 0, 0, 0, 0);
    }

    [Scenario]
    public static async Task A_marked_member_is_dropped_and_only_a_build_with_the_mark_returns(Simulation sim, Format format)
    {
        var it = await Customers.StartAsync<WithCredit>(sim, format, silos: 1);
        await it.ChangeAsync(500);
        await it.RunAsync<WithMark>();
        await it.RunAsync<Plain>();
        await it.ChangeAsync(0);

        await it.RequireRefusalAsync<WithCredit>();
        sim.Warnings = [];
        await it.RunAsync<WithMark>();
        var warnings = sim.Warnings.Count(text => text.Contains(".Credit'. The records that the later build", StringComparison.Ordinal));
        sim.Require(warnings == 5, $"{warnings} warnings name the member of the five states.");
        await it.RequireCreditsAsync(0, 0, 0, 0, 0);
        await it.RequireRefusalAsync<WithCredit>();
    }

    [Scenario]
    public static async Task An_outbox_loses_no_message_in_the_rollout_that_adds_its_member(Simulation sim, Format format)
    {
        var it = await Customers.StartAsync<Plain>(sim, format, silos: 3);
        await it.CallAsync(customer => customer.Save(message: null));
        var silos = it.Deployment.Silos;
        await it.Deployment.RollOutAsync(it.With<WithCredit>(), only: [silos[0]]);

        // The grain moves between the builds with its state, and is saved wherever it is.
        HashSet<int> posted = [];
        var message = 0;
        foreach (var target in (int[])[0, 1, 0, 2, 1, 0, 1])
        {
            var address = await silos[target].CallAsync(services => Task.FromResult(services.GetRequiredService<ILocalSiloDetails>().SiloAddress));
            await it.CallAsync(customer => customer.MoveTo(address));
            await sim.Delay(Seconds(2));
            if (await it.PostAsync(++message, address))
                posted.Add(message);
        }

        sim.Require(posted.Count > 0 && posted.Count < message, $"{posted.Count} of {message} saves were by the new build.");
        await it.Deployment.RollOutAsync(it.With<WithCredit>(), only: [silos[1], silos[2]]);
        await sim.Delay(Seconds(60));
        sim.Require(it.Mailbox.Received.SetEquals(posted), $"Of {string.Join(' ', posted)}, {string.Join(' ', it.Mailbox.Received)} arrived.");
    }

    private sealed class Customers
    {
        private readonly Simulation _sim;
        private readonly Settings _settings;

        private Customers(Simulation sim, Settings settings)
        {
            _sim = sim;
            _settings = settings;
            Deployment = new(sim, settings);
        }

        public Deployment Deployment { get; }

        public Mailbox Mailbox { get; } = new();

        public static async Task<Customers> StartAsync<TState>(Simulation sim, Format format, int silos)
            where TState : class, IAccount, new()
        {
            var it = new Customers(sim, Settings.Default(sim) with { Silos = silos, StoresBinary = format == Format.Binary });
            it.Deployment.Settings = it.With<TState>();
            await it.Deployment.StartAsync();
            await sim.Delay(Seconds(6));
            return it;
        }

        public Settings With<TState>()
            where TState : class, IAccount, new() => _settings with
            {
                More = silo =>
                {
                    silo.Configure<RaftReplicationOptions>(options => options.RefuseBreakingChanges = true)
                        .AddRaftGrainStorage(Ledger)
                        .Configure<GrainTypeOptions>(types => types.Classes.Add(ClassOf<TState>()));

                    // The classes of the builds have different names.
                    silo.Configure<OrleansJsonSerializerOptions>(json => json.JsonSerializerSettings.TypeNameHandling = TypeNameHandling.Auto);
                    silo.Services.AddSingleton(Mailbox);
                    if (typeof(TState) == typeof(WithCredit))
                    {
                        silo.AddStateTrigger(new StateTrigger<WithCredit, ICustomer>(
                            "kept-outbox", CustomerBuilds.Type, State, when: state => state.Outbox.Count > 0, call: one => one.Send()));
                    }
                },
            };

        public async Task RunAsync<TState>()
            where TState : class, IAccount, new()
        {
            var silo = await RestartAsync<TState>();
            _sim.Require(silo.IsServing, $"{typeof(TState).Name} does not start. {silo.LastExit}");
        }

        public async Task RequireRefusalAsync<TState>()
            where TState : class, IAccount, new()
        {
            var silo = await RestartAsync<TState>();
            var isRefused = !silo.IsServing && $"{silo.LastExit}".Contains("Return to a build that has the mark", StringComparison.Ordinal);
            _sim.Require(isRefused, $"{typeof(TState).Name}: {(silo.IsServing ? "It serves." : silo.LastExit)}");
        }

        public async Task ChangeAsync(int credit)
        {
            await CallAsync(customer => customer.Change(credit));
            await CallAsync(customer => customer.ChangeInTransaction(credit));
            await _sim.Delay(Seconds(1));
        }

        public async Task RequireCreditsAsync(params int[] expected)
        {
            var credits = await Deployment.CallAsync(services => Of(services).ReadCredits());
            _sim.Require(credits.SequenceEqual(expected), $"The credits are {string.Join(' ', credits)}, not {string.Join(' ', expected)}.");
        }

        /// <param name="silo">Gets the grain, unless it is active.</param>
        public Task<bool> PostAsync(int message, SiloAddress silo) => Deployment.CallAsync(services =>
        {
            RequestContext.Set(Runtime.Placement.IPlacementDirector.PlacementHintKey, silo);
            return Of(services).Save(message);
        });

        public Task<bool> CallAsync(Func<ICustomer, Task> call) => Deployment.CallAsync(async services =>
        {
            await call(Of(services));
            return true;
        });

        private static ICustomer Of(IServiceProvider services) =>
            services.GetRequiredService<IGrainFactory>().GetGrain<ICustomer>(GrainId.Create(CustomerBuilds.Type, "a"));

        private async Task<Node> RestartAsync<TState>()
            where TState : class, IAccount, new()
        {
            var silo = Deployment.Silos[0];
            await silo.StopAsync();
            Deployment.Settings = With<TState>();
            await silo.StartAsync();
            await _sim.Delay(Seconds(3));
            return silo;
        }
    }
}
