namespace Orleans.Replication.Simulator.Applications;

/// <summary>The operations of a <see cref="Raffle"/>.</summary>
internal enum RaffleStep
{
    Draw,
    Spoil,
    Delete,

    /// <summary>Only for scenarios without unknown outcomes.</summary>
    RemoveLast,
}

/// <summary>One call. It has neither an answer nor an error while it waits, or if its process was killed.</summary>
/// <param name="Floor">The highest index that was acknowledged before it began.</param>
internal sealed record RaffleCall(int Number, RaffleStep Step, long Floor)
{
    public RaffleAnswer? Answer { get; set; }

    public Exception? Error { get; set; }

    public TimeSpan Took { get; set; }

    public bool IsInDoubt => Answer is null && Error is not (ReplicationUnavailableException or OperationRejectedException);

    public override string ToString() =>
        $"call {Number} ({Step}, {(Answer is null ? $"{Error?.GetType().Name}: {Error?.Message}" : $"index {Answer.Index}")})";
}

/// <summary>
/// Checks the calls of one <see cref="Raffle"/>. In the order of their indexes, each must find what the one before it
/// has left. Only calls with an unknown outcome may come in between, and each only once.
/// </summary>
internal sealed class RaffleHistory(Simulation sim)
{
    private readonly List<RaffleCall> _calls = [];
    private long _highest;

    public IReadOnlyList<RaffleCall> Calls => _calls;

    public async Task<RaffleCall> RecordAsync(RaffleStep step, Func<int, ValueTask<RaffleAnswer>> run)
    {
        var call = new RaffleCall(_calls.Count, step, _highest);
        var began = sim.Now;
        _calls.Add(call);
        try
        {
            call.Answer = await run(call.Number);
            _highest = Math.Max(_highest, call.Answer.Index);
            sim.Count("batched operations", call.Answer.IsBatched ? 1 : 0);
        }
        catch (Exception error)
        {
            call.Error = error;
        }

        call.Took = sim.Now - began;
        if (step == RaffleStep.Spoil ? call.Answer is not null : call.Error is OperationRejectedException)
            sim.Fail(Rules.Linearizable, $"The outcome of {call} cannot be its own.");
        return call;
    }

    public void Check()
    {
        var inDoubt = _calls.FindAll(call => call.IsInDoubt);
        var last = new RaffleAnswer(0, [], [], IsBatched: false);
        foreach (var call in _calls.Where(call => call.Answer is not null).OrderBy(call => call.Answer!.Index))
        {
            var answer = call.Answer!;
            if (answer.Index <= call.Floor || answer.Index == last.Index)
                sim.Fail(Rules.Linearizable, $"The index of {call} is not above {call.Floor} and {last.Index}.");
            if (call.Step == RaffleStep.Draw && answer.After.LastOrDefault().Call != call.Number)
                sim.Fail(Rules.Linearizable, $"The answer to {call} has another ticket.");
            CheckBetween(last.After, call, inDoubt);
            last = answer;
        }
    }

    /// <summary>Explains what a call has found, and removes the calls that explain it from those in doubt.</summary>
    private void CheckBetween(Ticket[] left, RaffleCall call, List<RaffleCall> inDoubt)
    {
        var found = call.Answer!.Before;
        var isKept = found.Take(left.Length).SequenceEqual(left);
        if (!isKept && !TryUse(other => other.Step == RaffleStep.Delete))
            sim.Fail(Rules.Linearizable, $"{call} has found [{string.Join(' ', found)}] after [{string.Join(' ', left)}].");
        foreach (var ticket in found.Skip(isKept ? left.Length : 0))
        {
            if (!TryUse(other => other.Step == RaffleStep.Draw && other.Number == ticket.Call))
                sim.Fail(Rules.ExactlyOnce, $"{call} has found a further ticket of {_calls[ticket.Call]}.");
        }

        bool TryUse(Func<RaffleCall, bool> fits) =>
            inDoubt.Find(other => fits(other) && other.Floor < call.Answer.Index) is { } used && inDoubt.Remove(used);
    }
}
