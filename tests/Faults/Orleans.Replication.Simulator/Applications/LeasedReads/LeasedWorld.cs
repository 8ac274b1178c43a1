using System.Text.Json.Nodes;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.ReadLeases;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>
/// All nodes read two states with a read lease, all the time, and again right after each change. Meanwhile any node
/// writes them in any way, and an operator moves them, replaces them, and rolls out builds with other leases.
/// </summary>
internal sealed class LeasedWorld
{
    public const string Returns = "after healing, a state with a read lease is read from memory again";
    public const string Ends = "a read lease ends when no build or no reader wants it";

    private static readonly TimeSpan[] Leases = [default, PermitGrain.Short, PermitGrain.Long];

    private readonly Simulation _sim;
    private readonly ApplicationWorld _world;
    private readonly PermitHistory[] _states;
    private bool _isRead = true;
    private bool _isWritten = true;
    private int _moves;

    private LeasedWorld(Simulation sim, Settings settings)
    {
        (_sim, _world) = (sim, new(sim, settings, []));

        // The keys have the same part in braces, so that a transaction can use both in a shard set.
        _states = [new(sim, "{one}a"), new(sim, "{one}b")];
        foreach (var state in _states)
            state.Changed += () => Nodes.ToList().ForEach(node => sim.Spawn(() => state.ReadAsync(node)));
    }

    private IReadOnlyList<Node> Nodes => _world.Deployment.Nodes;

    private TimeSpan Lease => _world.Settings.ReadLease;

    [World("leased", share: 1)]
    public static async Task RunAsync(Simulation sim)
    {
        var world = new LeasedWorld(sim, Settings.Default(sim) with
        {
            Silos = sim.Pick(1, 3, 3, 3),
            HasWorker = sim.Chance(0.3),
            HasClient = sim.Chance(0.5),
            StreamPlace = ReplicationGroups.Default,
            IsRelaxed = sim.Chance(0.7),
            Version = sim.Chance(0.15) ? ClusterVersions.Oldest : ClusterVersions.Newest,
            ReadLease = sim.Pick([.. Leases, .. Leases[1..], .. Leases[1..]]),
        });
        sim.Description += $", read lease {world.Lease}";
        sim.Network.RoundTrip = Ms(sim.Pick(0.3, 4, 20, 100));
        try
        {
            await world.RunAsync();
        }
        catch (FindingException e)
        {
            world._world.Findings.Report(e.Finding);
        }
    }

    /// <summary>Returns the leases in the groups that have the states now.</summary>
    public static Task<List<ReadLease>> FindLeasesAsync(Deployment cluster) => cluster.Silos[0].CallAsync(services =>
        services.GetRoute(DataNames.States, ReplicationGroups.Default, ReplicationGroups.Default).All().ToAsyncEnumerable()
            .SelectMany(group => group.ScanAsync(new(ReadLeaseTable.TableName), default)).SelectMany(page => page.Records)
            .Select(record => ReadLease.Decode(record.Value)).ToListAsync().AsTask());

    private async Task RunAsync()
    {
        await _world.StartAsync();
        foreach (var (node, state) in Nodes.SelectMany(node => _states.Select(state => (node, state))))
            _sim.Spawn(() => ReadAlwaysAsync(node, state));
        var writing = Task.WhenAll(WriteAlwaysAsync(), WriteAlwaysAsync());
        for (var left = _sim.Dice.Next(2, 5); left > 0; left--)
        {
            var act = _sim.Pick([.. Acts().SelectMany(act => Enumerable.Repeat(act, act.Weight))]);
            _sim.Note($"ACT: {act.Name}");
            _sim.Count($"acts ({act.Name})");
            _world.Findings.Record(act.Name);
            if (_sim.Chance(0.5))
                _world.Disturb(Ms(_sim.Between(300, 6000)));
            await act.RunAsync();
            await _world.Healed;
            await _world.Deployment.WaitForAsync(Nodes, "ready");
        }

        _isWritten = false;
        await writing;
        await RequireSettledAsync();
    }

