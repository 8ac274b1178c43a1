namespace Orleans.Replication.Simulator.Applications;

/// <summary>Something that an operator does, by the steps in the documentation.</summary>
/// <param name="Weight">How often it is drawn, relative to the others; 0 while it makes no sense.</param>
internal sealed record Act(string Name, int Weight, Func<Task> RunAsync)
{
    /// <summary>True if the act is known to replace no stored data, so that a history of calls can span it.</summary>
    public bool KeepsData { get; init; }

    /// <summary>Like <see cref="KeepsData"/>, but only for replicated states.</summary>
    public bool KeepsStates { get; init; }
}

/// <summary>
/// A whole application on real Orleans silos. Grains write while an operator performs random acts, and most acts meet
/// a fault. After each act, all faults are healed, and each grain is compared with its model.
/// </summary>
internal sealed class ApplicationWorld
{
    private readonly Conditions _conditions;
    private readonly Func<IEnumerable<Act>> _acts;
    private readonly Visitors _visitors;
    private readonly Warehouse _warehouse;

    public ApplicationWorld(Simulation sim, Settings settings, IEnumerable<Kind> kinds)
    {
        (Sim, Deployment, Findings) = (sim, new(sim, settings), new(sim));
        Terminal = new(Deployment);
        Faults = new(sim, Deployment.Nodes) { MaxClockJumpSeconds = 2 };
        Users = new(Deployment, [.. kinds.SelectMany(RowsOf)]);

        // Backups contain RocksDB's files, whose sizes vary by some bytes. So a message takes no time for its size.
        _conditions = new(Ms(sim.Between(0.3, 30)), Ms(sim.Between(0.2, 20)), Megabits: 1e9, Lateness: 0);
        _conditions.Apply(sim);
        sim.Network.FailsFast = sim.Chance(0.5);
        sim.Description = $"{settings}";
        var (machines, data, places) = (new MachineActs(this), new DataActs(this), new PlaceActs(this));
        var (stores, streams, churn) = (new StoreActs(this, data), new StreamActs(this), new ChurnActs(this));
        _visitors = new(this);
        _warehouse = new(this);
        Points = settings.Points is { } store ? new(this, data, store) : null;
        _acts = () => Settings.Store is StorePhase.Before or StorePhase.Left ? [.. machines.All, .. stores.All]
            : [.. machines.All, .. data.All, .. places.All, .. stores.All, .. streams.All, .. churn.All, .. _visitors.All,
                .. Points?.All ?? []];
    }

    public Simulation Sim { get; }

    public Deployment Deployment { get; }

    public Settings Settings => Deployment.Settings;

    public Terminal Terminal { get; }

    public Users Users { get; }

    public Faults Faults { get; }

    public Findings Findings { get; }

    /// <summary>Null without recovery points.</summary>
    public PointActs? Points { get; }

    /// <summary>The last import of all data may have undone the writes of this time, from its export to its end.</summary>
    public (TimeSpan From, TimeSpan To) Undone { get; set; }

    /// <summary>Completes when the fault of the current act has ended.</summary>
    public Task Healed { get; private set; } = Task.CompletedTask;

    [World("application", share: 2)]
    public static Task RunAsync(Simulation sim) => RunWithAnyKindsAsync(sim, Settings.Draw(sim));

    /// <summary>The same acts with recovery points, whose store has faults too. Each run ends with a merge.</summary>
    [World("points", share: 1)]
    public static Task RunWithPointsAsync(Simulation sim) => RunWithAnyKindsAsync(
        sim,
        Settings.Draw(sim) with { Version = ClusterVersions.Newest, Points = new(sim) { FaultChance = sim.Pick(0, 0.1) } });

    /// <summary>The same acts, always with indexes and expiry, and only with the grains that have them.</summary>
    [World("rules", share: 1)]
    public static Task RunWithRulesAsync(Simulation sim) => RunAsync(
        sim, Settings.Draw(sim) with { Expiry = sim.Pick(Declarations.Short, Declarations.Long), StreamsIdleAfter = null },
        Kind.All.Where(kind => kind.Type is "stored" or "replicated" or "batched"));

    private static Task RunWithAnyKindsAsync(Simulation sim, Settings settings) =>
        RunAsync(sim, settings, Kind.All.Where(kind => kind.Type switch
        {
            "stored" => true,
            "shelf" => sim.Chance(0.2),
            "follower" => settings.HasStateChanges,
            _ => sim.Chance(0.5) || (kind.Is(Traits.Portable) && settings.Store != StorePhase.Here),
        }));

