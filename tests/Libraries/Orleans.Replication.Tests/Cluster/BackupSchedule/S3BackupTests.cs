using Amazon.S3;
using Amazon.S3.Model;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.S3;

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

        await BackupStoreContract.StoreAllSizesAsync(store);
        await BreakAnUploadAsync(store, client);
        await UseAnotherSecretAsync(server.CreateOptions());
        await BackupStoreContract.TakeAndRestoreScheduledBackupsAsync(
            store, silo => silo.AddRaftS3Backups(server.Configure), () => ListAsync(client),
            (key, path) => DownloadAsync(client, key, path));
    }

    private static async Task BreakAnUploadAsync(S3BackupStore store, AmazonS3Client client)
    {
        await BackupStoreContract.BreakAnUploadAsync(store, "broken");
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

    private static async Task DownloadAsync(AmazonS3Client client, string key, string path)
    {
        using var download = await client.GetObjectAsync("backups", key, Cancelled);
        await download.WriteResponseStreamToFileAsync(path, append: false, Cancelled);
    }

    private static async Task<List<string>> ListAsync(AmazonS3Client client) =>
        [.. ((await client.ListObjectsV2Async(new ListObjectsV2Request { BucketName = "backups" }, Cancelled)).S3Objects ?? [])
            .Select(found => found.Key)];
}
