using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Silos;

namespace Orleans.Replication.Benchmarks.Storage;

/// <summary>
/// All callers deposit into one account. Each round has a new one, because the key decides whether the calls arrive at
/// the silo of the leader, or at that of an ordinary grain.
/// </summary>
internal sealed class HotAccount<TGrain>(string name, SiloCluster silos, int stateBytes) : ILoadTarget
    where TGrain : class, IAccountGrain
{
    private TGrain? _grain;

    public string Name => name;

    public IReadOnlyList<int> ProcessIds => silos.ProcessIds;

    public Task PrepareAsync(int callers, CancellationToken cancellationToken)
    {
        _grain = silos.Grains.GetGrain<TGrain>(Random.Shared.NextInt64());
        return _grain.Open(stateBytes);
    }

    public async ValueTask PutAsync(int lane, int key, byte[] value, CancellationToken cancellationToken) =>
        await _grain!.Deposit(1);

    public ValueTask<RuntimeCounters?> ReadCountersAsync(CancellationToken cancellationToken) =>
        silos.ReadCountersAsync(cancellationToken);
}
