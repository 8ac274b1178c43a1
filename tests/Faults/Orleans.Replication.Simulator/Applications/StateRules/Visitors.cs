using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>
/// Writes states that expire, and watches how long each stays. Some are renewed just when they are due. It runs through
/// all acts, and also has the acts that change the declarations.
/// </summary>
internal sealed class Visitors(ApplicationWorld world)
{
    public const string Answers = "an index answers completely and correctly, or with an error";
    public const string NotEarly = "no state expires early";
    public const string Ends = "after healing, indexes answer, and old states expire and leave them";

    /// <summary>The clock of a leader may be 8 % fast.</summary>
    private const double Drift = 0.92;

    private static readonly (string Type, string Key)[] Holders =
        [(VisitorGrain.Type, VisitorGrain.Saver), (GuestGrain.Type, "guest")];

    private readonly Simulation _sim = world.Sim;
    private readonly Deployment _deployment = world.Deployment;
    private Task _visiting = Task.CompletedTask;
    private bool _isEnding;

    /// <summary>The time in which the short period may have applied.</summary>
    private (TimeSpan From, TimeSpan To) _short = world.Settings.Expiry == Declarations.Short
        ? (default, TimeSpan.MaxValue) : default;

    public IEnumerable<Act> All => world.Settings.Expiry is null ? [] :
    [
        new("rebuild an index", 2, RebuildAsync),
        new("a build without rules", 2, RollBackAsync),
        new("another period", 3, ChangePeriodAsync),
    ];

    public void Start()
    {
        if (world.Settings.Expiry is not null)
            _visiting = Task.WhenAll(
                VisitAsync("a", false), VisitAsync("b/c", false), VisitAsync("a", true), VisitAsync("d", true),
                Task.WhenAll(Holders.Select(one => HoldAsync(one.Type, one.Key))));
    }

    /// <summary>Stops writing, and requires that all states expire, and that all indexes answer.</summary>
    public async Task EndAsync()
    {
        _isEnding = true;
        await _visiting;
        if (world.Settings.Expiry is null)
            return;
        foreach (var (key, isReplicated) in new[] { ("a", false), ("b/c", false), ("a", true), ("d", true) })
        {
            if (isReplicated || world.Settings.StoresInRaft)
                await RequireAsync(async () =>
                    await ReadAsync(key, isReplicated) is > 0 and var number ? $"{key} still has {number}." : null);
        }

        foreach (var (type, key) in world.Settings.StoresInRaft ? Holders : [])
        {
            foreach (var node in _deployment.Nodes)
            {
                await RequireAsync(async () => await node.CallAsync(services => VisitorGrain.In(services, key, type).ReadCopy()) > 0
                    ? $"{type}/{key} still has its copy on {node}." : null);
            }
        }

        foreach (var index in new[] { VisitorGrain.ReplicatedTags, VisitorGrain.StoredTags }.Take(
            world.Settings.StoresInRaft ? 2 : 1))
        {
            await RequireAsync(async () => await _deployment.CallAsync(
                services => services.GetRequiredService<IStateIndexes>().QueryAsync(
                    index, new())) is { Hits: [var hit, ..] } ? $"{hit} stays." : null);
        }

        foreach (var row in world.Users.Rows)
            await RequireAsync(async () => (await row.QueryAsync())?.Text);
    }

    private async Task RequireAsync(Func<Task<string?>> findProblem)
    {
        var problem = await Patience.RetryAsync(_sim, async () =>
            await Task.WhenAny(findProblem()) is var found
                && found.IsCompletedSuccessfully ? await found : $"{found.Exception!.InnerException}");
        if (problem is not null)
            throw new FindingException(new(Ends, VisitorGrain.Type, problem));
    }

    private Task<int> ReadAsync(string key, bool isReplicated) =>
        _deployment.CallAsync(services => VisitorGrain.In(services, key).Read(isReplicated));

    /// <summary>Writes a state again whenever its grain has lost it. So a copy that outlives its record stays to the end.</summary>
    private async Task HoldAsync(string type, string key)
    {
        for (; !_isEnding; await _sim.Delay(Seconds(4)))
        {
            await Task.WhenAny(_deployment.CallAsync(async services =>
            {
                if (VisitorGrain.In(services, key, type) is var grain && await grain.ReadCopy() == 0)
                    await grain.Write(isReplicated: false, new() { Number = 1 });
                return true;
            }));
        }
    }

