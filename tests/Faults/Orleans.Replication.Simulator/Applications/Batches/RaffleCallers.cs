using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Callers on all nodes, which send bursts of operations to one new <see cref="Raffle"/>.</summary>
internal sealed class RaffleCallers(Deployment deployment, string stateName = RaffleGrain.Plain)
{
    private readonly Simulation _sim = deployment.Sim;

    public RaffleHistory History { get; } = new(deployment.Sim);

    public StateReference<Raffle> Reference { get; } =
        new(GrainId.Create(RaffleGrain.Type, $"at-{deployment.Sim.Now.Ticks}"), stateName);

    /// <summary>The bytes that each draw carries.</summary>
    public byte[] Padding { get; set; } = [];

    public IReplicatedState<Raffle> StateIn(IServiceProvider services) =>
        services.GetRequiredService<IReplicationGroup>().GetState(Reference);

    public Task<RaffleCall> CallAsync(IReplicatedState<Raffle> state, RaffleStep step, CancellationToken stop = default) =>
        History.RecordAsync(step, number => step switch
        {
            RaffleStep.Draw => state.ApplyAsync(s => s.Draw(number, Padding), stop),
            RaffleStep.Spoil => state.ApplyAsync(s => s.Spoil(number), stop),
            RaffleStep.Delete => state.ApplyAsync(s => s.Delete(), stop),
            _ => state.ApplyAsync(s => s.RemoveLast(), stop),
        });

    /// <summary>Starts all calls in order, without waiting for any.</summary>
    public Task<RaffleCall[]> BurstAsync(Node node, IEnumerable<RaffleStep> steps) => node.CallAsync(services =>
    {
        var state = StateIn(services);
        return Task.WhenAll(steps.Select(step => CallAsync(state, step)));
    });

    public Task<RaffleCall[]> DrawAsync(Node node, int calls) => BurstAsync(node, Enumerable.Repeat(RaffleStep.Draw, calls));

    /// <summary>Sends random bursts during an act that replaces no data, and then checks the history.</summary>
    /// <param name="pause">The pause between two bursts of a node. It grows during a long act.</param>
    public async Task AccompanyAsync(Func<Task> act, TimeSpan pause)
    {
        var acting = act();
        var calling = Task.WhenAll(deployment.Nodes.Select(node => RepeatBurstsAsync(node, pause, acting)));
        await acting;
        if (await Task.WhenAny(calling, _sim.Delay(Patience.Limit)) != calling)
            _sim.Fail(ApplicationRules.Answers, "A batched operation does not end.");
        await calling;
        await CheckAsync();
    }

    /// <summary>Requires one more answer, which shows the last state. Then checks the history.</summary>
    public async Task CheckAsync()
    {
        var problem = await Patience.RetryAsync(_sim, async () =>
        {
            var drawing = await Task.WhenAny(deployment.CallAsync(services => CallAsync(StateIn(services), RaffleStep.Draw)));
            return drawing.Exception ?? (await drawing).Error;
        });
        if (problem is not null)
            _sim.Fail(ApplicationRules.Answers, $"{Reference}: {problem.Message}");
        History.Check();
    }

    private async Task RepeatBurstsAsync(Node node, TimeSpan pause, Task until)
    {
        for (var began = _sim.Now; !until.IsCompleted;)
        {
            var steps = Enumerable.Range(0, _sim.Dice.Next(2, 10)).Select(_ => DrawStep()).ToList();
            if (node.CallsGrains)
                await Task.WhenAny(BurstAsync(node, steps));
            var growth = 1 + ((_sim.Now - began) / Seconds(4));
            await Task.WhenAny(until, _sim.Delay(pause * growth * _sim.Between(0.3, 2)));
        }
    }

    private RaffleStep DrawStep() => _sim.Dice.Next(16) switch
    {
        0 => RaffleStep.Delete,
        1 or 2 => RaffleStep.Spoil,
        _ => RaffleStep.Draw,
    };
}
