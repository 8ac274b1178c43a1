using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>
/// Calls new grains through all nodes during one act, and checks each with an <see cref="OrdinaryHistory"/>. Every second
/// one is an <see cref="HeirGrain"/>.
/// </summary>
internal sealed class OrdinaryCalls(Deployment deployment, int grains, TimeSpan pause)
{
    public const string Saved = "planned stops and joins lose no save at deactivation";

    private readonly Simulation _sim = deployment.Sim;
    private int _lastNumber;
    private bool _hasEnded;

    /// <summary>True if the grains also deactivate and migrate all the time.</summary>
    public bool EndsActivations { get; init; }

    /// <summary>The terminal from which an operator appends numbers too; null for none. The act must not use it.</summary>
    public Terminal? Editor { get; init; }

    /// <param name="act">Must not replace stored data.</param>
    /// <param name="isPlanned">True if silos only stop and join in order, and a majority stays.</param>
    public async Task AccompanyAsync(Func<Task> act, bool isPlanned)
    {
        var keys = Enumerable.Range(0, grains).Select(i => $"{_sim.Now.Ticks}-{i}").ToList();
        var histories = keys.Select((key, i) => new OrdinaryHistory(deployment, key, isHeir: i % 2 == 1)).ToList();
        List<Task> callers = [.. histories.Select(UseAsync), .. histories.Select(UseAsync)];
        if (EndsActivations)
            callers.AddRange(histories.Select(EndActivationsAsync));
        if (Editor is not null)
            callers.Add(AppendByToolAsync(Editor, histories));
        if (isPlanned)
            callers.AddRange(keys.Select(key => NoteAsync($"{key}-notes")));
        try
        {
            await _sim.Delay(2 * pause);
            await act();
        }
        finally
        {
            _hasEnded = true;
        }

        await Task.WhenAll(callers);
    }

    private async Task UseAsync(OrdinaryHistory grain)
    {
        while (!_hasEnded)
        {
            await grain.TryCheckAsync(writes: _sim.Chance(0.4));
            await _sim.Delay(pause * _sim.Between(0.3, 3));
        }

        await RequireAsync(() => grain.TryCheckAsync(writes: true));
    }

    /// <summary>A write right before the end, and a read right after it, leave a replica the least time to catch up.</summary>
    private async Task EndActivationsAsync(OrdinaryHistory grain)
    {
        while (!_hasEnded)
        {
            if (_sim.Chance(0.7))
                await grain.TryCheckAsync(writes: true);
            await (_sim.Chance(0.6) ? grain.TryDeactivateAsync() : grain.TryMigrateAsync(_sim.Pick(deployment.Silos)));
            await grain.TryCheckAsync(writes: false);
            await _sim.Delay(pause * _sim.Between(0.3, 3));
        }
    }

    private async Task AppendByToolAsync(Terminal terminal, List<OrdinaryHistory> histories)
    {
        while (!_hasEnded)
        {
            var grain = _sim.Pick(histories);
            await grain.AppendByToolAsync(terminal);
            await grain.TryCheckAsync(writes: false);
            await _sim.Delay(pause * _sim.Between(0.3, 3));
        }
    }

    private async Task NoteAsync(string key)
    {
        List<int> acknowledged = [];
        while (!_hasEnded)
        {
            var number = ++_lastNumber;
            if (await TryCallAsync(key, grain => grain.Note(number)) is null)
                acknowledged.Add(number);
            await _sim.Delay(pause * _sim.Between(0.3, 3));
        }

        await RequireAsync(() => TryCallAsync(key, async grain =>
        {
            var lost = acknowledged.Except(await grain.Read()).ToList();
            if (lost.Count > 0)
                _sim.Fail(Saved, $"Grain {key} has lost [{string.Join(' ', lost)}].");
            _sim.Count("checked notes of ordinary grains", acknowledged.Count);
        }));
    }

    private async Task RequireAsync(Func<Task<Exception?>> attempt)
    {
        if (await Patience.RetryAsync(_sim, attempt) is { } error)
            _sim.Fail(ApplicationRules.Answers, $"An ordinary grain does not answer: {error}");
    }

    private Task<Exception?> TryCallAsync(string key, Func<IOrdinary, Task> call) =>
        deployment.TryCallAsync(services => call(services.GetRequiredService<IGrainFactory>().GetGrain<IOrdinary>(key)));
}
