using System.Globalization;
using Orleans.Replication.Docs.Tests;
using Orleans.Replication.Nemesis.Http;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Shards;
using Orleans.Replication.Nemesis.Workloads;

namespace Orleans.Replication.Nemesis.Procedures;

/// <summary>Recovery points undo a bad deploy, and bring a cluster back that has lost all its disks.</summary>
[Trait("Takes", "longest")]
public sealed class UndoTests : IAsyncLifetime
{
    private const int Accounts = 8;

    private readonly ShardedSilos _cluster =
        new(count: 2) { Arguments = ["--money", "true"], GracePeriod = TimeSpan.FromHours(1) };

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private Manual Manual => field ??= new(_cluster) { ComparesOutput = true };

    private (string, string) Folder => ("/mnt/backups", _cluster["backups"]);

    public async ValueTask InitializeAsync()
    {
        (_cluster.Settings["Backups:Folder"], _cluster.Settings["Backups:PointEvery"]) = (_cluster["backups"], "5s");
        await _cluster.AddAsync(3, Cancelled);
    }

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    [Trait(Procedure.Trait, "repair/undo.md#find-the-minute")]
    [Trait(Procedure.Trait, "repair/undo.md#1-make-two-backups")]
    [Trait(Procedure.Trait, "repair/undo.md#2-look-at-the-damage")]
    [Trait(Procedure.Trait, "repair/undo.md#3-revert")]
    [Trait(Procedure.Trait, "repair/undo.md#4-correct-the-rest")]
    public async Task One_wallet_gets_its_150_back_and_another_keeps_a_later_payment()
    {
        await AddAsync(150, "ann", "bob");
        await AwaitPointAsync();
        await AddAsync(-145, "ann", "bob");
        var rolledBack = await AwaitPointAsync();
        await AddAsync(1000, "bob");
        await AwaitPointAsync();

        var history = await Manual.RunAsync("state history", Folder);
        var damage = history.Split('\n').TakeWhile(line => line.Trim() != "Balance: 150 -> 5").Last(line => line.Contains('\t'));
        var deployed = damage.Split('\t')[1].Split(' ')[^1];
        await Manual.RunAsync("points", Folder);
        await Manual.RunAsync("merge .* good", Folder, ("2030-01-31T14:02:20.417Z", deployed));
        await Manual.RunAsync("merge .* bad", Folder, ("2030-01-31T14:15:20.522Z", rolledBack));
        await Manual.RunPartlyAsync("--dry-run");
        await Manual.RunPartlyAsync("--skip-changed");
        Assert.Equal((150, 1005), (await ReadAsync("ann"), await ReadAsync("bob")));

        await Manual.RunAsync("export");
        var exported = await File.ReadAllTextAsync(_cluster["wallets.jsonl"], Cancelled);
        var corrected = exported.Replace("\"Balance\":1005", "\"Balance\":1150", StringComparison.Ordinal);
        await File.WriteAllTextAsync(_cluster["wallets.jsonl"], corrected, Cancelled);
        await Manual.RunAsync("import");
        Assert.Equal((150, 1150), (await ReadAsync("ann"), await ReadAsync("bob")));
        Manual.Finish();
    }

    [Fact]
    [Trait(Procedure.Trait, "repair/undo.md#undo-only-some-members")]
    public async Task Only_the_listed_wallets_get_their_member_back()
    {
        var manual = new Manual(_cluster);
        (string, string)[] wallets = [("customer", "wallet"), ("Address.Street", "Balance")];
        await AddAsync(150, "ann", "bob");
        await BackUpAsync("good.backup");
        await AddAsync(-145, "ann", "bob");
        await BackUpAsync("bad.backup");

        await manual.RunAsync("--dry-run", wallets);
        var listed = await File.ReadAllLinesAsync(_cluster["streets.txt"], Cancelled);
        Assert.Contains("put back\twallet/bob\twallet\tstates/default\tBalance: 150 -> 5", listed);
        await File.WriteAllLinesAsync(_cluster["streets.txt"], listed.Where(line => !line.Contains("bob", StringComparison.Ordinal)), Cancelled);
        await manual.RunAsync("--grains", wallets);

        Assert.Equal((150, 5), (await ReadAsync("ann"), await ReadAsync("bob")));
        manual.Finish();

        Task BackUpAsync(string file) => Eventually.PollAsync(
            async token => await _cluster.AskAsync(_cluster.Silos[0], ["backup", _cluster[file]], token) is { ExitCode: 0 },
            file,
            Cancelled,
            ShardedSilos.Patience);
    }

