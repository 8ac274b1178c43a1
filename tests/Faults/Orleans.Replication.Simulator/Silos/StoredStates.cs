using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Providers.Storage;
using Orleans.Runtime;

namespace Orleans.Replication.Simulator.Silos;

/// <summary>
/// Writes, deletes and reads states as grain storage does, through any silo, and checks each answer. A state has one call at a
/// time, and each write expects the last version. So a write that is lost or applied twice changes a later answer.
/// </summary>
internal sealed class StoredStates(Simulation sim, IReadOnlyList<Silo> silos)
{
    public const string Moved = "SAFETY 23: a move keeps each acknowledged write and its version, and versions only rise";

    /// <summary>The value of a state that was not read since a restore.</summary>
    private const int Unknown = -1;

    private readonly State[] _states = [.. Enumerable.Range(0, 40).Select(i => new State(GrainId.Create("moved", $"{i}")))];
    private int _lastValue;

    /// <summary>The number of calls without an answer.</summary>
    public int Failures { get; private set; }

    public TimeSpan LongestCall { get; private set; }

    public async Task FillAsync()
    {
        await Task.WhenAll(_states.Select(state => UseAsync(state, () => WriteAsync(state, ++_lastValue))));
        (Failures, LongestCall) = (0, default);
    }

    /// <summary>Makes one call. Most go to a few states, so that others keep their first version.</summary>
    public Task CallAsync()
    {
        var state = _states[sim.Dice.Next(sim.Pick(8, 30))];
        var value = state is { Value: not 0, MayBeCreatedLate: false } && sim.Chance(0.3) ? 0 : ++_lastValue;
        return state.IsBusy ? Task.CompletedTask : UseAsync(
            state, sim.Chance(0.4) ? () => ReadAsync(state) : () => WriteAsync(state, value));
    }

    /// <summary>Call this before a backup begins. It must have each state as it is now, or with a later write.</summary>
    public void BeginBackup()
    {
        foreach (var state in _states)
            state.SinceBackup = [state.Value, .. state.InDoubt, .. state.IsBusy ? [state.LastTried] : (int[])[]];
    }

    /// <summary>Expects the states of that backup. New versions must still be above all earlier ones.</summary>
    public void GoBack()
    {
        foreach (var state in _states)
        {
            (state.Value, state.Version) = (Unknown, long.MaxValue);
            state.InDoubt.Clear();
            state.InDoubt.AddRange(state.SinceBackup);
        }
    }

    /// <summary>Reads every state.</summary>
    public Task RequireAllAsync() => Task.WhenAll(_states.Select(async state =>
    {
        while (state.IsBusy || !await UseAsync(state, () => ReadAsync(state)))
            await sim.Delay(Seconds(1));
    }));

    private async Task<bool> UseAsync(State state, Func<Task> call)
    {
        var began = sim.Now;
        state.IsBusy = true;
        try
        {
            await call();
            return true;
        }
        catch (Exception error) when (error is ReplicationUnavailableException or ReplicationOutcomeUnknownException or ProcessKilledException
            || (error is ReplicationException && silos.Any(silo => silo.Machine.Disk.HasEverFailed)))
        {
            Failures++;
            return false;
        }
        finally
        {
            (state.IsBusy, LongestCall) = (false, sim.Now - began > LongestCall ? sim.Now - began : LongestCall);
        }
    }

    private async Task ReadAsync(State state)
    {
        var record = await CallAsync(state, group => group.FindAsync(GrainStorageTable.TableName, state.Key, CancellationToken.None));
        var (value, version) =
            record is { } found ? (BitConverter.ToInt32(GrainRecord.Decode(found.Value).State.Span), found.Version) : (0, 0);
        if ((value, version) == (state.Value, state.Version))
            return;
        if (!state.InDoubt.Contains(value))
            sim.Fail(Moved, $"{state.Grain} has {value} with version {version}, not {state.Value} with version {state.Version}.");
        Set(state, value, version);
    }

    /// <param name="state">The state.</param>
    /// <param name="value">0 deletes it.</param>
    private async Task WriteAsync(State state, int value)
    {
        var payload = value == 0 ? GrainRecord.Deletion : GrainRecord.Encode(BitConverter.GetBytes(value));
        state.SinceBackup.Add(state.LastTried = value);
        try
        {
            var command = new Command(GrainStorageTable.TableName, state.Key, payload, state.Version);
            var result = await CallAsync(state, group => group.ProposeAsync(command, CancellationToken.None));
            if (result.Status == CommandStatus.Ok)
                Set(state, value, result.Version);
            else if (state.InDoubt.Count == 0)
                sim.Fail(Moved, $"{state.Grain} has version {result.Version}, not {state.Version}.");
        }
        catch (Exception error) when (error is ReplicationOutcomeUnknownException or ProcessKilledException)
        {
            state.InDoubt.Add(value);
            state.MayBeCreatedLate |= state.Version == 0;
            throw;
        }
    }

    private void Set(State state, int value, long version)
    {
        if (value != 0 && version <= state.Highest && state.Value != Unknown)
            sim.Fail(Moved, $"{state.Grain} has got version {version} after {state.Highest}.");
        (state.Value, state.Version, state.Highest) = (value, version, Math.Max(state.Highest, version));
        state.InDoubt.Clear();
    }

    private Task<T> CallAsync<T>(State state, Func<IGroupClient, ValueTask<T>> call) => sim.Pick(silos).CallAsync(services => call(services
        .GetRequiredService<DataRoutes>().Of(DataNames.Storage, SimulatedClaims.Provider, ReplicationGroups.Default).For(
            state.Grain)).AsTask());

    private sealed class State(GrainId grain)
    {
        public GrainId Grain => grain;

        public byte[] Key { get; } = GrainStorageTable.Key(SimulatedClaims.Provider, grain, "s");

        /// <summary>0 if the state does not exist.</summary>
        public int Value { get; set; }

        public long Version { get; set; }

        public long Highest { get; set; }

        /// <summary>The writes for <see cref="Version"/> whose outcome is unknown.</summary>
        public List<int> InDoubt { get; } = [];

        /// <summary>True if a write in doubt has expected no record. It could be applied after any later deletion.</summary>
        public bool MayBeCreatedLate { get; set; }

        public int LastTried { get; set; }

        /// <summary>The values that the last backup may have.</summary>
        public List<int> SinceBackup { get; set; } = [];

        public bool IsBusy { get; set; }
    }
}
