using System.Diagnostics;
using System.Globalization;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Tests.Cluster.Shards;
using Orleans.Replication.Tests.Providers.Transactions;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Storage;
using Orleans.Transactions;

namespace Orleans.Replication.Tests.Cluster.Backups;

/// <summary>Backups during Orleans transactions across 16 shards. All silos have only a name and a secret.</summary>
[Trait("Takes", "long")]
public sealed class TransactionBackupTests : IDisposable
{
    private const int Shards = 16;
    private const int Balance = 1000;
    private const int Writers = 8;

    /// <summary>If set, the test has three replicas, and judges the pause. That needs a quiet machine.</summary>
    private static readonly int? Rounds = Number("REPLICATION_BACKUP_ROUNDS");

    /// <summary>Further states of 1 KiB in the shards.</summary>
    private static readonly int States = Number("REPLICATION_BACKUP_STATES") ?? 0;

    private static readonly string[] Accounts = [.. Enumerable.Range(0, 6 * Writers).Select(i => $"account-{i}")];

    private readonly TestFolder _folder = new();
    private int _transfers;

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task A_backup_during_transactions_restores_the_sum_on_another_number_of_silos()
    {
        // No silo has all shards, so each backup needs the others.
        var (silos, replicas) = Rounds is null ? (2, 1) : (4, 3);
        List<string> backups = [.. Enumerable.Range(0, Rounds ?? 1).Select(round => _folder.Sub($"{round}.backup"))];
        await WithClusterAsync("original", silos, replicas, restoreFrom: null, cluster => BackUpDuringTransfersAsync(cluster, backups));

        foreach (var (round, backup) in backups.Index())
        {
            var count = Rounds is null ? 1 : round % 2 == 0 ? 3 : 5;
            await WithClusterAsync($"restored-{round}", count, replicas, backup, async cluster =>
            {
                var balances = await Task.WhenAll(Accounts.Select(account => ReadAsync(cluster[0], account)));
                Assert.Equal(Balance * Accounts.Length, balances.Sum());
                Assert.Contains(balances, balance => balance != Balance);
            });
            Report($"Backup {round} has the right sum on {count} silo(s).");
        }
    }

    private static int? Number(string variable) =>
        Environment.GetEnvironmentVariable(variable) is { Length: > 0 } text ? int.Parse(text, CultureInfo.InvariantCulture) : null;

    private static void Report(string line) => TestContext.Current.TestOutputHelper!.WriteLine(line);

    /// <summary>Transactions that meet abort one another, and a restored account waits for the manager of its last one.</summary>
    private static async Task<bool> TryAsync(Func<Task> transaction)
    {
        try
        {
            await transaction();
            return true;
        }
        catch (Exception error) when (error is OrleansTransactionException or TimeoutException)
        {
            return false;
        }
    }

    private static async Task<int> ReadAsync(TestSilo silo, string account)
    {
        var balance = 0;
        await Wait.UntilAsync($"{account} is read", () =>
            TryAsync(async () => balance = await silo.Grains.GetGrain<IAccountGrain>(account).GetAsync()));
        return balance;
    }

    private static Task DepositAsync(TestSilo silo, string account) => Wait.UntilAsync($"{account} has its balance", async () =>
        await ReadAsync(silo, account) == Balance || await TryAsync(() => silo.Grains.GetGrain<IAccountGrain>(account).AddAsync(Balance)));

    private static Task AddStatesAsync(TestSilo silo) => Parallel.ForAsync(
        0, States, new ParallelOptions { MaxDegreeOfParallelism = 512, CancellationToken = Cancelled }, (i, _) => new(
            silo.Services.GetRequiredService<IGrainStorage>().WriteStateAsync(
                "state", GrainId.Create("filler", $"{i}"),
                new GrainState<byte[]>(System.Security.Cryptography.RandomNumberGenerator.GetBytes(1024)))));