    private Act[] Acts() =>
    [
        new("calm", 1, () => _sim.Delay(Seconds(10))),
        new("another lease", 3, () => _world.Deployment.RollOutAsync(
            _world.Settings with { ReadLease = _sim.Pick([.. Leases.Except([Lease])]) })),
        new("upgrade", _world.Users.Version < ClusterVersions.Newest ? 12 : 0, new MachineActs(_world).UpgradeAsync),
        new("move the states", 3, MoveAsync),
        new("replace a state", 4, ReplaceAsync),
        new("stop a writer", 3, StopWriterAsync),
        new("delay the answers to a reader", Nodes.Count > 1 ? 3 : 0, DelayAnswersAsync),
        new("change the leader", _world.Settings.Silos > 1 ? 2 : 0, ChangeLeaderAsync),
    ];

    private async Task ReadAlwaysAsync(Node node, PermitHistory state)
    {
        while (_isRead)
        {
            await (_sim.Chance(0.05) ? state.ReadAsync(
                node, services => state.GrainIn(services).Read()) : (Task)state.ReadAsync(node));
            await _sim.Delay(_sim.Between(0.1, 0.5) * (Lease > TimeSpan.Zero ? Lease : PermitGrain.Long));
        }
    }

    /// <summary>The pauses let the readers make copies.</summary>
    private async Task WriteAlwaysAsync()
    {
        while (_isWritten)
        {
            await _sim.Delay(Seconds(_sim.Between(0.5, 10)));
            await WriteAsync(_sim.Pick(Nodes), _sim.Pick(_states));
        }
    }

    private Task WriteAsync(Node node, PermitHistory state) => _sim.Dice.Next(7) switch
    {
        0 => state.WriteAsync(node, (services, number) => state.GrainIn(services).Set(number)),
        1 => state.WriteAsync(node, async (services, number) =>
            await state.In(services).WriteAsync(new(number), (await state.In(services).ReadVersionedAsync()).Version)),
        2 => _states[0].WriteAsync(node, (services, first) => TransactAsync(node, services, first)),
        3 => state.WriteAsync(node, async (services, number) =>
        {
            using var limit = new CancellationTokenSource(Ms(_sim.Between(10, 3000)));
            return await state.In(services).ApplyAsync(new SetPermit(number), limit.Token);
        }),
        4 when state == _states[1] => state.ChangeAsync(deletes: true, async () =>
            await Task.WhenAny(node.CallAsync(services => state.In(services).ClearAsync().AsTask())) switch
            {
                { IsCompletedSuccessfully: true } => true,
                { Exception.InnerException: ReplicationUnavailableException } => false,
                _ => null,
            }),
        _ => state.WriteAsync(node, (services, number) => state.In(services).ApplyAsync(new SetPermit(number)).AsTask()),
    };

    /// <summary>
    /// Changes both states. Only the first one has this write in its history, so the second keeps its number.
    /// </summary>
    private async Task<long> TransactAsync(Node node, IServiceProvider services, int number)
    {
        var (other, version) = await _states[1].In(services).ReadVersionedAsync();
        var transaction = new GroupTransaction().Apply(_states[0].Reference, new SetPermit(number));
        if (version > 0)
            transaction.Require(_states[1].Reference, version).Write(_states[1].Reference, other);
        var result = await services.GetRequiredService<IReplicationGroup>().TransactAsync(transaction);
        return result.Committed ? result.Version : throw new ReplicationUnavailableException($"A conflict on {node}.");
    }

    /// <summary>A write follows the switch at once, while copies from the former place are still valid.</summary>
    private async Task MoveAsync()
    {
        var target = _moves++ > 0 && _sim.Chance(0.5) ? "--to default" : $"--shards {_sim.Pick(1, 2)}";
        var node = _sim.Pick(_world.Deployment.Silos);
        var place = await PlaceAsync();
        var moving = _world.Terminal.RequireAsync($"move states/default {target} --yes");
        while (!moving.IsCompleted && await PlaceAsync() == place)
            await _sim.Delay(Ms(50));
        await Task.WhenAll(moving, WriteAsync(node, _states[0]));

        async Task<string?> PlaceAsync() => await Task.WhenAny(node.CallAsync(services => Task.FromResult(
            services.GetRoute(DataNames.States, ReplicationGroups.Default, ReplicationGroups.Default).All()[0].Name)))
            is { IsCompletedSuccessfully: true } found ? await found : null;
    }

