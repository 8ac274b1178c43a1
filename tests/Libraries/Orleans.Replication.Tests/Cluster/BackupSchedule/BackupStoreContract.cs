using System.IO.Pipelines;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Hosting;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Cluster.BackupSchedule;

/// <summary>
/// What each store of backups does on its real server. It has parts of 5 MiB, and the prefix <c>shop/</c>.
/// </summary>
internal static class BackupStoreContract
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    public static async Task StoreAllSizesAsync(IBackupStore store)
    {
        foreach (var size in (int[])[100, 5 << 20, (10 << 20) + 1])
        {
            var bytes = new byte[size];
            Random.Shared.NextBytes(bytes);
            await store.WriteAsync("sized", new MemoryStream(bytes), Cancelled);
            using var read = new MemoryStream();
            await store.ReadAsync("sized", read, Cancelled);
            Assert.True(bytes.AsSpan().SequenceEqual(read.ToArray()));
            await store.DeleteAsync("sized", Cancelled);
        }

        await store.DeleteAsync("missing", Cancelled);
    }

    /// <summary>Lets a backup fail after its first part.</summary>
    public static async Task BreakAnUploadAsync(IBackupStore store, string name)
    {
        var pipe = new Pipe();
        var writing = store.WriteAsync(name, pipe.Reader.AsStream(), Cancelled);
        await pipe.Writer.WriteAsync(new byte[6 << 20], Cancelled);
        await pipe.Writer.CompleteAsync(new InvalidDataException("The backup has failed."));
        await Assert.ThrowsAsync<InvalidDataException>(() => writing);
    }

    /// <param name="addStore">Gives a silo the same store.</param>
    /// <param name="list">Lists the server's objects, with their prefix.</param>
    /// <param name="download">Copies an object into a file, with the server's own client.</param>
    public static async Task TakeAndRestoreScheduledBackupsAsync(
        IBackupStore store, Func<ISiloBuilder, ISiloBuilder> addStore, Func<Task<List<string>>> list,
        Func<string, string, Task> download)
    {
        await store.WriteAsync("foreign", new MemoryStream([1]), Cancelled);
        using var folder = new TestFolder();
        await using (var silo = Create("silo", schedule: "* * * * * *", restoreFrom: null))
        {
            await silo.StartAsync(Cancelled);
            await StateOf(silo).WriteAsync(7, cancellationToken: Cancelled);

            // The first two may have begun before the write.
            for (var expired = 0; expired < 2; expired++)
            {
                var last = (await BackupSchedulerTests.WaitAsync(
                    silo, "there is a backup", ledger => ledger.Good.Count == 1)).Good[0];
                await Wait.UntilAsync("it has expired", async () => !(await list()).Contains($"shop/{last.Name}"));
            }

            await silo.StopAsync();
        }

        // An object is an ordinary backup file.
        var keys = await list();
        Assert.Contains("shop/foreign", keys);
        var newest = keys.Order(StringComparer.Ordinal).Last();
        await download(newest, folder.Sub("download"));
        Assert.True(await RaftBackup.VerifyAsync(folder.Sub("download")) is { IsWhole: true, Cluster: not null });

        foreach (var wrong in (string[])[$"{store.Location}missing", $"s3://elsewhere/{newest}"])
        {
            await using var refused = Create("new", schedule: null, wrong);
            var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => refused.StartAsync(Cancelled));
            Assert.Contains(
                $"No cluster was founded. The backup '{wrong}' cannot be fetched.", error.Message, StringComparison.Ordinal);
        }

        await using var restored = Create("new", schedule: null, store.Location + newest["shop/".Length..]);
        await restored.StartAsync(Cancelled);
        Assert.Equal(7, await StateOf(restored).ReadAsync(cancellationToken: Cancelled));
        Assert.Empty(Directory.GetFiles(folder.Sub("new"), "restore.*"));

        TestSilo Create(string name, string? schedule, string? restoreFrom) => TestSilo.Create(
            builder => addStore(builder).UseRaftClustering().AddRaftReplication(options =>
                (options.DataDirectory, options.Backups.Schedule, options.Backups.KeepLast, options.RestoreFrom) =
                (folder.Sub(name), schedule, 1, restoreFrom)));
    }

    private static IReplicatedState<int> StateOf(TestSilo silo) => silo.Services.GetRequiredService<IReplicationGroup>()
        .GetState(new StateReference<int>(GrainId.Create("number", "a"), "number"));
}
