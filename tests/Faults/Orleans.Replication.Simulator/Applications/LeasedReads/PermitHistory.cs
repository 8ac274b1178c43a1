using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>
/// One state with any number of concurrent readers and writers. Versions order the writes. So the history is linearizable
/// if no call returns a version below one that had been returned when it began.
/// </summary>
internal sealed class PermitHistory(Simulation sim, string key)
{
    public const string Linearizable = "SAFETY 28: a state with a read lease is linearizable";

    private readonly HashSet<int> _refused = [];
    private readonly HashSet<int> _read = [];
    private readonly Dictionary<long, int> _numbers = [];
    private int _sent;

    /// <summary>An existing state has at least this version.</summary>
    private long _floor;

    /// <summary>Orders the starts and ends of calls.</summary>
    private long _steps;

    /// <summary>The start of the latest write that was acknowledged.</summary>
    private long _lastWriteBegan;

    /// <summary>The end of the last deletion. The number of those that run, or whose outcome is unknown.</summary>
    private (long Ended, int Open) _deletions;

    public StateReference<Permit> Reference { get; } = new(GrainId.Create(PermitGrain.Type, key), PermitGrain.State);

    /// <summary>Raised after each acknowledged change.</summary>
    public event Action? Changed;

    public IReplicatedState<Permit> In(IServiceProvider services) =>
        services.GetRequiredService<IReplicationGroup>().GetState(Reference);

    public IPermit GrainIn(IServiceProvider services) =>
        services.GetRequiredService<IGrainFactory>().GetGrain<IPermit>(Reference.Grain);

    /// <summary>Reads outside the grain.</summary>
    /// <returns>True if the node has answered from its memory; null if the read has failed.</returns>
    public async Task<bool?> ReadAsync(Node node)
    {
        var isLocal = false;
        var isAnswered = await ReadAsync(node, services =>
        {
            var reading = In(services).ReadVersionedAsync().AsTask();
            isLocal = reading.IsCompleted;
            return reading;
        });
        sim.Count(isAnswered && isLocal ? "local reads" : "other reads");
        return isAnswered ? isLocal : null;
    }

    /// <returns>False if the read has failed.</returns>
    public async Task<bool> ReadAsync(Node node, Func<IServiceProvider, Task<VersionedState<Permit>>> read)
    {
        var (floor, written) = (_floor, _lastWriteBegan);
        var reading = await Task.WhenAny(node.CallAsync(read));
        if (!reading.IsCompletedSuccessfully)
            return false;
        var (permit, version) = await reading;
        if (version == 0 ? _deletions is (var ended, Open: 0) && ended < written : version < floor)
            Fail($"{node} has read version {version}, after a call had returned version {floor}, or had deleted an older one.");
        if (_refused.Contains(permit.Number) || _numbers.GetValueOrDefault(version, permit.Number) != permit.Number)
            Fail($"{node} has read {permit} with version {version}.");
        _read.Add(_numbers[version] = permit.Number);
        _floor = Math.Max(_floor, version);
        return true;
    }

    /// <summary>Runs a write that returns its version, or 0 if a condition has failed.</summary>
    /// <returns>False if it has failed.</returns>
    public async Task<bool> WriteAsync(Node node, Func<IServiceProvider, int, Task<long>> write)
    {
        var (number, change) = (++_sent, BeginChange());
        var writing = await Task.WhenAny(node.CallAsync(services => write(services, number)));
        if (writing.Exception?.InnerException is ReplicationUnavailableException or VersionMismatchException)
        {
            _refused.Add(number);
            if (_read.Contains(number))
                Fail($"{number} was read, and then refused.");
        }

        if (!writing.IsCompletedSuccessfully)
            return false;
        var version = await writing;
        if (version <= change.Floor)
            Fail($"{node} has written {number} with version {version}, after a call had returned version {change.Floor}.");
        _numbers[version] = number;
        EndWrite(change, version);
        return true;
    }

    /// <summary>Runs a change whose version is unknown, such as an import.</summary>
    /// <param name="deletes">True for a deletion.</param>
    /// <param name="change">
    /// Returns true if it is done, false if nothing was changed, and null if that is unknown.
    /// </param>
    public async Task ChangeAsync(bool deletes, Func<Task<bool?>> change)
    {
        var began = BeginChange();
        _deletions.Open += deletes ? 1 : 0;
        var isDone = await change();
        _deletions.Open -= deletes && isDone is not null ? 1 : 0;
        if (isDone != true)
            return;
        if (deletes)
            _deletions.Ended = ++_steps;
        EndWrite(deletes ? began with { Step = 0 } : began, began.Floor + 1);
    }

    public override string ToString() => Reference.Grain.ToString();

    private (long Step, long Floor) BeginChange() => (++_steps, _floor);

    private void EndWrite((long Step, long Floor) began, long version)
    {
        sim.Count("acknowledged changes");
        (_floor, _lastWriteBegan) = (Math.Max(_floor, version), Math.Max(_lastWriteBegan, began.Step));
        Changed?.Invoke();
    }

    private void Fail(string text) => sim.Fail(Linearizable, $"{this}: {text}");
}
