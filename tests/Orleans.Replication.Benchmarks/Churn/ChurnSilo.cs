using System.Diagnostics;
using System.Security.Cryptography;
using System.Text.Json.Serialization.Metadata;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Journaling.Json;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Providers.Transactions;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Recipes;
using Orleans.Transactions;

namespace Orleans.Replication.Benchmarks.Churn;

/// <summary>The work of <see cref="ChurnCommand"/> on one started silo.</summary>
internal sealed class ChurnSilo(IServiceProvider services)
{
    /// <summary>The name of the grain directory, and of the storage with <c>DeleteStateOnClear</c>.</summary>
    public const string Name = "churn";
    public const string Streams = "churn-events";

    private const int OpenItems = 10;

    private static readonly TimeSpan Lease = TimeSpan.FromHours(1);
    private static readonly TimeSpan StreamInactivity = TimeSpan.FromSeconds(5);

    /// <summary>
    /// With the default, the group would refuse the bursts on a slow machine, and a cycle would end half done.
    /// </summary>
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(1);

    /// <summary>
    /// How long the records must not change. It covers the end of idle streams, and the expiry of events.
    /// </summary>
    private static readonly TimeSpan QuietTime = 3 * StreamInactivity;

    private readonly IGrainFactory _grains = services.GetRequiredService<IGrainFactory>();
    private readonly RaftGroup _group = services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default);

    /// <summary>A dictionary that always has a few items. One more comes and goes in each cycle.</summary>
    private readonly IReplicatedDictionary<string, int> _open = services.GetRequiredService<IReplicationGroup>()
        .GetDictionary(new DictionaryReference<string, int>(GrainId.Create("requests", "all"), "open"));

    /// <remarks>
    /// Events and Orleans' cache of the directory have limits of their own. Here those are low, so that each size reaches
    /// them.
    /// </remarks>
    public static void AddProviders(ISiloBuilder silo) => silo
        .AddRaftGrainStorage(Name, options => options.DeleteStateOnClear = true)
        .AddRaftGrainStorage("PubSubStore")
        .UseRaftReminderService()
        .AddRaftLogConsistencyProviderAsDefault()
        .UseTransactions()
        .AddRaftTransactionalStateStorageAsDefault()
        .AddRaftGrainDirectory(Name)
        .AddRaftJournalStorageAsDefault()
        .UseJsonJournalFormat(new DefaultJsonTypeInfoResolver())
        .AddRaftStreams(Streams, options =>
            (options.Retention, options.CheckpointInterval) = (TimeSpan.FromSeconds(1), TimeSpan.FromSeconds(1)))
        .Configure<RaftReplicationOptions>(options => options.ProposalTimeout = Patience)
        .Configure<SiloMessagingOptions>(options => options.ResponseTimeout = 5 * Patience)
        .Configure<GrainDirectoryOptions>(options => options.CacheSize = 1000)
        .Services.Configure<StreamPullingAgentOptions>(Streams, options => options.StreamInactivityPeriod = StreamInactivity);

    /// <summary>
    /// Writes the live data: the open items, and 2 MiB that cannot be compressed. Without these, a backup would be mostly
    /// RocksDB's list of files, which grows to 256 KiB before it is rewritten.
    /// </summary>
    public async Task FillAsync()
    {
        var live = services.GetRequiredService<IReplicationGroup>()
            .GetDictionary(new DictionaryReference<int, byte[]>(GrainId.Create("requests", "all"), "live"));
        for (var i = 0; i < 8; i++)
            await live.SetAsync(i, RandomNumberGenerator.GetBytes(256 << 10));
        for (var i = 0; i < OpenItems; i++)
            await _open.SetAsync(NewKey(), 1);
    }

    /// <summary>Runs cycles with new keys, and then deactivates their grains.</summary>
    public async Task RunAsync(int cycles, int callers, CancellationToken cancellationToken)
    {
        var limits = new ParallelOptions { MaxDegreeOfParallelism = callers, CancellationToken = cancellationToken };
        await Parallel.ForAsync(0, cycles, limits, async (_, _) => await CycleAsync(NewKey()));
        await DeactivateAsync();
    }

    /// <summary>Waits until the number of records has settled.</summary>
    /// <returns>The number of records of each table that has some.</returns>
    public async Task<SortedDictionary<string, int>> SettleAsync(CancellationToken cancellationToken)
    {
        var records = CountRecords();
        for (var changed = Stopwatch.GetTimestamp(); Stopwatch.GetElapsedTime(changed) < QuietTime;)
        {
            await Task.Delay(QuietTime / 10, cancellationToken);
            await DeactivateAsync();
            if (CountRecords() is var now && !now.SequenceEqual(records))
                (records, changed) = (now, Stopwatch.GetTimestamp());
        }

        return records;
    }

    /// <summary>
    /// Deletes what docs/operate/sizing.md lists for these grains: cleared states and transactional states.
    /// </summary>
    /// <returns>The number of these records, and the size of their keys and values.</returns>
    public async Task<(long Records, long Bytes)> DeleteListedAsync(CancellationToken cancellationToken)
    {
        var load = new BulkLoad(new LocalGroupClient(_group), _group.Settings.MaxCommandBytes, TimeProvider.System);
        var cleared = _group.GetReader(GrainStorageTable.TableName).Scan(FieldWriter.Key().Text("Default").ToKey())
            .Where(row => row.Value.Value.Span.SequenceEqual(GrainRecord.Tombstone.Span));
        var transactional = _group.GetReader(TransactionStateTable.TableName).Scan(default);
        var bytes = 0L;
        foreach (var (table, rows) in new[] { (GrainStorageTable.TableName, cleared),
            (TransactionStateTable.TableName, transactional) })
        {
            foreach (var (key, record) in rows)
            {
                bytes += key.Length + record.Value.Length;
                await load.AddAsync(table, LoadedRecord.Delete(key), cancellationToken);
            }
        }

        await load.FlushAsync(cancellationToken);
        return (load.Changed, bytes);
    }

    public Task CompactAsync(CancellationToken cancellationToken) => _group.CompactAsync(cancellationToken);

    public async Task<long> MeasureBackupAsync(string file, CancellationToken cancellationToken)
    {
        await _group.BackupAsync(file, cancellationToken);
        var bytes = new FileInfo(file).Length;
        File.Delete(file);
        return bytes;
    }

    /// <summary>Reads the small dictionary and all reminders, where the cycles have left the most deletions.</summary>
    /// <returns>
    /// The time in microseconds that a tenth of the reads in three seconds stay below. Other work adds only time.
    /// </returns>
    public async Task<double> MeasureReadAsync()
    {
        var (reminders, times) = (services.GetRequiredService<IReminderTable>(), new List<double>());
        for (var began = Stopwatch.GetTimestamp(); Stopwatch.GetElapsedTime(began) < TimeSpan.FromSeconds(3);)
        {
            var start = Stopwatch.GetTimestamp();
            if ((await _open.GetRangeAsync()).Items.Count != OpenItems || (await reminders.ReadRows(0, 0)).Reminders.Count != 0)
                throw new InvalidOperationException("A cycle has left an item or a reminder.");
            times.Add(Stopwatch.GetElapsedTime(start).TotalMicroseconds);
        }

        return Math.Round(times.Order().ElementAt(times.Count / 10), 1);
    }

    private static string NewKey() => $"{Guid.NewGuid():N}";

    /// <summary>Orleans aborts a transaction after ten seconds, whatever the other time limits are.</summary>
    private static async Task TransactAsync(IBriefAccountGrain account)
    {
        for (var attempt = 1; ; attempt++)
        {
            try
            {
                await account.Live();
                return;
            }
            catch (OrleansTransactionException) when (attempt < 5)
            {
            }
        }
    }

    private Task DeactivateAsync() => _grains.GetGrain<IManagementGrain>(0).ForceActivationCollection(TimeSpan.Zero);

    private SortedDictionary<string, int> CountRecords() => new(
        _group.Tables.Select(table => (table.Name, Count: _group.GetReader(table.Name).Scan(default).Count()))
            .Where(table => table.Count > 0).ToDictionary(),
        StringComparer.Ordinal);

    private Task CycleAsync(string key)
    {
        var (gate, election, semaphore) = (Get<ILockGrain>(), Get<IElectionGrain>(), Get<ISemaphoreGrain>());
        var (counter, map, scheduler) = (Get<ICounterGrain>(), Get<IMapGrain<int>>(), Get<ISchedulerGrain>());
        Func<Task>[] uses =
        [
            Brief<BriefGrain>().Live,
            Brief<BriefLedgerGrain>().Live,
            Brief<BriefNotebookGrain>().Live,
            () => TransactAsync(Get<IBriefAccountGrain>()),
            async () => _ = (await _open.SetAsync(key, 1), await _open.RemoveAsync(key)),
            async () => await gate.Release(key, (await gate.TryAcquire(key, Lease))!.Token),
            async () => await election.Resign(key, (await election.Campaign(key, Lease)).Term),
            async () => _ = (await counter.Add(), await counter.Reset()),
            async () => _ = (await map.Set(key, 1), await map.Remove(key)),
            async () => _ = (await scheduler.Schedule(key, ""), await scheduler.Claim(key, Lease), await scheduler.Remove(key)),
            async () =>
            {
                await semaphore.SetPermits(1);
                await semaphore.Release(key, (await semaphore.TryAcquire(key, Lease))!.Token);
                await semaphore.SetPermits(0);
            },
        ];
        return Task.WhenAll(uses.Select(use => use()));

        T Get<T>()
            where T : IGrainWithStringKey => _grains.GetGrain<T>(key);

        IBriefGrain Brief<T>() => _grains.GetGrain<IBriefGrain>(key, typeof(T).FullName);
    }
}