    private async Task VisitAsync(string key, bool isReplicated)
    {
        for (var number = 1; !_isEnding; number++)
        {
            var (began, cluster, visit) = (_sim.Now, _deployment.Clusters, new Visit { Number = number, Tags = [$"{number}"] });
            var writing = await Task.WhenAny(_deployment.CallAsync(async services =>
            {
                await VisitorGrain.In(services, key).Write(isReplicated, visit);
                return true;
            }));
            var written = _sim.Now;
            var end = written
                + ((world.Settings.Expiry ?? Declarations.Long) * _sim.Pick(0.3, 1 + (0.15 * _sim.Dice.NextDouble()), 1.5));
            do
            {
                await _sim.Delay(TimeSpan.FromTicks(Math.Min(Seconds(3).Ticks, (end - _sim.Now).Ticks)) + Ms(1));
                var reading = await Task.WhenAny(ReadAsync(key, isReplicated));
                if (!writing.IsCompletedSuccessfully || cluster != _deployment.Clusters)
                    break;
                if (reading is not { IsCompletedSuccessfully: true, Result: 0 })
                    continue;

                // An export has the records of cleared states too, so its import can clear a stored state again.
                if (!isReplicated && written >= world.Undone.From && began < world.Undone.To)
                    break;
                _sim.Count("expired states");
                var mayBeShort = _sim.Now >= _short.From && began + (Drift * Declarations.Short) <= _short.To;
                if (_sim.Now - began < Drift * (mayBeShort ? Declarations.Short : Declarations.Long))
                    world.Findings.Report(new(
                        NotEarly, $"{key} (replicated: {isReplicated})", $"It is gone {_sim.Now - began} after its write."));
                break;
            }
            while (_sim.Now < end && !_isEnding);
        }
    }

    private Task<Reply> RebuildAsync() => world.Terminal.RequireAsync(
        $"indexes rebuild {(world.Settings.StoresInRaft && _sim.Chance(0.5) ? "stored" : "replicated")}",
            "does not have it yet");

    /// <summary>A silo of an older build leads for a while. Sometimes the rollback is completed first.</summary>
    private async Task RollBackAsync()
    {
        var (settings, silo) = (world.Settings, _sim.Pick(_deployment.Silos));
        if (_sim.Chance(0.3))
        {
            await _deployment.RollOutAsync(settings with { Expiry = null });
        }
        else
        {
            await _deployment.RollOutAsync(settings with { Expiry = null }, [silo]);
            foreach (var group in (string[])[ReplicationGroups.Default, Settings.Group])
                await world.Terminal.RunAsync($"transfer --to {silo.PeerId} --group {group}");
        }

        await world.Users.PauseAsync();
        world.Users.Start();
        await _sim.Delay(Seconds(3));
        await _deployment.RollOutAsync(settings);
    }

    private async Task ChangePeriodAsync()
    {
        if (world.Settings.Expiry == Declarations.Short)
        {
            await _deployment.RollOutAsync(world.Settings with { Expiry = Declarations.Long });
            await world.Healed;
            _short.To = _sim.Now + Seconds(5);
            return;
        }

        // A rule that has not started yet begins with the short period.
        await world.Healed;
        await _deployment.WaitForAsync(_deployment.Silos, "ready");
        var hasStarted = await _deployment.Silos[0].CallAsync(services => Task.FromResult(
            services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default).GetReader(
                "expiry").Scan(default).Count()))
            == (world.Settings.StoresInRaft ? 3 : 1);
        var wasShort = _short.To + Declarations.Long > _sim.Now && _short.To > TimeSpan.Zero;
        _short = (wasShort || !hasStarted ? _short.From : _sim.Now + (Drift * Declarations.Long), TimeSpan.MaxValue);
        await _deployment.RollOutAsync(world.Settings with { Expiry = Declarations.Short });
        if (_sim.Chance(0.5))
        {
            await _sim.Delay(Declarations.Long);
            return;
        }

        _short.From = _sim.Now < _short.From ? _sim.Now : _short.From;
        await world.Terminal.RequireAsync(
            $"expiry confirm {VisitorGrain.Type} {VisitorGrain.Replicated} --yes", "No shorter period");
    }
}
