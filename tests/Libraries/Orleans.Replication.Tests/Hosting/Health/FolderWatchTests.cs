using Microsoft.Extensions.DependencyInjection;
using Orleans.Hosting;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Storage;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Hosting.Health;

/// <summary>
/// Real folders, and checks without a timer. A scenario of the simulator has the time, the probes and the tool. The simulator
/// also fails on any false alarm.
/// </summary>
[Trait("Takes", "medium")]
public sealed class FolderWatchTests : IDisposable
{
    private const string Whole = "The data folder '";
    private const string OfGroup = "The folder of group 'billing' in '";

    private readonly TestFolder _folder = new();

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private string Data => _folder.Sub("data");

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData("", "deleted", Whole)]
    [InlineData("", "moved", Whole)]
    [InlineData("", "created again", Whole)]
    [InlineData("", "replaced by a copy", Whole)]
    [InlineData("", "replaced by a file", Whole)]
    [InlineData("log", "deleted", "The folder 'log' in '")]
    [InlineData("groups/billing", "deleted", OfGroup)]
    [InlineData("groups/billing", "replaced by a copy", OfGroup)]
    [InlineData("groups/billing/state", "deleted", OfGroup)]
    public async Task A_folder_that_is_gone_is_named(string part, string fate, string expected)
    {
        Assert.SkipUnless(OperatingSystem.IsLinux(), "Windows refuses to change open files. Only Linux detects a copy.");
        await using var silo = await StartAsync();
        var watch = NewWatch(silo);
        Assert.Null(await CheckAsync(watch));

        var path = Path.Combine(Data, part);
        var aside = _folder.Sub("aside");
        Directory.Move(path, aside);
        if (fate == "deleted")
            Directory.Delete(aside, recursive: true);
        else if (fate == "created again")
            Directory.CreateDirectory(path);
        else if (fate == "replaced by a file")
            await File.WriteAllTextAsync(path, "", Cancelled);
        else if (fate == "replaced by a copy")
            CopyNames(aside, path);
        Assert.StartsWith(expected + Data, await CheckAsync(watch), StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_alarm_ends_when_the_folder_is_back()
    {
        Assert.SkipWhen(OperatingSystem.IsWindows(), "Windows refuses to move open files.");
        await using var silo = await StartAsync();
        var watch = NewWatch(silo);
        Directory.Move(Data, _folder.Sub("aside"));
        Assert.NotNull(await CheckAsync(watch));
        Directory.Move(_folder.Sub("aside"), Data);
        Assert.Null(await CheckAsync(watch));
    }

    [Fact]
    public async Task The_alarm_stays_after_the_replica_has_failed()
    {
        Assert.SkipWhen(OperatingSystem.IsWindows(), "Windows refuses to delete open files.");
        await using var silo = await StartAsync();
        var watch = NewWatch(silo);
        var group = silo.Replication.GetGroup("billing");
        DeleteAtomically(GroupFolder.PathOf(Data, group.Name));
        Assert.NotNull(await CheckAsync(watch));
        group.Replica!.Health.Fail("A flush has failed.", new IOException());
        await Wait.UntilAsync("the replica is closed", () => Task.FromResult(group.Replica is null));
        Assert.StartsWith(OfGroup, await CheckAsync(watch), StringComparison.Ordinal);
    }

    /// <summary>After a flush without its folder, the database fails. Then nothing can export the last copy of the data.</summary>
    [Fact]
    public async Task A_backup_or_a_snapshot_without_the_folder_is_refused_and_the_replica_goes_on()
    {
        Assert.SkipWhen(OperatingSystem.IsWindows(), "Windows refuses to delete open files.");
        await using var silo = await StartAsync();
        var reference = new StateReference<int>(GrainId.Create("counter", "one"), "count");
        var state = silo.Services.GetRequiredService<IReplicationGroup>().GetState(reference);
        await state.WriteAsync(1, cancellationToken: Cancelled);
        DeleteAtomically(Data);

        var backup = await Record.ExceptionAsync(() => silo.Group.BackupAsync(Stream.Null, Cancelled));
        var snapshot = await Record.ExceptionAsync(() => silo.Group.TakeSnapshotAsync(Cancelled));
        Assert.Null(silo.Group.GetStatus().Fault);
        Assert.Contains("was deleted or moved", backup?.Message, StringComparison.Ordinal);
        Assert.NotNull(snapshot);
        Assert.Equal(1, await state.ReadAsync(cancellationToken: Cancelled));
    }

    [Fact]
    public async Task A_folder_behind_a_link_and_a_stopped_silo_raise_no_alarm()
    {
        Assert.SkipWhen(OperatingSystem.IsWindows(), "A link needs a privilege.");
        Directory.CreateSymbolicLink(Data, Directory.CreateDirectory(_folder.Sub("volume")).FullName);
        await using var silo = await StartAsync();
        var watch = NewWatch(silo);
        Assert.Null(await CheckAsync(watch));
        await silo.StopAsync();
        Directory.Delete(Data);
        Assert.Null(await CheckAsync(watch));
    }

    [Fact]
    public async Task A_quarantine_and_its_repair_raise_no_alarm()
    {
        await using var silos = await TestSilos.CreateAsync(3);
        var silo = silos.All.First(one => one.Group.Role != Raft.RaftRole.Leader);
        var watch = NewWatch(silo);
        var damaged = silo.Group.Replica!;
        damaged.Health.Fail("A test has found damage.", FaultKind.Damage);
        await Wait.UntilAsync("the peers have repaired the replica", async () =>
        {
            Assert.Null(await CheckAsync(watch));
            return silo.Group.Started is { QuarantineReason: null } repaired && repaired != damaged;
        });

        // A check may have found the replica just before it was closed.
        Assert.False(damaged.IsFolderLost());
    }

    private static FolderWatch NewWatch(TestSilo silo) => ActivatorUtilities.CreateInstance<FolderWatch>(silo.Services);

    private static async Task<string?> CheckAsync(FolderWatch watch)
    {
        await watch.CheckAsync(Cancelled);
        return watch.Problem;
    }

    /// <summary>Creates empty files with the same names. The locked ones cannot be read.</summary>
    private static void CopyNames(string from, string to)
    {
        foreach (var file in Directory.GetFiles(from, "*", SearchOption.AllDirectories))
        {
            var copy = Path.Combine(to, Path.GetRelativePath(from, file));
            Directory.CreateDirectory(Path.GetDirectoryName(copy)!);
            File.WriteAllBytes(copy, []);
        }
    }

    /// <summary>A running silo creates files in the background, so a deletion in place can find the folder not empty.</summary>
    private void DeleteAtomically(string folder)
    {
        var aside = _folder.Sub("aside");
        Directory.Move(folder, aside);
        Directory.Delete(aside, recursive: true);
    }

    private async Task<TestSilo> StartAsync()
    {
        var silo = TestSilo.CreateAlone(builder => builder.AddRaftReplication(options =>
        {
            options.DataDirectory = Data;
            options.Groups.Add("billing");
        }));
        await silo.StartAsync(Cancelled);
        return silo;
    }
}