    private async Task BackUpDuringTransfersAsync(IReadOnlyList<TestSilo> cluster, List<string> backups)
    {
        await AddStatesAsync(cluster[0]);
        await Task.WhenAll(Accounts.Select(account => DepositAsync(cluster[0], account)));
        using var enough = new CancellationTokenSource();
        var writing = Task.WhenAll(
            Enumerable.Range(0, Writers).Select(writer => TransferAsync(cluster[writer % cluster.Count], writer, enough.Token)));
        try
        {
            foreach (var (round, backup) in backups.Index())
            {
                var wanted = Volatile.Read(ref _transfers) + (3 * Writers);
                await Wait.UntilAsync("transfers are committed", () => Task.FromResult(Volatile.Read(ref _transfers) >= wanted));
                var began = Stopwatch.GetTimestamp();
                var info = await cluster[round % cluster.Count].Services.GetRequiredService<IClusterBackup>().WriteAsync(backup, Cancelled);
                Report($"Backup {round}: {info.Groups.Sum(group => group.Bytes):N0} bytes in {Stopwatch.GetElapsedTime(began).TotalSeconds:F1} s, "
                    + $"pause {info.Pause.TotalMilliseconds:F0} ms.");
                Assert.Equal(1 + Shards, info.Groups.Count);
                Assert.InRange(info.Pause, TimeSpan.FromTicks(1), Rounds is null ? TimeSpan.MaxValue : TimeSpan.FromSeconds(1));
            }
        }
        finally
        {
            await enough.CancelAsync();
            await writing;
        }
    }

    /// <summary>Each writer has its own accounts, so that few transactions abort.</summary>
    private async Task TransferAsync(TestSilo silo, int writer, CancellationToken enough)
    {
        var own = Accounts.Where((_, i) => i % Writers == writer).ToArray();
        for (var i = 0; !enough.IsCancellationRequested; i++)
        {
            var (from, to, amount) = (own[i % own.Length], own[(i + 1) % own.Length], 1 + (i % 7));
            if (await TryAsync(() => silo.Grains.GetGrain<ITransferGrain>(0).MoveAsync(from, to, amount)))
                Interlocked.Increment(ref _transfers);
        }
    }

    private async Task WithClusterAsync(string name, int count, int replicas, string? restoreFrom, Func<IReadOnlyList<TestSilo>, Task> use)
    {
        var ports = FreePorts.Take(count);
        var names = string.Join(", ", ports.Select(port => $"localhost:{port}"));
        var silos = ports.Select(port => Create(Path.Combine(_folder.Sub(name), $"{port}"), port, names, replicas, restoreFrom)).ToList();
        try
        {
            await Task.WhenAll(silos.Select(silo => silo.StartAsync(Cancelled)));
            await Wait.UntilAsync("each silo can place grains on all silos", () => Task.FromResult(silos.TrueForAll(silo =>
                silo.Services.GetRequiredService<IClusterManifestProvider>().Current.Silos.Count == count)));
            await use(silos);
        }
        finally
        {
            // The first silos could not leave the membership table without the votes of the last ones.
            await Task.WhenAll(silos.Select(silo => silo.DisposeAsync().AsTask()));
        }

        Directory.Delete(_folder.Sub(name), recursive: true);
    }

    private static TestSilo Create(string folder, int port, string names, int replicas, string? restoreFrom) => TestSilo.Create(
        silo => silo.UseRaftClustering().UseTransactions()
            .AddRaftTransactionalStateStorageAsDefault(options => options.Group = ShardSilos.Set)
            .AddRaftGrainStorageAsDefault(options => options.Group = ShardSilos.Set)
            .Configure<TransactionalStateOptions>(options => options.RemoteTransactionPingFrequency = TimeSpan.FromSeconds(1))
            .AddRaftReplication(options =>
            {
                (options.DataDirectory, options.RestoreFrom) = (folder, restoreFrom);
                options.ListenAddresses = [$"/ip4/127.0.0.1/tcp/{port}"];
                options.Shards[ShardSilos.Set] = new() { Count = Shards, Replicas = replicas };
                ShardSilos.BePatient(options);
            }),
        ($"{RaftReplicationOptions.ConfigurationSection}:Discovery", names),
        ($"{RaftReplicationOptions.ConfigurationSection}:Voters", $"{replicas}"),
        ($"{RaftReplicationOptions.ConfigurationSection}:ClusterSecret", "what the silos of this test share"));
}
