namespace Orleans.Replication.Simulator.Applications;

/// <summary>
/// Grains commit letters to their outboxes, and race for addresses. Meanwhile silos crash, and an operator moves, imports and
/// restores the data, and rolls back to builds without the declarations.
/// </summary>
internal sealed class TriggersWorld(SenderCluster cluster)
{
    public const string OneOwner = "while all silos declare an index as unique, no write gives a taken key to a second state";

    private const int Rivals = 3;

    private readonly Simulation _sim = cluster.World.Sim;
    private readonly ApplicationWorld _world = cluster.World;
    private readonly SenderRules _rules = cluster.World.Settings.SenderRules;
    private bool _isPaused;
    private int _dormant;

    /// <summary>Since when each silo declares the indexes as unique.</summary>
    private TimeSpan _guaranteedSince;

    [World("triggers", share: 1)]
    public static async Task RunAsync(Simulation sim)
    {
        var isUnique = sim.Chance(0.7);
        var hasShards = !isUnique && sim.Chance(0.5);
        var settings = Settings.Default(sim) with
        {
            Silos = sim.Pick(1, 3, 3, 3),
            Mailbox = new(),
            SenderRules = SenderRules.Triggers | (isUnique ? SenderRules.Unique : SenderRules.None),
            HasShards = hasShards,
            Place = hasShards ? Settings.Set : sim.Pick(ReplicationGroups.Default, Settings.Group),
            StoresBinary = sim.Chance(0.3),
            HasRaftAsDefaultDirectory = sim.Chance(0.5),
        };
        var world = new ApplicationWorld(sim, settings, []);
        try
        {
            await world.StartAsync();
            await new TriggersWorld(new(world)).RunAsync();
        }
        catch (FindingException error)
        {
            world.Findings.Report(error.Finding);
        }
    }

    private async Task RunAsync()
    {
        for (var left = _sim.Dice.Next(2, 5); left > 0 && _sim.Violation is null; left--)
        {
            var act = _sim.Pick([.. Acts().SelectMany(act => Enumerable.Repeat(act, act.Weight))]);
            _sim.Note($"ACT: {act.Name}");
            _sim.Count($"acts ({act.Name})");
            _world.Findings.Record(act.Name);
            await (act.KeepsData ? UnderLoadAsync(act) : act.RunAsync());
        }

        await cluster.RequireDeliveredAsync();

        // No failure causes a sweep any more, so only the commit can wake this grain.
        await _sim.Delay(Seconds(_sim.Between(1, 70)));
        await cluster.PostAsync(NewDormant());
        await cluster.RequireDeliveredAsync();
    }

    private Act[] Acts() =>
    [
        new("wait", 3, () => _sim.Delay(Seconds(_sim.Between(2, 10)))) { KeepsData = true },
        new("move", 3, MoveAsync) { KeepsData = true },
        new("import", 2, ImportAsync) { KeepsData = true },
        new("rebuild an index", 1, RebuildAsync) { KeepsData = true },
        new("a build without the declarations", 3, RollBackAsync) { KeepsData = true },
        new("all silos crash", 2, CrashAsync),
        new("restore", 1, RestoreAsync),
    ];

    private GrainId NewDormant() => GrainId.Create(_sim.Pick(Senders.Types), $"dormant-{++_dormant}-");

    private async Task UnderLoadAsync(Act act)
    {
        _isPaused = false;
        var load = Task.WhenAll([.. Senders.Types.Select(PostAsync), .. Senders.Types.Select(RaceAsync)]);
        if (_sim.Chance(0.7))
            _world.Disturb(Ms(_sim.Between(300, 4000)));
        await _sim.Delay(Ms(300));
        await act.RunAsync();
        await _world.Healed;
        await cluster.Deployment.WaitForAsync(cluster.Silos, "ready");
        _isPaused = true;
        await load;
    }

    private async Task PostAsync(string type)
    {
        for (; !_isPaused; await _sim.Delay(Ms(_sim.Between(50, 1500))))
            await cluster.PostAsync(GrainId.Create(type, $"{_sim.Dice.Next(Rivals + 1)}"), _sim.Chance(0.3) ? Seconds(_sim.Between(0, 20)) : null);
    }

