using System.Text.Json.Nodes;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Data;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>The ways in which an entry changes from outside its grain.</summary>
internal enum Way
{
    Put,
    Delete,
    Import,
    DeleteAll,
    Expiry,
}

/// <summary>What may have the former value of an entry.</summary>
internal enum Holder
{
    MigratedRow,
    Idle,
    Busy,
    SaverWithChange,
    SaverWithoutChange,
    StatelessWorker,
    BehindFilter,
    Leased,
}

/// <summary>No grain keeps serving an entry that was changed from outside, and an expiry costs it nothing else.</summary>
internal sealed class Holders(Simulation sim, RuledCluster cluster)
{
    private const string Migrated = "migrated/1";
    private const int Replaced = 7;

    private static readonly TimeSpan Period = Declarations.Short;

    private Terminal Terminal => cluster.World.Terminal;

    private Node Worker => cluster.World.Deployment.Nodes[^2];

    /// <summary>The table of all ways and all holders.</summary>
    [Scenario]
    public static async Task Each_holder_follows_the_change(Simulation sim, Way way)
    {
        var cluster = await RuledCluster.StartAsync(
            sim, settings => OneSiloAndWorker(settings) with { Store = StorePhase.Before });
        await cluster.WriteAsync(Migrated, isReplicated: false);
        await cluster.BeginMoveInAsync();
        await cluster.World.Terminal.RequireAsync("stores --check");
        await cluster.World.Deployment.RestartAsync(cluster.World.Settings with
        {
            Store = StorePhase.Here,
            More = silo => (way == Way.Expiry ? Expire(silo) : silo).AddIncomingGrainCallFilter(call =>
                $"{call.TargetId.Key}" == $"{Holder.BehindFilter}" && call.InterfaceMethod.DeclaringType != typeof(IVisitor)
                    ? throw new UnauthorizedAccessException()
                    : call.Invoke()),
        });
        foreach (var holder in Enum.GetValues<Holder>())
            await new Holders(sim, cluster).RunCellAsync(way, holder);
        await cluster.RequireAsync(cluster.FindAlarmAsync, "no alarm");
    }

    [Scenario]
    public static async Task A_silo_that_never_hears_done_drops_its_copies_itself(Simulation sim, Way way)
    {
        var it = await StartAsync(
            sim, way == Way.Expiry, method => method == nameof(ICopyHolder.Done) ? new TimeoutException() : null);
        var guest = await it.PrepareAsync(Holder.StatelessWorker);
        await it.ChangeAsync(way, guest);
        await sim.Delay(Seconds(2));
        sim.Require(await it.OnWorkerAsync(guest, grain => grain.ReadCopy()) == ResultOf(way), "The worker keeps its copy.");
    }

    [Scenario]
    public static async Task A_silent_silo_delays_an_expiry_with_an_alarm_but_no_command(Simulation sim)
    {
        var isSilent = true;
        var it = await StartAsync(sim, expires: true, _ => isSilent ? new TimeoutException() : null);
        var (idle, guest) = (await it.PrepareAsync(Holder.Idle), await it.PrepareAsync(Holder.StatelessWorker));
        await it.RequireAlarmAsync("does not answer, and may have active grains");
        sim.Require(await it.ExistsAsync(idle), "The state has expired without the silo.");

        var reply = await it.ChangeAsync(Way.DeleteAll, guest);
        sim.Require(reply!.Says("did not answer") && !await it.ExistsAsync(guest), $"{reply}");
        isSilent = false;
        await it.ChangeAsync(Way.Expiry, idle);
        await it.RequireAlarmAsync("no alarm");
    }

    [Scenario]
    public static async Task A_filter_that_refuses_the_notice_stops_no_expiry(Simulation sim)
    {
        var it = await StartAsync(sim, expires: true, _ => new UnauthorizedAccessException());
        List<Target> grains =
            [.. Enumerable.Range(0, 8).Select(key => new Target(VisitorGrain.Type, $"key{key}", VisitorGrain.Stored))];
        await Task.WhenAll(grains.Select(it.WriteAsync));
        foreach (var grain in grains)
        {
            await it.ChangeAsync(Way.Expiry, grain);
            sim.Require(await it.OnWorkerAsync(grain, one => one.ReadCopy()) == 0, $"{grain} keeps its copy.");
        }
    }