    private static async Task RunAsync(Simulation sim, Settings settings, IEnumerable<Kind> kinds)
    {
        if (settings is { Version: < 3, Store: StorePhase.MovingOut })
            settings = settings with { Store = StorePhase.Here };

        // The remainder of the seed has chosen the world, so another property of it chooses the directory.
        var hasRaftDirectory = int.PopCount(sim.Seed) % 3 != 0;
        settings = settings with { HasRaftAsDefaultDirectory = hasRaftDirectory, HasOrdinaryGrains = hasRaftDirectory };
        var world = new ApplicationWorld(sim, settings, kinds);
        sim.Network.RoundTrip = Ms(sim.Pick(0.3, 4, 20));
        try
        {
            await world.StartAsync();
            world._visitors.Start();
            Act? last = null;
            for (var (left, faultChance) = (sim.Dice.Next(3, 7), sim.Pick(0.2, 0.5, 0.8)); left > 0; left--)
            {
                // Many faults need the same act twice.
                var acts = world._acts().SelectMany(act => Enumerable.Repeat(act, act.Weight * (act.Name == last?.Name ? 2 : 1)));
                await world.PerformAsync(last = sim.Pick([.. acts]), hasFault: left == 1 || sim.Chance(faultChance));
            }

            await world.Users.CheckAsync(wakesAll: true);
            await world._visitors.EndAsync();
            await world._warehouse.CheckAsync(isAwake: true);
            if (world.Points is { } points)
                await points.MergeNextAsync();
        }
        catch (FindingException e)
        {
            world.Findings.Report(e.Finding);
        }
    }

    public static Task WarmUpAsync(Simulation sim) =>
        new ApplicationWorld(sim, Settings.Default(sim) with { Silos = 1, HasClient = true, HasStateChanges = true }, Kind.All)
            .StartAsync();

    public async Task StartAsync()
    {
        await Deployment.StartAsync();
        await Users.CheckAsync(wakesAll: true);
    }

    /// <summary>Plans a fault. The one before it must have ended.</summary>
    public void Disturb(TimeSpan delay) => Healed = DisturbAsync(delay);

    public void Heal()
    {
        Settings.OldStore.IsDown = Settings.NextStore.IsDown = false;
        foreach (var link in Sim.Network.Links.Where(link => link.Fault != LinkFault.None).ToList())
            link.Fault = LinkFault.None;
        Faults.Heal(Deployment.Nodes);
        _conditions.Apply(Sim);
    }

    private Task PerformAsync(Act act, bool hasFault) => act.KeepsData || act.KeepsStates
        ? new RaffleCallers(Deployment).AccompanyAsync(() => RunWithOrdinaryCallsAsync(act, hasFault), pause: Ms(500))
        : RunWithOrdinaryCallsAsync(act, hasFault);

    private Task RunWithOrdinaryCallsAsync(Act act, bool hasFault)
    {
        if (!Settings.HasOrdinaryGrains || !act.KeepsData)
            return RunActAsync(act, hasFault);
        var isPlanned = !hasFault && act.Name == MachineActs.Rollout && Settings.Silos > 1;
        return new OrdinaryCalls(Deployment, grains: 3, Ms(700)).AccompanyAsync(() => RunActAsync(act, hasFault), isPlanned);
    }

    private async Task RunActAsync(Act act, bool hasFault)
    {
        Sim.Note($"ACT: {act.Name}");
        Sim.Count($"acts ({act.Name})");
        Findings.Record(act.Name);
        Users.Start();
        _warehouse.Start();
        if (hasFault)
            Disturb(Ms(280 + Sim.Between(20, 4000)));
        await Sim.Delay(Ms(300));
        await act.RunAsync();
        await Healed;
        await Deployment.WaitForAsync(Deployment.Nodes, "ready");
        await Users.CheckAsync();
        await _warehouse.CheckAsync();
    }

    private async Task DisturbAsync(TimeSpan delay)
    {
        await Sim.Delay(delay);
        if (Sim.Chance(0.15))
            Terminal.Machine.Kill();
        if (Settings.Store is StorePhase.MovingIn or StorePhase.MovingOut && Sim.Chance(0.4))
        {
            Sim.Note("the other store is down");
            Settings.OldStore.IsDown = Settings.NextStore.IsDown = true;
        }

        Faults.Inject(Sim.Pick(Deployment.Nodes));
        await Sim.Delay(Seconds(Sim.Between(1, 25)));
        Heal();
    }

    private IEnumerable<Row> RowsOf(Kind kind)
    {
        // With a slash or as a number, the key of another store fits several grains.
        yield return new(Deployment, Findings, kind, Sim.Pick("x", "y/z", "42"));
        if (kind.Type != "shelf")
            yield return new(Deployment, Findings, kind, Sim.Pick("u", "v/w", "43")) { IsDormant = true };
    }
}