    /// <summary>All rivals claim one address at once, and the losers try again. Then all release it.</summary>
    private async Task RaceAsync(string type)
    {
        var rivals = Enumerable.Range(0, Rivals).Select(number => GrainId.Create(type, $"{number}")).ToList();
        for (; !_isPaused && _rules.HasFlag(SenderRules.Unique); await _sim.Delay(Ms(_sim.Between(200, 2000))))
        {
            var began = _sim.Now;
            var address = _sim.Pick("a", "b");
            HashSet<GrainId> winners = [];
            await Task.WhenAll(rivals.Select(ClaimAsync));
            await Task.WhenAll(rivals.Except(winners).ToList().Select(ClaimAsync));
            _sim.Count(winners.Count > 0 ? "races with a winner" : "races without a winner");
            if (winners.Count > 1 && _guaranteedSince <= began)
                _world.Findings.Report(new(OneOwner, address, $"It was given to {string.Join(" and ", winners)}."));
            await Task.WhenAll(rivals.Select(ReleaseAsync));

            async Task ClaimAsync(GrainId rival)
            {
                if (await cluster.TryClaimAsync(rival, address) is null)
                    winners.Add(rival);
            }
        }
    }

    private async Task ReleaseAsync(GrainId rival)
    {
        if (await Patience.RetryAsync(_sim, () => cluster.TryClaimAsync(rival, address: null)) is { } error)
            _world.Findings.Report(new(ApplicationRules.Answers, $"{rival}", $"{error}"));
    }

    private async Task MoveAsync()
    {
        var isUnique = _rules.HasFlag(SenderRules.Unique);
        var name = isUnique ? "storage/Default" : _sim.Pick("storage/Default", "states/default");
        var target = isUnique ? $"--to {_sim.Pick(ReplicationGroups.Default, Settings.Group)}" : $"--shards {_sim.Dice.Next(1, 4)}";
        await cluster.Terminal.RequireAsync($"move {name} {target} --yes", "already", "would replace");
    }

    /// <summary>An import brings back a letter that was sent. It must be sent again.</summary>
    private async Task ImportAsync()
    {
        var grain = NewDormant();
        var file = cluster.Terminal.NewFile();
        var letter = await cluster.PostAsync(grain, refusal: Misbehaviour.Throws);
        if (cluster.Committed.Contains(letter))
            await cluster.Terminal.RequireAsync($"export {file} --type {grain.Type} --prefix {grain.Key}", Terminal.FileExists);
        cluster.Mailbox.Refused.Remove(letter);
        if (!cluster.Committed.Contains(letter))
            return;
        var late = await Patience.RetryAsync(_sim, async () =>
        {
            var reading = await Task.WhenAny(cluster.Deployment.CallAsync(services => Senders.In(services, grain).Read()));
            return reading is { IsCompletedSuccessfully: true, Result.Outbox: [] } ? null : "It is not sent.";
        });
        if (late is not null)
            _world.Findings.Report(new(SenderCluster.Delivered, $"{grain}", late));
        cluster.Mailbox.Received.Remove(letter);
        await cluster.Terminal.RequireAsync($"import {file} --overwrite", "The states are written");
    }

    private Task<Reply> RebuildAsync()
    {
        var type = _sim.Pick(Senders.Types);
        var index = _rules.HasFlag(SenderRules.Unique) && _sim.Chance(0.5) ? $"{type}-address" : $"trigger:{type}-outbox";
        return cluster.Terminal.RequireAsync($"indexes rebuild {index}", "does not have it yet");
    }

    /// <summary>A silo of the former build leads for a while. Sometimes the rollback is completed first.</summary>
    private async Task RollBackAsync()
    {
        _guaranteedSince = TimeSpan.MaxValue;
        var silo = _sim.Pick(cluster.Silos);
        Node[] rolledBack = _sim.Chance(0.3) ? [.. cluster.Silos] : [silo];
        await cluster.RollOutAsync(SenderRules.None, rolledBack);
        foreach (var group in (string[])[ReplicationGroups.Default, Settings.Group])
            await cluster.Terminal.RunAsync($"transfer --to {silo.PeerId} --group {group}");
        await _sim.Delay(Seconds(4));

        // A silo that a fault has restarted may have either build.
        await _world.Healed;
        await cluster.RollOutAsync(_rules);
        _guaranteedSince = _sim.Now;
    }

    /// <summary>Only the first sweep of the next leader can find this letter.</summary>
    private async Task CrashAsync()
    {
        var letter = await cluster.PostAsync(NewDormant(), refusal: Misbehaviour.Throws);
        foreach (var silo in cluster.Silos)
            silo.Machine.Kill();
        cluster.Mailbox.Refused.Remove(letter);
        await cluster.Deployment.StartAsync();
        await cluster.RequireDeliveredAsync();
    }

    private async Task RestoreAsync()
    {
        var file = cluster.Terminal.NewFile();
        var letter = await cluster.PostAsync(NewDormant(), refusal: Misbehaviour.ChangesNothing);
        await cluster.Terminal.RequireAsync($"backup {file}", Terminal.FileExists);
        cluster.Mailbox.Refused.Remove(letter);
        await cluster.RequireDeliveredAsync();
        cluster.Mailbox.Received.Remove(letter);
        await cluster.Deployment.ReplaceAllAsync(_world.Settings with { RestoreFrom = file });
    }
}
