using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Calls new <see cref="OrdinaryGrain"/>s through all nodes during one act, and checks their answers.</summary>
/// <remarks>
/// Each answer is the grain's whole list. The calls are linearizable if all answers are prefixes of one list, and none
/// is shorter than an answer from before its call. A failed call stays open: its number may appear at any later time.
/// </remarks>
internal sealed class OrdinaryCalls(Deployment deployment, int grains, TimeSpan pause)
{
    public const string Linearizable = "SAFETY 16: the calls of an ordinary grain are linearizable";
    public const string Saved = "planned stops and joins lose no save at deactivation";

    private readonly Simulation _sim = deployment.Sim;
    private readonly Dictionary<string, int[]> _longest = [];
    private int _lastNumber;
    private bool _hasEnded;

    /// <param name="act">Must not replace stored data.</param>
    /// <param name="isPlanned">True if silos only stop and join in order, and a majority stays.</param>
    public async Task AccompanyAsync(Func<Task> act, bool isPlanned)
    {
        var keys = Enumerable.Range(0, grains).Select(i => $"{_sim.Now.Ticks}-{i}").ToList();
        List<Task> callers = [.. keys.Select(UseAsync), .. keys.Select(UseAsync)];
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

    private async Task UseAsync(string key)
    {
        _longest.TryAdd(key, []);
        while (!_hasEnded)
        {
            await TryCheckAsync(key, writes: _sim.Chance(0.4));
            await _sim.Delay(pause * _sim.Between(0.3, 3));
        }

        await RequireAsync(() => TryCheckAsync(key, writes: true));
    }

    private Task<Exception?> TryCheckAsync(string key, bool writes) => TryCallAsync(key, async grain =>
    {
        var before = _longest[key].Length;
        var number = ++_lastNumber;
        var answer = await (writes ? grain.Add(number) : grain.Read());
        var longest = _longest[key];
        var isCurrent = writes ? answer.Length > before : answer.Length >= before;
        var isOneList = answer.Zip(longest).All(pair => pair.First == pair.Second);
        if (!isCurrent || !isOneList || answer.Distinct().Count() != answer.Length)
            _sim.Fail(Linearizable, $"Grain {key} answers [{string.Join(' ', answer)}] after [{string.Join(' ', longest)}].");
        if (answer.Length > longest.Length)
            _longest[key] = answer;
        _sim.Count("checked calls of ordinary grains");
    });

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

    /// <returns>Null if the call has succeeded.</returns>
    private async Task<Exception?> TryCallAsync(string key, Func<IOrdinary, Task> call)
    {
        try
        {
            return await deployment.CallAsync<Exception?>(async services =>
            {
                await call(services.GetRequiredService<IGrainFactory>().GetGrain<IOrdinary>(key));
                return null;
            });
        }
        catch (Exception error)
        {
            return error;
        }
    }
}
