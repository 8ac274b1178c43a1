using System.Diagnostics.Metrics;

namespace Orleans.Replication.Nemesis.Silo.Storage;

/// <summary>Counters with a read lease. It also counts the reads that this process has answered from its own copy.</summary>
internal sealed class LeasedCounters : IDisposable
{
    /// <summary>The name under which that count is read.</summary>
    private const string LocalReads = "local-reads";

    private readonly IGrainFactory _grains;
    private readonly MeterListener _listener = new();
    private long _localReads;

    public LeasedCounters(IGrainFactory grains)
    {
        _grains = grains;
        _listener.InstrumentPublished = (instrument, listener) =>
        {
            if (instrument.Name == "orleans.replication.state.leased_reads")
                listener.EnableMeasurementEvents(instrument);
        };
        _listener.SetMeasurementEventCallback<long>(
            (_, count, tags, _) => Interlocked.Add(ref _localReads, tags is [.., { Value: "local" }] ? count : 0));
        _listener.Start();
    }

    public Task<long> ReadAsync(string key) =>
        key == LocalReads ? Task.FromResult(Interlocked.Read(ref _localReads)) : _grains.GetGrain<ILeasedCounterGrain>(key).ReadAsync();

    public Task<long> AddAsync(string key, long amount) => _grains.GetGrain<ILeasedCounterGrain>(key).AddAsync(amount);

    public void Dispose() => _listener.Dispose();
}

internal interface ILeasedCounterGrain : IGrainWithStringKey
{
    Task<long> ReadAsync();

    Task<long> AddAsync(long amount);
}

[Replicated]
internal sealed class LeasedCounterGrain([ReplicatedState("sum", ReadLease = "00:00:00.5")] IReplicatedState<LeasedSum> sum)
    : Grain, ILeasedCounterGrain
{
    public Task<long> ReadAsync() => sum.ReadAsync(state => state.Value).AsTask();

    public Task<long> AddAsync(long amount) => sum.ApplyAsync(state => state.Add(amount)).AsTask();
}

[GenerateSerializer, Alias("LeasedSum")]
internal sealed class LeasedSum
{
    [Id(0)]
    public long Value { get; set; }

    [Operation]
    public long Add(long amount) => Value += amount;
}
