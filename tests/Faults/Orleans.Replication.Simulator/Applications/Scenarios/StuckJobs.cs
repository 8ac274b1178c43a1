using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Jobs;
using Orleans.Replication.Providers.StateRules;
using Orleans.Replication.Providers.StateRules.Triggers;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Recipes;
using Orleans.Replication.Serialization.Contracts;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>One for each <see cref="IJobSource"/> that writes, with the name of its class.</summary>
/// <remarks><see cref="TriggerJobs"/> only calls grains. The scenarios of <see cref="Triggers"/> check its alarm.</remarks>
internal enum JobKind
{
    IndexKeeper,
    IndexAudit,
    FeedKeeper,
    ExpiryKeeper,
    MemberRules,
    TriggerRecorder,
    ReplacementKeeper,
    CollectionSweeper,
    ReadLeaseSweeper,
    ReceiptSweeper,
    EmptyStateSweeper,
}

/// <summary>A leader's job that is refused for a minute raises the alarm, backs off, and finishes once it may.</summary>
internal static class StuckJobs
{
    [Scenario]
    public static async Task The_alarm_names_a_stuck_job(Simulation sim, JobKind job)
    {
        var refusal = new Refusal();
        var it = await RuledCluster.StartAsync(sim, settings => settings with
        {
            Silos = 1,
            Store = job == JobKind.ReceiptSweeper ? StorePhase.Before : StorePhase.Here,
            More = silo => silo.Services.AddReplicatedTable(ReplicationGroups.Default, (_, _) => refusal),
        });
        var subject = await BlockAsync(it, job, refusal);
        var sources = await it.Silos[0].CallAsync(services => Task.FromResult(services.GetServices<IJobSource>()));
        var writers = sources.Where(source => source is not TriggerJobs).Select(source => source.GetType().Name);
        sim.Require(writers.ToHashSet().SetEquals(Enum.GetNames<JobKind>()), "A job has no scenario.");
        await it.RequireAsync(it.FindAlarmAsync, subject);
        var (alarm, before) = (await it.FindAlarmAsync(), refusal.Count);
        sim.Require(alarm!.Contains("It is stuck in group 'default'", StringComparison.Ordinal), alarm);
        await sim.Delay(Seconds(60));
        sim.Require(refusal.Count - before <= 20, $"The job does not back off: {refusal.Count - before} attempts in a minute.");
        refusal.Table = null;
        await it.RequireAsync(it.FindAlarmAsync, "no alarm");
    }

