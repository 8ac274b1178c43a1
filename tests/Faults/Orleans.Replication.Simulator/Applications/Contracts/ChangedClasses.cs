using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Newtonsoft.Json;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Serialization.Contracts;
using Orleans.Serialization;
using static Orleans.Replication.Simulator.Applications.DeviceBuilds;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A build that would misread stored states does not serve, and a build that has served always starts again.</summary>
internal static class ChangedClasses
{
    private const string NewSet = "added";

    public enum Storage
    {
        InGroup,
        InShards,
    }

    public enum Newcomer
    {
        HasServed,
        WithoutOption,
        WithOption,
    }

    public enum Moment
    {
        AfterStartupTasks,
        AtRead,
        AtWrite,
    }

    [Scenario]
    public static async Task A_breaking_build_stops_at_its_first_silo_and_notes_nothing(Simulation sim, Storage storage)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => In(storage, settings));
        var before = await DeviceCluster.ReadNotedAsync(it.Silos[1]);

        var refusal = await it.RequireRefusalAsync(it.Silos[0], it.With(typeof(Breaking)));
        var after = await DeviceCluster.ReadNotedAsync(it.Silos[1]);
        sim.Require(after.Version == before.Version, "The refused build was noted.");
        await it.RequireStartAsync(it.Silos[0], it.With(typeof(First)));
        await it.RequireActiveAsync();

        // The entry names one contract.
        var permit = DeviceCluster.PermitIn(refusal);
        await it.RequireRefusalAsync(it.Silos[0], it.With(typeof(BreakingWithLevel), refuses: true, permit));
        await it.RequireStartAsync(it.Silos[0], it.With(typeof(Breaking), refuses: true, permit));
        await it.RequireStartAsync(it.Silos[1], it.With(typeof(Breaking)));
        it.RequireWarnings(0);
    }

    [Scenario]
    public static async Task A_state_without_records_may_change_in_any_way(Simulation sim, Storage storage)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => In(storage, settings), stores: false);
        await it.RequireStartAsync(it.Silos[0], it.With(typeof(Breaking)));
        it.RequireWarnings(0);
    }

    [Scenario]
    public static async Task A_record_that_appears_beside_the_former_build_opens_the_break(Simulation sim, Storage storage)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => In(storage, settings), stores: false);
        await it.RequireStartAsync(it.Silos[0], it.With(typeof(Breaking)));
        await it.ActivateAsync();
        await sim.Delay(Seconds(5));

        it.RequireWarnings(1);
        var status = await it.Terminal.RequireAsync("status");
        sim.Require(status.Says("which now means Pending"), $"{status}");
        await it.RequireStartAsync(it.Silos[1], it.With(typeof(Breaking)));
    }

    [Scenario]
    public static async Task A_record_that_appears_after_the_rollout_opens_no_break(Simulation sim)
    {
        var it = await DeviceCluster.StartAsync(sim, stores: false);
        await it.Deployment.RollOutAsync(it.With(typeof(Breaking)));
        await sim.Delay(Seconds(5));
        await it.ActivateAsync();
        await sim.Delay(Seconds(5));

        it.RequireWarnings(0);
    }

    [Scenario]
    public static async Task A_refused_build_creates_no_shard_set(Simulation sim, Storage storage)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => In(storage, settings));
        await it.RequireRefusalAsync(it.Silos[0], WithNewSet(it.With(typeof(Breaking))));

        var hasMap = await it.Silos[1].CallAsync(services => Task.FromResult(
            ShardMaps.Find(services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default), NewSet) is not null));
        sim.Require(!hasMap, "The refused build has created its shard set.");
    }

    [Scenario]
    public static async Task A_build_may_add_a_shard_set_and_change_an_empty_state(Simulation sim, Storage storage)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => In(storage, settings with { Silos = 1 }), stores: false);
        await it.RequireStartAsync(it.Silos[0], WithNewSet(it.With(typeof(Breaking))));
        it.RequireWarnings(0);
    }

    [Scenario]
    public static async Task A_build_that_returns_gets_no_warning_for_a_member_that_saves_have_kept(Simulation sim)
    {
        var it = await DeviceCluster.StartAsync(sim);
        await it.Deployment.RollOutAsync(it.With(typeof(WithLevel)));
        await it.Deployment.RollOutAsync(it.With(typeof(First)));
        it.RequireWarnings(0, "a later build has removed");

        await it.Deployment.RollOutAsync(it.With(typeof(WithLevel)));
        await sim.Delay(Seconds(2));
        it.RequireWarnings(0, "a later build has removed");
    }

    [Scenario]
    public static async Task Without_the_option_a_break_is_a_warning_until_it_is_accepted(Simulation sim)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => settings with { Silos = 1 });
        var silo = it.Silos[0];
        await it.RequireStartAsync(silo, it.With(typeof(Breaking), refuses: false));
        it.RequireWarnings(1);
        var status = await it.Terminal.RequireAsync("status");
        sim.Require(status.Says("Status.Active was stored as 1, which now means Pending"), $"{status}");
        sim.Require(await silo.FindAlarmAsync() is null, "The break has changed the health.");

        // Neither a restart with the option nor a safe edit repairs the records.
        await it.RequireStartAsync(silo, it.With(typeof(Breaking)));
        await it.RequireStartAsync(silo, it.With(typeof(BreakingWithLevel)));
        it.RequireWarnings(3);
        await it.RequireStartAsync(silo, it.With(typeof(BreakingWithLevel), refuses: true, DeviceCluster.PermitIn(status.Output)));
        await it.RequireStartAsync(silo, it.With(typeof(BreakingWithLevel)));
        it.RequireWarnings(3);
        sim.Require(!(await it.Terminal.RequireAsync("status")).Says("misread"), "The status still shows the break.");
    }

    /// <summary>A silo without a replica has no data folder, so only the cluster knows its build.</summary>
    [Scenario]
    public static async Task A_rollback_is_never_refused_and_retires_the_new_members(Simulation sim)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => settings with { HasWorker = true });
        var worker = it.Deployment.Nodes[^1];
        await it.Deployment.RollOutAsync(it.With(typeof(WithLevel)));
        await it.RequireStartAsync(worker, it.With(typeof(First)));
        await it.RequireRefusalAsync(it.Silos[0], it.With(typeof(WithName)), "was stored as int, and is now string");

        await it.RequireStartAsync(it.Silos[0], it.With(typeof(Breaking), refuses: false));
        await it.RequireStartAsync(worker, it.With(typeof(First)));
        await it.RequireStartAsync(it.Silos[0], it.With(typeof(First)));
        await it.RequireActiveAsync();
        it.RequireWarnings(1);
    }

    [Scenario]
    public static async Task A_development_build_refuses_a_break_once_a_production_build_has_run(Simulation sim)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => settings with { Silos = 1, HasWorker = true });
        var (silo, worker) = (it.Silos[0], it.Deployment.Nodes[1]);

        await it.RequireRefusalAsync(worker, InDevelopment(it.With(typeof(Breaking))));
        await it.RequireRefusalAsync(worker, InDevelopment(it.With(null)) with { StoresBinary = false }, "serializer/storage/Default");
        await it.RequireRefusalAsync(silo, InDevelopment(it.With(typeof(Breaking))) with { StoresBinary = true });
        await it.RequireRefusalAsync(silo, it.With(typeof(Breaking)));
        await it.RequireStartAsync(silo, InDevelopment(it.With(typeof(WithLevel))));

        var allowing = it.With(typeof(Breaking), refuses: false);
        await it.RequireStartAsync(silo, allowing with { More = allowing.More + InDevelopment(allowing).More });
    }

    [Scenario]
    public static async Task A_cluster_of_development_builds_only_warns_of_a_break(Simulation sim)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => InDevelopment(settings) with { Silos = 1, HasWorker = true });

        await it.RequireStartAsync(it.Deployment.Nodes[1], InDevelopment(it.With(typeof(Breaking))));
        await it.RequireStartAsync(it.Silos[0], InDevelopment(it.With(typeof(Breaking))));
    }

    [Scenario]
    public static async Task Of_two_builds_that_start_at_once_and_contradict_each_other_one_serves(Simulation sim)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => settings with { Silos = 4 });
        Node[] pair = [it.Silos[0], it.Silos[1]];
        foreach (var silo in pair)
            await silo.StopAsync();
        sim.Network.RoundTrip = Ms(50);
        await Task.WhenAll(pair.Zip([typeof(WithLevel), typeof(WithName)], (silo, build) =>
        {
            it.Deployment.Settings = it.With(build);
            return silo.StartAsync();
        }).ToList());

        sim.Require(pair.Count(silo => silo.IsServing) == 1, $"{pair.Count(silo => silo.IsServing)} of the two builds serve.");
    }

    /// <summary>Orleans' membership needs a leader too. So the silo is cut off only for the stage of the check.</summary>
    [Scenario]
    public static async Task Without_a_leader_only_a_new_build_with_the_option_waits(Simulation sim, Newcomer newcomer)
    {
        var it = await DeviceCluster.StartAsync(sim);
        var silo = it.Silos[0];
        await silo.StopAsync();
        var build = newcomer == Newcomer.HasServed ? typeof(First) : typeof(Breaking);
        var hasPassed = false;
        var settings = it.With(build, refuses: newcomer != Newcomer.WithoutOption);
        it.Deployment.Settings = WithSteps(
            settings,
            new(ReplicationStages.ChecksBegin, () => SetCutAsync(true)),
            new(ReplicationStages.CatchUp + 4, () => Task.FromResult(hasPassed = true)));
        sim.Spawn(silo.StartAsync);
        await sim.Delay(Seconds(90));
        sim.Require(hasPassed == (newcomer != Newcomer.WithOption), $"The check has {(hasPassed ? "" : "not ")}ended.");

        // The others have declared the silo dead meanwhile, so it starts once more.
        it.Deployment.Settings = settings;
        await SetCutAsync(false);
        await sim.Delay(Seconds(40));
        var isRefused = silo.LastExit?.Contains("which now means", StringComparison.Ordinal) == true;
        sim.Require(isRefused == (newcomer == Newcomer.WithOption), $"The silo has ended with: {silo.LastExit}");

        Task SetCutAsync(bool isCut)
        {
            foreach (var other in it.Silos.Skip(1))
            {
                sim.Network[silo.Machine, other.Machine].Fault = isCut ? LinkFault.Cut : default;
                sim.Network[other.Machine, silo.Machine].Fault = isCut ? LinkFault.Cut : default;
            }

            return sim.Delay(Seconds(5));
        }
    }

    [Scenario]
    public static async Task A_restore_brings_the_contracts_back_and_the_folder_knows_its_later_build(Simulation sim)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => settings with { Silos = 1 });
        var silo = it.Silos[0];
        var backup = it.Terminal.NewFile();
        await it.Terminal.RequireAsync($"backup {backup}");
        var permit = DeviceCluster.PermitIn(await it.RequireRefusalAsync(silo, it.With(typeof(Breaking))));
        await it.RequireStartAsync(silo, it.With(typeof(Breaking), refuses: true, permit));

        await silo.StopAsync();
        await it.Terminal.RequireAsync($"restore {backup} --data {silo.Machine.Folder} --replace");
        await it.RequireStartAsync(silo, it.With(typeof(Breaking)));
        it.RequireWarnings(1);

        silo.Wipe();
        await it.RequireRefusalAsync(silo, it.With(typeof(Breaking)) with { RestoreFrom = backup });
        await it.RequireStartAsync(silo, it.With(typeof(First)));
        await it.RequireActiveAsync();
    }

    [Scenario]
    public static async Task A_silo_judges_only_its_own_states_and_removes_no_contract(Simulation sim)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => settings with { Silos = 1, HasWorker = true });
        var (silo, worker) = (it.Silos[0], it.Deployment.Nodes[1]);
        await it.RequireStartAsync(silo, it.With(null));
        await it.RequireRefusalAsync(worker, it.With(typeof(Breaking)));
        await it.RequireStartAsync(worker, it.With(typeof(WithLevel)));
        await it.RequireActiveAsync();
        await it.RequireStartAsync(worker, it.With(null));
        await it.RequireRefusalAsync(worker, it.With(typeof(WithName)), "is now string");

        await it.RequireStartAsync(worker, it.With(null));
        await it.Terminal.RequireAsync($"catalog forget grain/{DeviceBuilds.Type}/{State}");
        var noted = (await DeviceCluster.ReadNotedAsync(silo)).States.Keys;
        sim.Require(noted.Any() && noted.All(state => state.GrainType != DeviceBuilds.Type), "The contract stays, or all are gone.");
    }

    [Scenario]
    public static async Task A_build_that_will_be_refused_runs_no_operation_while_it_leads(Simulation sim)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => settings with { Silos = 1, HasClient = true });
        var (silo, client) = (it.Silos[0], it.Deployment.Nodes[1]);
        await silo.StopAsync();
        it.Deployment.Settings = WithSteps(
            it.With(typeof(Breaking)), new Step(ReplicationStages.ChecksBegin, () => sim.Delay(Seconds(40))));
        var starting = silo.StartAsync();
        await sim.Delay(Seconds(20));

        var state = new StateReference<Permit>(GrainId.Create(PermitGrain.Type, "a"), PermitGrain.State);
        var call = await Task.WhenAny(client.CallAsync(
            services => services.GetRequiredService<IReplicationGroup>().GetState(state).ApplyAsync(new SetPermit(1)).AsTask()));
        sim.Require(call.Exception?.InnerException is OperationNotYetAvailableException, $"The call has ended with: {call.Exception}");
        await starting;
    }

    [Scenario]
    public static async Task A_break_beside_a_converter_stops_the_silo_before_it_is_ready_or_uses_the_state(Simulation sim, Moment moment)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => WithConverter(settings with { Silos = 1, StoresBinary = false }));
        var silo = it.Silos[0];
        HealthStatus? health = null;
        Task? use = null;
        var breaking = WithConverter(it.With(typeof(Breaking)));

        await it.RequireRefusalAsync(silo, breaking with { More = breaking.More + (builder => builder.AddStartupTask(RunTaskAsync)) });

        sim.Require(health == HealthStatus.Unhealthy, $"During the startup task, the readiness was {health}.");
        sim.Require(use is null || $"{use.Exception}".Contains("which now means", StringComparison.Ordinal), $"The use: {use?.Exception}");
        await it.RequireRefusalAsync(silo, breaking);
        await it.RequireStartAsync(silo, WithConverter(it.With(typeof(First))));
        await it.RequireActiveAsync();

        async Task RunTaskAsync(IServiceProvider services, CancellationToken stopping)
        {
            var checks = services.GetRequiredService<HealthCheckService>();
            health = (await checks.CheckHealthAsync(check => check.Tags.Contains("ready"), stopping)).Status;
            var key = moment == Moment.AtRead ? "a" : "new";
            var device = services.GetRequiredService<IGrainFactory>().GetGrain<IDevice>(GrainId.Create(DeviceBuilds.Type, key));
            use = moment == Moment.AtRead ? (Task)device.ReadStatus() : moment == Moment.AtWrite ? device.Activate() : null;
            await Task.WhenAny(use ?? Task.CompletedTask);
        }
    }

    [Scenario]
    public static async Task Without_the_option_a_break_beside_a_converter_warns_before_any_use(Simulation sim)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => WithConverter(settings with { StoresBinary = false }));
        await it.RequireStartAsync(it.Silos[0], WithConverter(it.With(typeof(Breaking), refuses: false)));
        it.RequireWarnings(1);

        // The stop of an old silo must not look like a rollback.
        await it.Silos[1].StopAsync();
        var status = await it.Terminal.RequireAsync("status");
        sim.Require(status.Says("would misread"), $"{status}");
    }

    [Scenario]
    public static async Task A_renamed_grain_class_is_refused_until_that_is_accepted(Simulation sim, Storage storage)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => In(storage, settings));
        var renamed = it.With(typeof(Renamed));

        await it.RequireRefusalAsync(it.Silos[0], renamed, "would start empty");
        var refusal = await it.RequireRefusalAsync(it.Silos[0], renamed, "[GrainType(\"device\")]");
        await it.RequireStartAsync(it.Silos[0], it.With(typeof(Renamed), refuses: true, DeviceCluster.PermitIn(refusal)));
        await it.RequireStartAsync(it.Silos[1], renamed);
        await it.RequireStartAsync(it.Silos[0], it.With(typeof(First)));
        await it.RequireActiveAsync();
        it.RequireWarnings(0);
    }

    [Scenario]
    public static async Task A_state_becomes_a_collection_only_on_purpose(Simulation sim)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => settings with { DeviceClass = typeof(AsReplicatedState) });

        var refusal = await it.RequireRefusalAsync(it.Silos[0], it.With(typeof(AsLog)), "would start empty");
        await it.RequireStartAsync(it.Silos[0], it.With(typeof(AsLog), refuses: true, DeviceCluster.PermitIn(refusal)));
        await it.RequireStartAsync(it.Silos[0], it.With(typeof(AsReplicatedState)));
        await it.RequireActiveAsync();
    }

    [Scenario]
    public static async Task A_renamed_grain_class_with_a_collection_is_refused(Simulation sim)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => settings with { DeviceClass = typeof(AsLog) });

        await it.RequireRefusalAsync(it.Silos[0], it.With(typeof(RenamedLog)), "would start empty");
    }

    [Scenario]
    public static async Task A_state_with_two_new_names_is_recognized_by_its_class(Simulation sim)
    {
        var it = await DeviceCluster.StartAsync(sim);

        await it.RequireRefusalAsync(it.Silos[0], it.With(typeof(RenamedTwice)), "would start empty");
    }

    [Scenario]
    public static async Task A_silo_may_swap_features_that_share_only_a_type_of_the_framework(Simulation sim)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => settings with { DeviceClass = typeof(Texts) });

        await it.RequireRefusalAsync(it.Silos[0], it.With(typeof(RenamedTexts)), "would start empty");
        await it.RequireStartAsync(it.Silos[0], it.With(typeof(OtherTexts)));
        it.RequireWarnings(0);
    }

    [Scenario]
    public static async Task A_grain_class_without_records_may_be_renamed(Simulation sim)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => settings with { Silos = 1 }, stores: false);
        await it.RequireStartAsync(it.Silos[0], it.With(typeof(Renamed)));
        it.RequireWarnings(0);
    }

    /// <summary>The silo once had that state too, but its last build did not.</summary>
    [Scenario]
    public static async Task A_silo_with_another_role_may_add_a_state_with_the_class_of_one_that_it_lacks(Simulation sim)
    {
        var it = await DeviceCluster.StartAsync(sim);
        await it.RequireStartAsync(it.Silos[0], it.With(null));
        await it.RequireStartAsync(it.Silos[0], it.With(typeof(Renamed)));
        it.RequireWarnings(0);
    }

    /// <summary>The later builds declare no state with records, so only the provider shows the change.</summary>
    [Scenario]
    public static async Task A_provider_with_data_gets_another_serializer_only_on_purpose(Simulation sim, Storage storage)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => In(storage, settings with { HasWorker = true }));
        var switched = it.With(null) with { StoresBinary = false };
        const string permit = "serializer/storage/Default@JsonGrainStorageSerializer";

        await it.RequireRefusalAsync(it.Deployment.Nodes[^1], switched, permit);
        await it.RequireRefusalAsync(it.Silos[0], switched, permit);
        await it.RequireStartAsync(it.Silos[0], it.With(null, refuses: true, permit));
        await it.RequireStartAsync(it.Silos[0], it.With(typeof(First)) with { StoresBinary = true });
        await it.RequireActiveAsync();
    }

    [Scenario]
    public static async Task An_empty_provider_may_get_another_serializer(Simulation sim, Storage storage)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => In(storage, settings with { HasWorker = true }), stores: false);
        await it.RequireStartAsync(it.Deployment.Nodes[^1], it.With(typeof(First)) with { StoresBinary = false });
        it.RequireWarnings(0, "has the serializer");
    }

    /// <summary>Also removes the setting of <c>RefuseBreakingChanges</c>.</summary>
    private static Settings InDevelopment(Settings settings) =>
        settings with { More = silo => silo.Services.AddSingleton(new DevelopmentMode(IsActive: true)) };

    private static Settings WithConverter(Settings settings) => settings with
    {
        More = settings.More + (silo =>
            silo.Configure<OrleansJsonSerializerOptions>(json => json.JsonSerializerSettings.Converters.Add(new IdleConverter()))),
    };

    private static Settings In(Storage storage, Settings settings) =>
        storage == Storage.InShards ? settings with { HasShards = true, Place = Settings.Set } : settings;

    private static Settings WithNewSet(Settings settings) => settings with
    {
        More = settings.More + (silo => silo.Configure<RaftReplicationOptions>(options => options.Shards[NewSet] = new() { Count = 2 })),
    };

    private static Settings WithSteps(Settings settings, params Step[] steps) => settings with
    {
        More = silo =>
        {
            settings.More!(silo);
            Array.ForEach(steps, step => silo.Services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(step));
        },
    };

    private sealed class IdleConverter : JsonConverter<Version>
    {
        public override void WriteJson(JsonWriter writer, Version? value, JsonSerializer serializer) => writer.WriteNull();

        public override Version? ReadJson(
            JsonReader reader, Type objectType, Version? existingValue, bool hasExistingValue, JsonSerializer serializer) => null;
    }

    /// <summary>Runs in a stage of the silo's start.</summary>
    private sealed class Step(int stage, Func<Task> run) : ILifecycleParticipant<ISiloLifecycle>
    {
        public void Participate(ISiloLifecycle lifecycle) => lifecycle.Subscribe($"step {stage}", stage, _ => run());
    }
}
