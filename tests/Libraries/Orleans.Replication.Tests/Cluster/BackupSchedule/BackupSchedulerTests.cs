using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Backups.Schedule;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Cluster.BackupSchedule;

/// <summary>Real silos take backups into a real folder.</summary>
public sealed class BackupSchedulerTests : IDisposable
{
    private const string EachSecond = "* * * * * *";

    /// <summary>Only the first backup is taken. The next time is years away, unless the test runs at that very minute.</summary>
    private const string Rarely = "17 4 29 2 *";

    private readonly TestFolder _folder = new();

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private string Backups => _folder.Sub("backups");

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData("Orleans:AzureBackups:Container", "Call AddRaftAzureBackups()")]
    [InlineData("Orleans:S3Backups:Bucket", "Call AddRaftS3Backups()")]
    public async Task A_silo_with_the_settings_of_a_store_that_it_lacks_starts_with_a_warning(string key, string remedy)
    {
        await using var silo = TestSilo.Create(
            builder => builder.UseRaftClustering().AddRaftReplication(),
            ("Orleans:Replication:DataDirectory", _folder.Sub("silo")),
            (key, "backups"));
        await silo.StartAsync(Cancelled);
        await Wait.UntilAsync("the warning is logged", () =>
            Task.FromResult(TestContext.Current.TestOutputHelper!.Output.Contains(remedy, StringComparison.Ordinal)));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Settings_alone_take_verified_backups_and_delete_only_their_own()
    {
        var foreign = Path.Combine(Directory.CreateDirectory(Backups).FullName, "test-20010101T030000Z-0123abcd.backup");
        await File.WriteAllTextAsync(foreign, "of another cluster with this name", Cancelled);
        await using var silo = TestSilo.Create(
            builder => builder.UseRaftClustering().AddRaftReplication().Services.AddHealthChecks().AddRaftReplicationHealthChecks(),
            ("Orleans:Replication:DataDirectory", _folder.Sub("silo")),
            ("Orleans:Replication:Backups:Folder", Backups),
            ("Orleans:Replication:Backups:Schedule", EachSecond),
            ("Orleans:Replication:Backups:KeepLast", "1"));
        await silo.StartAsync(Cancelled);

        var first = (await WaitAsync(silo, "there is a backup", ledger => ledger.Good.Count == 1)).Good[0];
        await Wait.UntilAsync("it has expired", () => Task.FromResult(!File.Exists(Path.Combine(Backups, first.Name))));
        Assert.Equal(HealthStatus.Healthy, (await CheckAsync(silo)).Status);
        Assert.Contains("orleans.replication.backup.age", ReadGauges());
        var reader = silo.Services.GetRequiredService<BackupStatusReader>();
        var last = reader.Read()!.Last;
        await silo.StopAsync();

        Assert.True(File.Exists(foreign));
        var newest = Directory.GetFiles(Backups, "*.backup").Max()!;
        Assert.True(string.CompareOrdinal(Path.GetFileName(newest), last.Name) >= 0);
        Assert.Equal((true, "test"), await RaftBackup.VerifyAsync(newest) is var found ? (found.IsWhole, found.Cluster?.Cluster) : default);
        await Wait.UntilAsync("no copy is left", () => Task.FromResult(Directory.GetDirectories(_folder.Sub("silo"), "verify-*") is []));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Failed_and_damaged_backups_raise_the_alarm_and_the_last_good_one_stays()
    {
        var store = new FaultyStore(Backups);
        await using var silos = await StartAsync(1, store, backups =>
            (backups.Schedule, backups.KeepLast, backups.MaxAge) = (EachSecond, 1, TimeSpan.FromSeconds(1)));
        await WaitAsync(silos[0], "there is a backup", ledger => ledger.Good.Count == 1);

        store.Damages = true;
        var good = (await WaitAsync(silos[0], "the damage is found",
            ledger => ledger.Failure.Contains("is damaged", StringComparison.Ordinal))).Good[0];
        store.BeforeWrite = (_, _) => throw new IOException("The share is gone.");
        await Wait.UntilAsync("the check fails with the reason", async () => await CheckAsync(silos[0]) is { Status: HealthStatus.Unhealthy } check
            && check.Description!.Contains("The share is gone.", StringComparison.Ordinal));
        await Wait.UntilAsync("only the good one is left", () =>
            Task.FromResult(Directory.GetFiles(Backups).Select(Path.GetFileName).SequenceEqual([good.Name])));

        (store.Damages, store.BeforeWrite) = (false, null);
        await WaitAsync(silos[0], "a new one is good", ledger => ledger is { Failures: 0, Good: [var only] } && only.Name != good.Name);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task One_silo_takes_a_backup_across_a_change_of_leader_and_another_one_after_its_stop()
    {
        var store = new FaultyStore(Backups) { BeforeWrite = (_, token) => Task.Delay(Timeout.Infinite, token) };
        await using var silos = await StartAsync(3, store, backups => backups.Schedule = Rarely);
        await Wait.UntilAsync("a backup is being written", () => Task.FromResult(!store.Written.IsEmpty));
        var running = (await WaitAsync(silos[0], "it is claimed", ledger => ledger.Running?.Name == store.Written.Single())).Running;
        var taker = Enumerable.Range(0, 3).Single(silo => silos[silo].Replication.PeerId == running.Silo);
        var other = silos[(taker + 1) % 3];

        // The new leader leaves the backup to its silo, for longer than the limit for silence.
        await Wait.UntilAsync("another silo leads", async () =>
        {
            try
            {
                await silos[taker].Group.TransferLeadershipAsync(other.Replication.PeerId, Cancelled);
            }
            catch (GroupUnavailableException)
            {
                // An election runs, or the successor is behind.
            }

            return other.Group.Role == RaftRole.Leader;
        });
        var versions = new HashSet<long>();
        await Wait.UntilAsync("the silo has renewed its claim eight times", () =>
        {
            versions.Add(other.Services.GetRequiredService<BackupStatusReader>().ReadLedger()?.Version ?? 0);
            return Task.FromResult(versions.Count > 8);
        });
        Assert.Equal([running.Name], store.Written);

        store.BeforeWrite = null;
        await silos.StopAsync(taker);
        var good = Assert.Single((await WaitAsync(other, "another silo has taken it", ledger => ledger.Good.Count > 0)).Good);
        Assert.NotEqual(running.Silo, good.Silo);
        Assert.Equal([good.Name], Directory.GetFiles(Backups).Select(Path.GetFileName));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Without_room_to_unpack_a_backup_is_still_compared()
    {
        await using var silos = await TestSilos.CreateAsync(1);
        var full = new BackupSettings(Options.Create(new RaftReplicationOptions { DataDirectory = _folder.Path, MinFreeDiskBytes = long.MaxValue }));
        var taker = new BackupTaker(full, silos[0].Replication);
        Func<Stream, CancellationToken, Task<ClusterBackupInfo>> write =
            silos.Services(0).GetRequiredService<IClusterBackup>().WriteAsync;

        Assert.True((await taker.TakeAsync(new FaultyStore(Backups), "good", write, Cancelled)).OnlyCompared);
        await Assert.ThrowsAsync<InvalidDataException>(
            () => taker.TakeAsync(new FaultyStore(Backups) { Damages = true }, "bad", write, Cancelled));
        var error = await Assert.ThrowsAsync<IOException>(
            () => taker.TakeAsync(new FolderBackupStore(Backups, full.HasRoom), "large", write, Cancelled));
        Assert.Contains("is nearly full", error.Message, StringComparison.Ordinal);
        Assert.False(File.Exists(Path.Combine(Backups, "large")));
    }

    internal static async Task<BackupLedger> WaitAsync(TestSilo silo, string what, Func<BackupLedger, bool> holds)
    {
        BackupLedger? ledger = null;
        var reader = silo.Services.GetRequiredService<BackupStatusReader>();
        await Wait.UntilAsync(what, () => Task.FromResult((ledger = reader.ReadLedger()?.Ledger) is not null && holds(ledger)));
        return ledger!;
    }

    private static Task<TestSilos> StartAsync(short count, IBackupStore store, Action<RaftBackupOptions> configure) =>
        TestSilos.CreateAsync(count, silo => silo.Services.AddSingleton(store).PostConfigure<RaftReplicationOptions>(options =>
        {
            options.Backups.TakeoverTimeout = TimeSpan.FromSeconds(count == 1 ? 1 : 6);
            configure(options.Backups);
        }).AddHealthChecks().AddRaftReplicationHealthChecks());

    private static async Task<HealthReportEntry> CheckAsync(TestSilo silo) =>
        (await silo.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync(check => check.Tags.Contains("backups"), Cancelled))
        .Entries.Values.Single();

    private static List<string> ReadGauges()
    {
        var names = new List<string>();
        using var listener = new MeterListener();
        listener.InstrumentPublished = (instrument, _) =>
        {
            if (instrument.Name.StartsWith("orleans.replication.backup.", StringComparison.Ordinal) && instrument.IsObservable)
                listener.EnableMeasurementEvents(instrument);
        };
        listener.SetMeasurementEventCallback<double>((instrument, seconds, _, _) => names.AddRange(seconds > 0 ? [instrument.Name] : []));
        listener.Start();
        listener.RecordObservableInstruments();
        return names;
    }

    /// <summary>A folder with faults.</summary>
    private sealed class FaultyStore(string folder) : IBackupStore
    {
        private readonly FolderBackupStore _store = new(folder, (_, _) => true);

        public Func<string, CancellationToken, Task>? BeforeWrite { get; set; }

        public bool Damages { get; set; }

        public ConcurrentQueue<string> Written { get; } = new();

        public string Location => folder;

        public async Task WriteAsync(string name, Stream source, CancellationToken cancellationToken)
        {
            using var bytes = new MemoryStream();
            await source.CopyToAsync(bytes, cancellationToken);
            Written.Enqueue(name);
            await (BeforeWrite?.Invoke(name, cancellationToken) ?? Task.CompletedTask);
            if (Damages)
                bytes.GetBuffer()[bytes.Length / 2] ^= 1;
            bytes.Position = 0;
            await _store.WriteAsync(name, bytes, cancellationToken);
        }

        public Task ReadAsync(string name, Stream destination, CancellationToken cancellationToken) =>
            _store.ReadAsync(name, destination, cancellationToken);

        public Task DeleteAsync(string name, CancellationToken cancellationToken) => _store.DeleteAsync(name, cancellationToken);
    }
}