    [Scenario]
    public static async Task A_grain_that_is_never_idle_behind_a_filter_raises_the_alarm(Simulation sim)
    {
        var cluster = await RuledCluster.StartAsync(sim, settings => settings with { Silos = 1, RefusesStrangers = true });
        var it = new Holders(sim, cluster);
        var busy = await it.PrepareAsync(Holder.Busy);
        var reply = await it.ChangeAsync(Way.DeleteAll, busy);
        sim.Require(reply!.Says("did not answer"), $"{reply}");
        await it.RequireAlarmAsync("never idle: 1 of type 'visitor'");
        await it.OnWorkerAsync(busy, grain => DoneAsync(grain.Signal()));
        await it.RequireAlarmAsync("no alarm");
        sim.Require(await it.OnWorkerAsync(busy, grain => grain.ReadCopy()) == 0, "The grain keeps its copy.");
    }

    [Scenario]
    public static async Task A_conflict_within_a_call_is_not_excused_by_the_later_save(Simulation sim)
    {
        var it = await StartAsync(sim, expires: true, _ => null);
        var saver = await it.PrepareAsync(Holder.SaverWithChange);
        var working = it.OnWorkerAsync(saver, grain => DoneAsync(grain.Work()));
        await it.ChangeAsync(Way.Expiry, saver);
        await it.OnWorkerAsync(saver, grain => DoneAsync(grain.Signal(thenSaves: true)));
        await Task.WhenAny(working);
        await sim.Delay(Seconds(1));
        sim.Require(
            working.Exception?.InnerException is Storage.InconsistentStateException,
            $"The call had no conflict: {working.Exception}");
        sim.Require(!await it.ExistsAsync(saver), "The save at the deactivation has brought the state back.");
    }

    [Scenario]
    public static async Task A_grain_that_migrates_during_the_change_leaves_its_copy_behind(Simulation sim, Way way)
    {
        var transit = TimeSpan.Zero;
        var it = new Holders(sim, await RuledCluster.StartAsync(sim, settings => OneSiloAndWorker(settings) with
        {
            More = silo => (way == Way.Expiry ? Expire(silo) : silo).AddOutgoingGrainCallFilter(async call =>
            {
                await Task.Delay(call.MethodName == "AcceptMigratingGrains" ? transit : TimeSpan.Zero);
                await call.Invoke();
            }),
        }));

        // The change comes before the grain has packed its state, and then while that is on its way.
        var slow = Seconds(25);
        foreach (var farewell in new[] { slow, TimeSpan.Zero })
        {
            transit = slow - farewell;
            var mover = await it.PrepareAsync(Holder.Idle);
            await it.OnWorkerAsync(mover, grain => DoneAsync(grain.Migrate(farewell)));
            await it.ChangeAsync(way, mover);
            var copy = await it.OnWorkerAsync(mover, grain => grain.ReadCopy());
            sim.Require(copy == ResultOf(way), $"With {transit} in transit, the grain reads {copy}.");

            // A later migration keeps what the grain has not saved.
            transit = TimeSpan.Zero;
            await it.RequireKeptInMigrationAsync(mover);
        }
    }

    [Scenario]
    public static async Task A_grain_that_migrates_for_minutes_leaves_its_copy_behind(Simulation sim)
    {
        var transit = Seconds(150);
        var it = await StartWithDelayAsync(sim, "AcceptMigratingGrains", transit, timeout: 2 * transit);
        var mover = await it.PrepareAsync(Holder.Idle);
        await it.OnWorkerAsync(mover, grain => DoneAsync(grain.Migrate(TimeSpan.Zero)));
        await it.ChangeAsync(Way.Delete, mover);
        await sim.Delay(transit);
        sim.Require(await it.OnWorkerAsync(mover, grain => grain.ReadCopy()) == 0, "The grain has its deleted state.");
    }

    [Scenario]
    public static async Task A_grain_that_migrates_from_a_silo_that_is_newer_than_the_change_keeps_its_copy(Simulation sim)
    {
        var cluster = await RuledCluster.StartAsync(sim, OneSiloAndWorker);
        var it = new Holders(sim, cluster);
        var mover = await it.PrepareAsync(Holder.Idle);
        await it.ChangeAsync(Way.Put, mover);
        await cluster.World.Deployment.RollOutAsync(cluster.World.Settings, [it.Worker]);

        // One of the two starts at the new silo.
        await it.RequireKeptInMigrationAsync(mover);
        await it.RequireKeptInMigrationAsync(mover);
    }

