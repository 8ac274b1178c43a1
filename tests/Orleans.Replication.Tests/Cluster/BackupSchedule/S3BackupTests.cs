using System.IO.Pipelines;
using Amazon.S3;
using Amazon.S3.Model;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Raft;
using Orleans.Replication.S3;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Cluster.BackupSchedule;

public sealed class S3BackupTests
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public void Invalid_options_are_refused_before_a_client_exists()
    {
        foreach (var (message, change) in new (string, Action<RaftS3BackupOptions>)[]
        {
            ("Bucket is ''.", options => options.Bucket = null),
            ("Bucket is 's3://b/shop'. Write only the name", options => options.Bucket = "s3://b/shop"),
            ("Prefix must", options => options.Prefix = "a/../b"),
            ("Endpoint is invalid.", options => options.Endpoint = "127.0.0.1:8333"),
            ("Endpoint is invalid.", options => options.Endpoint = "http://user:password@127.0.0.1"),
            ("Region is missing.", options => options.Endpoint = null),
            ("AccessKeyId is missing.", options => options.AccessKeyId = null),
            ("SecretAccessKey is missing.", options => options.SecretAccessKey = " "),
            ("AccessKeyId is set together with", options => options.UseDefaultCredentials = true),
            ("PartBytes is 1024.", options => options.PartBytes = 1024),
        })
        {
            var options = new RaftS3BackupOptions { Bucket = "b", Endpoint = "http://127.0.0.1", AccessKeyId = "id", SecretAccessKey = "secret" };
            change(options);
            var error = Assert.Throws<ReplicationConfigurationException>(() => S3Settings.Validate(options));
            Assert.StartsWith($"RaftS3BackupOptions.{message}", error.Message, StringComparison.Ordinal);
        }
    }

    [Fact]
    public void Ten_thousand_parts_hold_terabytes_and_the_first_half_has_one_size()
    {
        using var store = new S3BackupStore(new() { Bucket = "b", Endpoint = "http://127.0.0.1", AccessKeyId = "id", SecretAccessKey = "secret" });
        var sizes = Enumerable.Range(1, 10_000).Select(part => (long)store.SizeOfPart(5 << 20, part)).ToList();
        Assert.InRange(sizes.Sum(), 3L << 40, 5L << 40);
        Assert.Single(sizes.Take(5000).Distinct());
    }

    [Fact]
    public void The_package_brings_the_client_that_the_SDK_loads_for_the_role_of_a_pod() =>
        Assert.NotNull(Type.GetType("Amazon.SecurityToken.AmazonSecurityTokenServiceClient, AWSSDK.SecurityToken"));

    /// <summary>One test, because the server needs seconds to start.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public async Task A_real_server_stores_parts_and_scheduled_backups()
    {
        await using var server = await SeaweedServer.StartAsync();
        using var client = S3Settings.CreateClient(server.CreateOptions());
        using var store = new S3BackupStore(server.CreateOptions());

        await StoreAllSizesAsync(store);
        await BreakAnUploadAsync(store, client);
        await UseAnotherSecretAsync(server.CreateOptions());
        await TakeScheduledBackupsAsync(server, store, client);
    }

    private static async Task StoreAllSizesAsync(S3BackupStore store)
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

    private static async Task BreakAnUploadAsync(S3BackupStore store, AmazonS3Client client)
    {
        var pipe = new Pipe();
        var writing = store.WriteAsync("broken", pipe.Reader.AsStream(), Cancelled);
        await pipe.Writer.WriteAsync(new byte[6 << 20], Cancelled);
        await pipe.Writer.CompleteAsync(new InvalidDataException("The backup has failed."));
        await Assert.ThrowsAsync<InvalidDataException>(() => writing);
        Assert.Empty(await ListAsync(client));
        Assert.Single((await client.ListMultipartUploadsAsync("backups", Cancelled)).MultipartUploads);
        await store.DeleteAsync("broken", Cancelled);
        Assert.Empty((await client.ListMultipartUploadsAsync("backups", Cancelled)).MultipartUploads ?? []);
    }

    private static async Task UseAnotherSecretAsync(RaftS3BackupOptions options)
    {
        options.SecretAccessKey = "another secret";
        using var store = new S3BackupStore(options);
        await Assert.ThrowsAsync<AmazonS3Exception>(() => store.WriteAsync("refused", new MemoryStream([1]), Cancelled));
    }

    private static async Task TakeScheduledBackupsAsync(SeaweedServer server, S3BackupStore store, AmazonS3Client client)
    {
        await store.WriteAsync("foreign", new MemoryStream([1]), Cancelled);
        using var folder = new TestFolder();
        await using var silo = TestSilo.Create(builder => builder.UseRaftClustering().AddRaftS3Backups(server.Configure)
            .AddRaftReplication(options =>
                (options.DataDirectory, options.Backups.Schedule, options.Backups.KeepLast) = (folder.Sub("silo"), "* * * * * *", 1)));
        await silo.StartAsync(Cancelled);
        var first = (await BackupSchedulerTests.WaitAsync(silo, "there is a backup", ledger => ledger.Good.Count == 1)).Good[0];
        await Wait.UntilAsync("it has expired", async () => !(await ListAsync(client)).Contains($"shop/{first.Name}"));
        await silo.StopAsync();

        // An object is an ordinary backup file.
        var keys = await ListAsync(client);
        Assert.Contains("shop/foreign", keys);
        using (var download = await client.GetObjectAsync("backups", keys.Order(StringComparer.Ordinal).Last(), Cancelled))
            await download.WriteResponseStreamToFileAsync(folder.Sub("download"), append: false, Cancelled);
        Assert.True(await RaftBackup.VerifyAsync(folder.Sub("download")) is { IsWhole: true, Cluster: not null });
    }

    private static async Task<List<string>> ListAsync(AmazonS3Client client) =>
        [.. ((await client.ListObjectsV2Async(new ListObjectsV2Request { BucketName = "backups" }, Cancelled)).S3Objects ?? [])
            .Select(found => found.Key)];
}