    /// <summary>Gives the job some work, and refuses its commands.</summary>
    /// <returns>A part of the job's subject.</returns>
    private static async Task<string> BlockAsync(RuledCluster it, JobKind job, Refusal refusal)
    {
        var (world, silo) = (it.World, it.Silos[0]);
        switch (job)
        {
            case JobKind.IndexKeeper or JobKind.ExpiryKeeper:
                refusal.Table = job == JobKind.IndexKeeper ? "indexes" : "expiry";
                await it.RollOutAsync(Declarations.Short);
                return job == JobKind.IndexKeeper ? "Index 'stored'" : "The expiry of state 'seen'";
            case JobKind.IndexAudit:
                await world.Deployment.RestartAsync(WithIndexOf("former"));
                await it.WriteAsync("a", isReplicated: true);
                await it.RequireHitsAsync(isReplicated: true, "former:a");
                refusal.Table = "indexes";
                await world.Deployment.RestartAsync(WithIndexOf("new"));
                return "The comparison of index";
            case JobKind.FeedKeeper:
                refusal.Table = "feeds";
                await world.Deployment.RestartAsync(WithFeed());
                return "Feed 'seen'";
            case JobKind.MemberRules:
                await silo.CallAsync(
                    services => GroupOf(services).ProposeAsync(MemberRulesTable.Write("gone", []), default).AsTask());
                refusal.Table = MemberRulesTable.TableName;
                return "former member gone";
            case JobKind.TriggerRecorder:
                await world.Deployment.RestartAsync(WithFarDeadline());
                await world.Sim.Delay(Seconds(30));
                refusal.Table = ContractTable.TableName;
                await it.WriteAsync("a", isReplicated: true);
                return "The recording of the triggers";
            case JobKind.ReplacementKeeper:
                await silo.CallAsync(StageAsync);
                refusal.Table = "replacements";
                await world.Sim.Delay(TimeSpan.FromMinutes(10));
                return "The interrupted replacement";
            case JobKind.CollectionSweeper:
                await silo.CallAsync(services => services.GetRequiredService<IReplicationGroup>()
                    .GetDictionary(new DictionaryReference<int, int>(GrainId.Create("dictionary", "a"), "numbers"))
                    .ApplyAsync(new Added(1)).AsTask());
                refusal.Table = "collections";
                return "The sweep of collections";
            case JobKind.ReadLeaseSweeper:
                for (var read = 0; read < 3; read++, await world.Sim.Delay(Ms(50)))
                    await silo.CallAsync(services => VisitorGrain.In(services, "a", PassGrain.Type).ReadCopy());
                refusal.Table = "read-leases";
                return "The sweep of unused read leases";
            case JobKind.ReceiptSweeper:
                await it.WriteAsync("a", isReplicated: false);
                await it.BeginMoveInAsync();
                await world.Terminal.RequireAsync("stores --check");
                await world.Deployment.RestartAsync(world.Settings with { Store = StorePhase.Here });
                refusal.Table = "reminders";
                await world.Terminal.RequireAsync("catalog forget move-in/reminders");
                return "The sweep of reminder receipts";
            default:
                await DeletedRecipes.StoreEmptyCounterAsync(world.Terminal, silo);
                refusal.Table = "states";
                await world.Deployment.RestartAsync(world.Settings);
                return "The sweep of empty recipes";
        }

        Settings WithIndexOf(string key) => world.Settings with
        {
            More = builder => builder.AddStateIndex(new StateIndex<Visit, string>(
                    VisitorGrain.ReplicatedTags.Name, VisitorGrain.Type, VisitorGrain.Replicated, _ => key))
                .Services.AddReplicatedTable(ReplicationGroups.Default, (_, _) => refusal),
        };

        Settings WithFeed() => world.Settings with
        {
            More = builder => builder.AddStateFeed(new StateFeed<Visit>("seen", VisitorGrain.Type, VisitorGrain.Stored))
                .Services.AddReplicatedTable(ReplicationGroups.Default, (_, _) => refusal),
        };

        Settings WithFarDeadline() => world.Settings with
        {
            More = builder => builder.AddStateTrigger(new StateTrigger<Visit, IVisitor>(
                    "far", VisitorGrain.Type, VisitorGrain.Replicated, due: _ => DateTimeOffset.MaxValue, call: grain => grain.Read(true)))
                .Services.AddReplicatedTable(ReplicationGroups.Default, (_, _) => refusal),
        };
    }

    private static IGroupClient GroupOf(IServiceProvider services) =>
        services.GetRequiredService<DataRoutes>().ClientOf(ReplicationGroups.Default);

    /// <summary>Leaves the copy of a dictionary behind, as an import does whose tool is lost.</summary>
    private static async Task<bool> StageAsync(IServiceProvider services)
    {
        var reference = new DictionaryReference<int, int>(GrainId.Create("dictionary", "a"), "numbers");
        await services.GetRequiredService<IReplicationGroup>().GetDictionary(reference).SetAsync(1, 1);
        var reader = await services.GetRequiredService<StateListing>().OpenAsync(default);
        var records = await reader.ReadAsync(new(), reference.Grain, withValues: true, default).ToListAsync();
        var place = new EntryPlace(records[0].Layout, ReplicationGroups.Default, records[0].Record.Key.ToArray());
        await new StagedCopy(GroupOf(services), StagedCopy.Describe(place, 0), 1 << 20, services.GetRequiredService<TimeProvider>())
            .AddAsync([.. records.Skip(1).Select(part => new LoadedRecord(part.Record.Key, part.Record.Value))], default);
        return true;
    }

    /// <summary>Makes the leader refuse all commands and loads of one table.</summary>
    private sealed class Refusal : ICompanionTable
    {
        public string Name => "refusal";

        public string? Table { get; set; }

        public int Count { get; private set; }

        public bool Accompanies(string table) => table != Name;

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state) => CommandOutcome.Rejected();

        public void Follow(IAccompaniedCommand command)
        {
            if (command.Table == Table && ++Count > 0)
                throw new InvalidOperationException("The scenario refuses it.");
        }
    }
}