    [Scenario]
    public static async Task A_grain_that_migrates_while_the_silos_forget_the_change_keeps_its_copy(Simulation sim)
    {
        // The worker hears of the change later, and so it forgets later.
        var it = await StartWithDelayAsync(sim, nameof(ICopyHolder.Done), Seconds(4), timeout: Seconds(30));
        var mover = await it.PrepareAsync(Holder.Idle);
        await it.ChangeAsync(Way.Put, mover);
        for (var second = 0; second < 130; second++, await sim.Delay(Seconds(1)))
            await it.RequireKeptInMigrationAsync(mover);
    }

    private static Settings OneSiloAndWorker(Settings settings) => settings with { Silos = 1, HasWorker = true };

    private static ISiloBuilder Expire(ISiloBuilder silo) => silo.ExpireState<VisitorGrain>(VisitorGrain.Stored, Period)
        .ExpireState<GuestGrain>(GuestGrain.State, Period).ExpireState<PassGrain>(PassGrain.State, Period);

    private static int ResultOf(Way way) => way is Way.Put or Way.Import ? Replaced : 0;

    private static async Task<int> DoneAsync(Task call)
    {
        await call;
        return 0;
    }

    /// <param name="failure">Returns how a call of the notices between the silos fails; null if it does not.</param>
    private static async Task<Holders> StartAsync(Simulation sim, bool expires, Func<string, Exception?> failure) =>
        new(sim, await RuledCluster.StartAsync(sim, settings => OneSiloAndWorker(settings) with
        {
            More = silo => (expires ? Expire(silo) : silo).AddOutgoingGrainCallFilter(call =>
                call.InterfaceMethod.DeclaringType == typeof(ICopyHolder) && failure(call.MethodName) is { } error
                    ? throw error
                    : call.Invoke()),
        }));

    private static async Task<Holders> StartWithDelayAsync(Simulation sim, string method, TimeSpan delay, TimeSpan timeout) =>
        new(sim, await RuledCluster.StartAsync(sim, settings => OneSiloAndWorker(settings) with
        {
            More = silo => silo.Configure<SiloMessagingOptions>(options => options.SystemResponseTimeout = timeout)
                .Configure<GrainCollectionOptions>(options => options.DeactivationTimeout = timeout)
                .AddOutgoingGrainCallFilter(async call =>
                {
                    await Task.Delay(call.MethodName == method ? delay : TimeSpan.Zero);
                    await call.Invoke();
                }),
        }));

    private async Task RequireKeptInMigrationAsync(Target mover)
    {
        var before = await OnWorkerAsync(mover, grain => grain.ReadCopy());
        await OnWorkerAsync(mover, grain => DoneAsync(grain.Change(both: true)));
        await OnWorkerAsync(mover, grain => DoneAsync(grain.Migrate(TimeSpan.Zero)));
        sim.Require(await OnWorkerAsync(mover, grain => grain.ReadCopy()) == before + 1, "The migration has lost a change.");
    }

    private async Task RunCellAsync(Way way, Holder holder)
    {
        sim.Note($"CELL: {way}, {holder}");
        var target = await PrepareAsync(holder);
        var reply = await ChangeAsync(way, target);
        if (holder == Holder.Busy)
        {
            // The call that waits for this signal is still running, so the grain has not begun its deactivation.
            await OnWorkerAsync(target, grain => DoneAsync(grain.Signal()));
            await sim.Delay(Ms(50));
        }

        var mayBeActive = reply is not null && (reply.Says("did not answer") || reply.Says("is active"));
        sim.Require(mayBeActive == (holder == Holder.Busy && way != Way.Expiry), $"{way}, {holder}: {reply}");

        // Only an expiry excuses a save. After an operator's command, its conflict also skips the save of the notes.
        var (expected, notes) = (way, holder) switch
        {
            (Way.Expiry, Holder.SaverWithChange) => (2, 1),
            (Way.Expiry, Holder.SaverWithoutChange) => (0, 1),
            _ => (ResultOf(way), 0),
        };
        foreach (var node in cluster.World.Deployment.Nodes)
        {
            var copy = await node.CallAsync(services => target.In(services).ReadCopy());
            sim.Require(copy == expected, $"{way}, {holder}: {node} reads {copy} instead of {expected}.");
        }

        sim.Require(await ExistsAsync(target) == (expected != 0), $"{way}, {holder}: the list disagrees with the grain.");
        if (target.Type == VisitorGrain.Type)
            sim.Require(
                await OnWorkerAsync(target, grain => grain.ReadNotes()) == notes,
                $"{way}, {holder}: the notes are not {notes}.");
    }

