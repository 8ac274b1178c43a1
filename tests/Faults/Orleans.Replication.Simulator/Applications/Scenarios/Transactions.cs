using Microsoft.Extensions.DependencyInjection;
using Orleans.Providers;
using Orleans.Replication.Providers.Transactions;
using Orleans.Storage;
using Orleans.Transactions;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>
/// One write of an Orleans transaction fails, before or after its effect. The script runs on this provider and on
/// Orleans' own adapter for grain storage. So it shows which waits are those of Orleans' protocol.
/// </summary>
internal static class Transactions
{
    [Scenario]
    public static async Task Recovery_from_a_failed_write_takes_as_long_as_on_another_store(Simulation sim)
    {
        var storage = new FailingStorage();
        var settings = Settings.Default(sim) with { Silos = 1, Store = StorePhase.Before, More = storage.AddTo };
        var world = new ApplicationWorld(sim, settings, []);
        await world.StartAsync();

        // The writes are the preparation, the commit and the confirmation.
        var faults = from write in Enumerable.Range(1, 3) from kind in Enum.GetValues<Failure>() select (write, kind);
        foreach (var fault in faults.Prepend((3, Failure.Before)))
        {
            var times = await Task.WhenAll(RecoverAsync("raft", fault), RecoverAsync("other", fault));
            var text = $"After {fault}, the grains answer in {times[0].TotalSeconds:F0} s; "
                + $"on another store in {times[1].TotalSeconds:F0} s.";
            sim.Note(text);
            sim.Require(times[0] < times[1] + Seconds(10), text);

            // No wait of Orleans may depend on a process that has ended.
            if (fault is (3, Failure.Before))
                await world.Deployment.StartAsync();
        }

        async Task<TimeSpan> RecoverAsync(string store, (int Write, Failure Kind) fault)
        {
            var (key, began) = ($"{store}{storage.Planned.Count}", sim.Now);
            var row = new Row(world.Deployment, world.Findings, Kind.Named("pair"), key);
            storage.Planned[key] = fault;
            await row.AddAsync();
            await sim.Delay(Seconds(1));
            sim.Require(storage.Planned[key].Write <= 0, $"No write of {key} has failed.");
            await row.CheckAsync();
            return sim.Now - began;
        }
    }

    private enum Failure
    {
        Before,
        After,
        ConflictAfter,
    }

    private sealed class FailingStorage : INamedTransactionalStateStorageFactory
    {
        private IServiceProvider? _services;

        /// <summary>For the key of a pair: which of its next writes fails.</summary>
        public Dictionary<string, (int Write, Failure Kind)> Planned { get; } = [];

        public void AddTo(ISiloBuilder silo)
        {
            // Without a factory of its own for a name, Orleans adapts the grain storage.
            foreach (var service in silo.Services.Where(one => one.ServiceType == typeof(ITransactionalStateStorageFactory)).ToList())
                silo.Services.Remove(service);
            silo.Services.AddSingleton<INamedTransactionalStateStorageFactory>(services =>
            {
                _services = services;
                return this;
            });
        }

        public ITransactionalStateStorage<TState> Create<TState>(string? storageName, string stateName)
            where TState : class, new()
        {
            var contexts = _services!.GetRequiredService<IGrainContextAccessor>();
            var key = contexts.GrainContext!.GrainId.Key.ToString()!.Split('-')[0];
            var inner = key.StartsWith("raft", StringComparison.Ordinal)
                ? RaftTransactionalStateStorageFactory.Create(_services!, ProviderConstants.DEFAULT_STORAGE_PROVIDER_NAME)
                    .Create<TState>(stateName, contexts.GrainContext)
                : new NamedTransactionalStateStorageFactory(contexts).Create<TState>(storageName, stateName);
            return new FailingState<TState>(inner, () =>
                (Planned[key] = Planned[key] with { Write = Planned[key].Write - 1 }) is (0, var kind) ? kind : null);
        }
    }

    private sealed class FailingState<TState>(ITransactionalStateStorage<TState> inner, Func<Failure?> next)
        : ITransactionalStateStorage<TState>
        where TState : class, new()
    {
        public Task<TransactionalStorageLoadResponse<TState>> Load() => inner.Load();

        public async Task<string> Store(
            string? expectedETag, TransactionalStateMetaData metadata, List<PendingTransactionState<TState>>? statesToPrepare,
            long? commitUpTo, long? abortAfter)
        {
            var failure = next();
            var etag = failure == Failure.Before ? "" : await inner.Store(expectedETag, metadata, statesToPrepare, commitUpTo, abortAfter);
            return failure switch
            {
                null => etag,
                Failure.ConflictAfter => throw new InconsistentStateException("A planned conflict."),
                _ => throw new IOException("A planned failure."),
            };
        }
    }
}