    [Fact]
    [Trait(Procedure.Trait, "repair/restore.md#from-a-recovery-point")]
    public async Task A_cluster_without_any_disk_returns_from_the_store_with_balanced_books()
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(Cancelled);
        var (writes, transfers) = (new UniqueWrites("key"), 0);
        var load = Task.WhenAll(
            writes.RunAsync(_cluster.Silos, writers: 2, stop.Token),
            Task.WhenAll(Enumerable.Range(0, Accounts / 2).Select(TransferAsync)));
        await Eventually.ReachesAsync(() => Volatile.Read(ref transfers), 200, "transfers", Cancelled);
        var before = writes.AcknowledgedKeys;
        await AwaitPointAsync();
        foreach (var silo in _cluster.Silos)
            silo.Kill();
        await stop.CancelAsync();
        await load;
        await Eventually.HoldsAsync(() => !_cluster.Silos.Any(silo => silo.IsRunning), "the end of the silos", Cancelled);
        foreach (var silo in _cluster.Silos)
            Directory.Delete(_cluster[silo.Name], recursive: true);

        var listed = await Manual.RunAsync("points", Folder);
        var history = listed.Split('\n')[0].Trim()["History ".Length..^1];
        await Manual.RunAsync("merge", Folder, ("HISTORY", history));
        _cluster.Settings["RestoreFrom"] = _cluster["monday.backup"];
        await _cluster.HealAsync(Cancelled);

        var balances = await Task.WhenAll(Enumerable.Range(0, Accounts).Select(account => ReadAsync($"{account}")));
        Assert.True(balances.Sum() == 0 && balances.Where(balance => balance > 0).Sum() >= 200, string.Join(' ', balances));
        Assert.NotEmpty(before);
        Assert.Empty((await writes.FindLostAsync(_cluster.Silos, Cancelled)).Intersect(before));
        Manual.Finish();

        async Task TransferAsync(int pair)
        {
            for (var silo = pair; !stop.IsCancellationRequested; silo++)
            {
                var result = await _cluster.Silos[silo % 3].Client.AddAsync($"{2 * pair}~{(2 * pair) + 1}", 1, stop.Token);
                if (result.Outcome == CallOutcome.Acknowledged)
                    Interlocked.Increment(ref transfers);
                await Patiently.PauseAsync(stop.Token);
            }
        }
    }

    private async Task AddAsync(long amount, params string[] wallets)
    {
        foreach (var wallet in wallets)
            Assert.Equal(
                CallOutcome.Acknowledged, (await _cluster.Silos[0].Client.AddAsync(wallet, amount, Cancelled)).Outcome);
    }

    private Task<long> ReadAsync(string key) =>
        Patiently.ReadAsync(_cluster.Silos, 0, (client, token) => client.ReadCounterAsync(key, token), Cancelled);

    /// <summary>Waits until <c>status</c> shows a point whose cut is after now.</summary>
    /// <returns>A time after that point.</returns>
    private async Task<string> AwaitPointAsync()
    {
        var began = DateTimeOffset.UtcNow;
        await Eventually.PollAsync(
            async token =>
            {
                var asked = DateTimeOffset.UtcNow;
                return await _cluster.AskAsync(_cluster.Silos[0], ["status", "--json"], token) is { ExitCode: 0 } status
                    && status.Json.GetProperty("backups").GetProperty("lastPoint") is var point
                    && point.GetProperty("name").GetString() is [_, ..]
                    && asked.AddSeconds(-point.GetProperty("ageSeconds").GetDouble()) > began;
            },
            "a recovery point",
            Cancelled,
            ShardedSilos.Patience);
        return DateTimeOffset.UtcNow.ToString("O", CultureInfo.InvariantCulture);
    }
}