    /// <summary>Gives a holder the number 1.</summary>
    private async Task<Target> PrepareAsync(Holder holder)
    {
        var target = holder switch
        {
            Holder.MigratedRow => new Target(VisitorGrain.Type, Migrated, VisitorGrain.Stored),
            Holder.Idle or Holder.Busy or Holder.BehindFilter => new(VisitorGrain.Type, $"{holder}", VisitorGrain.Stored),
            Holder.SaverWithChange or Holder.SaverWithoutChange =>
                new(VisitorGrain.Type, $"{VisitorGrain.Saver}{holder}", VisitorGrain.Stored),
            Holder.StatelessWorker => new(GuestGrain.Type, $"{holder}", GuestGrain.State),
            Holder.Leased => new(PassGrain.Type, $"{holder}", PassGrain.State),
            _ => throw new NotSupportedException($"The table lacks the holder {holder}."),
        };
        if (holder == Holder.MigratedRow)
            return target;
        await WriteAsync(target);
        if (target.Key.StartsWith(VisitorGrain.Saver, StringComparison.Ordinal))
            await OnWorkerAsync(target, grain => DoneAsync(grain.Change(both: holder == Holder.SaverWithChange)));

        // A lease is stored after the second read, and used from the third.
        for (var round = 0; round < 3; round++, await sim.Delay(Ms(50)))
            await Task.WhenAll(
                cluster.World.Deployment.Nodes.Select(node => node.CallAsync(services => target.In(services).ReadCopy())));
        if (holder == Holder.Busy)
            OnWorkerAsync(target, grain => DoneAsync(grain.Work())).Ignore();
        await sim.Delay(Ms(50));
        return target;
    }

    /// <returns>The answer of the tool; null for an expiry.</returns>
    private async Task<Reply?> ChangeAsync(Way way, Target target)
    {
        if (way == Way.Expiry)
        {
            // A state that is stored anew has another version. So has a row that gets its record.
            var version = await FindVersionAsync(target);
            var isOver = (long now) => now == 0 || (now != version && target.Key != Migrated);
            await cluster.RequireAsync(async () => $"{isOver(await FindVersionAsync(target))}", "True");
            await sim.Delay(Ms(100));
            return null;
        }

        var (file, grain) = (Terminal.NewFile(), $"{target.Type}/{target.Key}");
        var etag = way is Way.Put or Way.Delete
            ? $"{JsonNode.Parse((await Terminal.RequireAsync($"state get {grain} {target.State}")).Output.TrimEnd().Split('\n')[^1])!["etag"]}"
            : "";
        await File.WriteAllTextAsync(
            file, $$"""{"grain":"{{grain}}","name":"{{target.State}}","value":{"Number":{{Replaced}} } }""");
        var reply = await Terminal.RunAsync(way switch
        {
            Way.Put => $"state put {file} --etag {etag}",
            Way.Delete => $"state delete {grain} {target.State} --etag {etag}",
            Way.Import => $"import {file} --overwrite",
            Way.DeleteAll => $"state delete-all --type {target.Type} --prefix {target.Key} --name {target.State} --yes",
            _ => throw new NotSupportedException($"The table lacks the way {way}."),
        });
        sim.Require(reply.IsDone, $"{reply}");
        return reply;
    }

    private Task<int> WriteAsync(Target target) =>
        OnWorkerAsync(target, grain => DoneAsync(grain.Write(target.Type == PassGrain.Type, new() { Number = 1 })));

    private Task<int> OnWorkerAsync(Target target, Func<IVisitor, Task<int>> call) =>
        Worker.CallAsync(services => call(target.In(services)));

    private async Task<bool> ExistsAsync(Target target) => await FindVersionAsync(target) != 0;

    private Task<long> FindVersionAsync(Target target) => cluster.Silos[0].CallAsync(
        services => services.GetRequiredService<IStateListing>()
        .ListAsync(new StateFilter { GrainType = GrainType.Create(target.Type), KeyPrefix = target.Key, Name = target.State })
        .Select(state => state.Version).FirstOrDefaultAsync().AsTask());

    private Task RequireAlarmAsync(string text) => cluster.RequireAsync(cluster.FindAlarmAsync, text);

    private sealed record Target(string Type, string Key, string State)
    {
        public IVisitor In(IServiceProvider services) => VisitorGrain.In(services, Key, Type);
    }
}
