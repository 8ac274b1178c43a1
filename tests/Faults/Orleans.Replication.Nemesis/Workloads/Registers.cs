using System.Globalization;
using System.Text;
using Orleans.Replication.Nemesis.Http;
using Orleans.Replication.Nemesis.Linearizability;
using Orleans.Replication.Nemesis.Processes;

namespace Orleans.Replication.Nemesis.Workloads;

/// <summary>Clients that read and write a few keys over HTTP, at whichever silo they come to, and keep the history of it for the checker.</summary>
internal sealed class Registers(string prefix, int seed)
{
    private const int Keys = 3;
    private static readonly LinearizabilityChecker<RegisterModel.State, RegisterCall, string?> Checker = new(new RegisterModel());

    private readonly History _history = new();
    private int _era;
    private int _values;
    private int _writes;

    public int AnsweredCount => _history.AnsweredCount;

    /// <summary>The number of answered calls that are writes.</summary>
    public int WriteCount => Volatile.Read(ref _writes);

    /// <summary>From here on other registers: a long history of one is dear to check, and says no more than two short ones.</summary>
    public void BeginEra() => Interlocked.Increment(ref _era);

    /// <summary>Runs clients, numbered from <paramref name="first"/> on. The number seeds a client's choices.</summary>
    public Task RunAsync(IReadOnlyList<KeyValueSilo> silos, int clients, CancellationToken stop, int first = 0) => Task.WhenAll(
        Enumerable.Range(first, clients).Select(client => Task.Run(
            () => CallAsync(silos, client, new Random(unchecked((seed * 397) + client)), stop), CancellationToken.None)));

    /// <summary>Waits until 100 more calls are answered after a fault or a change.</summary>
    public Task WaitForCallsAsync(string after, CancellationToken cancellationToken) =>
        Eventually.ReachesAsync(() => AnsweredCount, AnsweredCount + 100, $"answered calls after '{after}'", cancellationToken);

    /// <summary>Reads every register once more at every silo, so that the history ends with what is there.</summary>
    public async Task ReadAllAsync(IReadOnlyList<KeyValueSilo> silos, CancellationToken cancellationToken)
    {
        foreach (var key in _history.Keys.ToList())
        {
            foreach (var silo in silos)
            {
                // A silo that was declared dead during the last fault may only now restart.
                await Eventually.PollAsync(
                    token => ReadAsync(silo, client: -1, key, token),
                    $"{silo} to answer a read of '{key}'",
                    cancellationToken,
                    Eventually.StartLimit);
            }
        }
    }

    /// <summary>Fails when no order of the calls explains their answers.</summary>
    public void AssertLinearizable()
    {
        if (FindViolations() is [var first, ..])
            Assert.Fail(first);
    }

    /// <returns>A description for each register whose answers no order of the calls explains.</returns>
    public IReadOnlyList<string> FindViolations() =>
    [
        .. from key in _history.Keys
           let violation = Checker.FindViolation(_history.Of(key))
           where violation is not null
           select $"The history of '{key}' (NEMESIS_SEED={seed}) is not linearizable. {violation}",
    ];

    /// <summary>Writes the whole history to a file, one call a line.</summary>
    public void Save(string file) => File.WriteAllLines(file, _history.Keys.SelectMany(key => _history.Of(key).Select(call => $"{key}: {call}")));

    private async Task CallAsync(IReadOnlyList<KeyValueSilo> silos, int client, Random random, CancellationToken stop)
    {
        var pace = new Pace();
        while (!stop.IsCancellationRequested)
        {
            // A read may come to any silo: what one has acknowledged, every other has to show.
            var silo = silos[random.Next(silos.Count)];
            var key = string.Create(CultureInfo.InvariantCulture, $"{prefix}-{Volatile.Read(ref _era)}-{random.Next(Keys)}");
            if (!await (random.Next(10) < 6 ? ReadAsync(silo, client, key, stop) : WriteAsync(silo, client, key, stop)))
                await Patiently.PauseAsync(stop);
            await pace.WaitAsync(stop);
        }
    }

    private async Task<bool> ReadAsync(KeyValueSilo silo, int client, string key, CancellationToken stop)
    {
        var began = _history.Begin();
        var (outcome, value) = await silo.Client.GetAsync(key, stop);
        if (outcome != CallOutcome.Acknowledged)
            return false;
        _history.End($"{client} at {silo}", key, RegisterCall.Read, began, value is { Length: > 0 } ? Encoding.ASCII.GetString(value) : null);
        return true;
    }

    private async Task<bool> WriteAsync(KeyValueSilo silo, int client, string key, CancellationToken stop)
    {
        var value = Interlocked.Increment(ref _values).ToString(CultureInfo.InvariantCulture);
        var began = _history.Begin();
        var (outcome, _) = await silo.Client.PutAsync(key, Encoding.ASCII.GetBytes(value), stop);
        if (outcome == CallOutcome.Unknown)
            _history.Lose($"{client} at {silo}", key, RegisterCall.Write(value), began);
        if (outcome != CallOutcome.Acknowledged)
            return false;
        _history.End($"{client} at {silo}", key, RegisterCall.Write(value), began, RegisterModel.Done);
        Interlocked.Increment(ref _writes);
        return true;
    }
}
