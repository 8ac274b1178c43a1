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

    /// <summary>The ways to save a value that the process has not read.</summary>
    public enum Form
    {
        State,
        StateInTransaction,
        Item,
        ItemInTransaction,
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
    public static Task A_form_keeps_the_new_member_on_a_silo_that_has_never_read_it(Simulation sim, Form form) =>
        SaveFormAsync(sim, form, deployment => deployment.Silos[1]);

    [Scenario]
    public static Task A_form_keeps_the_new_member_on_a_silo_without_a_replica(Simulation sim, Form form) =>
        SaveFormAsync(sim, form, deployment => deployment.Nodes.Except(deployment.Silos).First());

    [Scenario]
    public static async Task A_write_follows_the_object_that_was_read_and_refuses_another_one_with_the_same_change(Simulation sim)
    {
        var it = await Customers.StartAsync<WithCredit>(sim, Format.Binary, silos: 1);
        await it.ChangeAsync(500);
        await it.RunAsync<Plain>();

        var refusal = await it.Deployment.TryCallAsync(services => Handle(services).OverwriteAsync(new()).AsTask());
        sim.Require(refusal?.Message.Contains("Plain.Credit' was replaced", StringComparison.Ordinal) == true, $"A new object: {refusal}");

        // A read does not show that the new object is an edit, although the transaction then expects that version.
        refusal = await it.Deployment.TryCallAsync(async services =>
        {
            await Handle(services).ReadAsync();
            await services.GetRequiredService<IReplicationGroup>().TransactAsync(new GroupTransaction().Write(StateOf<Plain>(), new()));
        });
        sim.Require(refusal?.Message.Contains("Plain.Credit' was replaced", StringComparison.Ordinal) == true, $"After a read: {refusal}");
        await it.Deployment.CallAsync(async services =>
        {
            var state = Handle(services);
            var read = await state.ReadAsync();
            read.Visits = 0;
            return await state.OverwriteAsync(read);
        });

        await it.RunAsync<WithCredit>();
        await it.RequireCreditsAsync(500, 500, 500, 500, 500);

        static IReplicatedState<Plain> Handle(IServiceProvider services) =>
            services.GetRequiredService<IReplicationGroup>().GetState(StateOf<Plain>());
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

    /// <summary>The saving process has used the contracts before the new build has arrived.</summary>
    private static async Task SaveFormAsync(Simulation sim, Form form, Func<Deployment, Node> choose)
    {
        var it = await Customers.StartAsync<Plain>(sim, Format.Binary, silos: 3, hasWorker: true);
        var saver = choose(it.Deployment);
        var updated = it.Deployment.Silos[0];
        var version = await saver.CallAsync(services => SaveAsync(services, form, new Plain { Visits = 1 }, version: 0));
        version = await saver.CallAsync(services => SaveAsync(services, form, new Plain { Visits = 2 }, version));
        await it.Deployment.RollOutAsync(it.With<WithCredit>(), only: [updated]);
        version = await updated.CallAsync(services => SaveAsync(services, form, new WithCredit { Visits = 3, Credit = 500 }, version));

        // Only the version shows that this is an edit, because it resets the only member.
        await saver.CallAsync(services => SaveAsync(services, form, new Plain(), version));

        var read = await updated.CallAsync(async services => form is Form.Item or Form.ItemInTransaction
            ? (await services.GetRequiredService<IReplicationGroup>().GetDictionary(ItemsOf<WithCredit>()).TryGetValueAsync(1))!.Value.Value
            : await services.GetRequiredService<IReplicationGroup>().GetState(StateOf<WithCredit>()).ReadAsync());
        sim.Require(read is { Visits: 0, Credit: 500 }, $"The state has {read.Visits} visits and the credit {read.Credit}.");
    }

    private static async Task<long> SaveAsync<TState>(IServiceProvider services, Form form, TState value, long version)
    {
        var group = services.GetRequiredService<IReplicationGroup>();
        return form switch
        {
            Form.State => await group.GetState(StateOf<TState>()).WriteAsync(value, version),
            Form.Item => await group.GetDictionary(ItemsOf<TState>()).SetAsync(1, value, version),
            Form.StateInTransaction =>
                (await group.TransactAsync(new GroupTransaction().Require(StateOf<TState>(), version).Write(StateOf<TState>(), value))).Version,
            _ => (await group.TransactAsync(new GroupTransaction().Require(ItemsOf<TState>(), 1, version).Set(ItemsOf<TState>(), 1, value))).Version,
        };
    }

    private static StateReference<TState> StateOf<TState>() => new(GrainId.Create(CustomerBuilds.Type, "a"), "replicated");

    private static DictionaryReference<int, TState> ItemsOf<TState>() => new(GrainId.Create(CustomerBuilds.Type, "a"), "items");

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

        public static async Task<Customers> StartAsync<TState>(Simulation sim, Format format, int silos, bool hasWorker = false)
            where TState : class, IAccount, new()
        {
            var settings = Settings.Default(sim) with { Silos = silos, HasWorker = hasWorker, StoresBinary = format == Format.Binary };
            var it = new Customers(sim, settings);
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