    private async Task ReplaceAsync()
    {
        var (state, file) = (_sim.Pick(_states), _world.Terminal.NewFile());
        await _sim.Delay(Seconds(3));
        var got = await _world.Terminal.RequireAsync($"state get {state}", "has stored nothing");
        if (!got.IsDone)
            return;
        var line = got.Output.TrimEnd().Split('\n')[^1];
        await File.WriteAllTextAsync(file, line);
        var command = _sim.Pick(
            $"import {file} --overwrite", $"state put {file}", $"state delete {state} --etag {JsonNode.Parse(line)!["etag"]}");
        await state.ChangeAsync(
            command.StartsWith("state delete", StringComparison.Ordinal),
            async () => DataActs.OutcomeOf(await _world.Terminal.RunAsync(command)));
    }

    /// <summary>The writer is killed while it waits, or is paused until its announcement has been removed.</summary>
    private async Task StopWriterAsync()
    {
        await _sim.Delay(Seconds(2));
        var node = _sim.Pick(Nodes);
        var writing = WriteAsync(node, _states[0]);
        await _sim.Delay(Lease * _sim.Between(0.3, 0.9));
        if (_sim.Chance(0.4))
            node.Machine.Kill();
        else
            node.Machine.Process?.Pause();
        await _sim.Delay(Seconds(_sim.Between(3, 10)));
        _world.Faults.HealOne(node);
        await writing;
    }

    /// <summary>The reader gets the answer to its renewal only after the next write.</summary>
    private async Task DelayAnswersAsync()
    {
        await _sim.Delay(Seconds(3));
        var reader = Nodes[^1];
        var links = _sim.Network.LinksOf(reader.Machine).Where(link => link.To == reader.Machine).ToList();
        links.ForEach(link => link.Fault = LinkFault.Cut);
        await _sim.Delay(0.7 * Lease);
        var writing = WriteAsync(Nodes[0], _states[0]);
        await Task.WhenAny(writing, _sim.Delay(Seconds(5)));
        links.ForEach(link => link.Fault = LinkFault.None);
        await writing;
    }

    /// <summary>A write follows at once. The new leader must know of the leases.</summary>
    private async Task ChangeLeaderAsync()
    {
        await _sim.Delay(Seconds(3));
        await Task.WhenAny(_world.Deployment.Silos[0].CallAsync(async services =>
        {
            await Task.WhenAll(
                services.GetRequiredService<IReplicationHost>().Groups.Select(group => group.TransferLeadershipAsync()));
            return true;
        }));
        await WriteAsync(_sim.Pick(Nodes), _states[0]);
    }

    private async Task RequireSettledAsync()
    {
        var isLeased = Lease > TimeSpan.Zero;
        await RequireAsync(Ends, async () => await FindLeasesAsync(_world.Deployment) is var stored
            && stored.All(lease => isLeased && lease.Length == Lease) ? null : $"The leases are {string.Join(", ", stored)}.");
        foreach (var (node, state) in Nodes.SelectMany(node => _states.Select(state => (node, state))))
        {
            await RequireAsync(Returns, async () => await state.ReadAsync(node) is var isLocal && isLocal == isLeased
                ? null
                : $"A read of {state} on {node} is local: {isLocal}.");
        }

        _isRead = false;
        await RequireAsync(
            Ends, async () => await FindLeasesAsync(_world.Deployment) is [var left, ..] ? $"{left} stays." : null);
    }

    private async Task RequireAsync(string rule, Func<Task<string?>> findProblem)
    {
        var problem = await Patience.RetryAsync(_sim, async () =>
            await Task.WhenAny(findProblem()) is var found && found.IsCompletedSuccessfully
                ? await found
                : found.Exception!.InnerException!.Message);
        if (problem is not null)
            throw new FindingException(new(rule, PermitGrain.Type, problem));
    }
}
