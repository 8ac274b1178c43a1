using System.Collections.Concurrent;
using System.Diagnostics;
using Amazon.Runtime;
using Orleans.Configuration;
using Orleans.Replication.S3;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Cluster.BackupSchedule;

/// <summary>A real SeaweedFS on loopback, with one bucket and one access key.</summary>
internal sealed class SeaweedServer : IAsyncDisposable
{
    private const string KeyId = "key-of-a-test";
    private const string Secret = "secret-of-a-test";

    private readonly TestFolder _folder = new();
    private readonly int[] _ports = FreePorts.Take(8);
    private readonly ConcurrentQueue<string?> _log = new();
    private Process? _process;

    /// <summary>Starts the server. Skips the test if it is not installed.</summary>
    public static async Task<SeaweedServer> StartAsync()
    {
        Environment.SetEnvironmentVariable("AWS_EC2_METADATA_DISABLED", "true");
        var program = Programs.Require("weed");
        var server = new SeaweedServer();
        try
        {
            await server.RunAsync(program);
            return server;
        }
        catch
        {
            TestContext.Current.TestOutputHelper?.WriteLine(string.Join('\n', server._log.TakeLast(40)));
            await server.DisposeAsync();
            throw;
        }
    }

    /// <summary>Always an endpoint and a key, so that the SDK searches for nothing.</summary>
    public void Configure(RaftS3BackupOptions options) =>
        (options.Endpoint, options.Bucket, options.Prefix, options.AccessKeyId, options.SecretAccessKey, options.PartBytes) =
            ($"http://127.0.0.1:{_ports[6]}", "backups", "/shop", KeyId, Secret, 5 << 20);

    public RaftS3BackupOptions CreateOptions()
    {
        var options = new RaftS3BackupOptions();
        Configure(options);
        return options;
    }

    public async ValueTask DisposeAsync()
    {
        if (_process is not null)
        {
            _process.Kill();
            await _process.WaitForExitAsync();
            _process.Dispose();
        }

        _folder.Dispose();
    }

    private async Task RunAsync(string program)
    {
        await File.WriteAllTextAsync(_folder.Sub("s3.json"), $$"""
            { "identities": [{ "name": "test", "credentials": [{ "accessKey": "{{KeyId}}", "secretKey": "{{Secret}}" }], "actions": ["Admin"] }] }
            """);
        string[] arguments =
        [
            "-logtostderr", "server", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", $"-dir={_folder.Path}", "-master.telemetry=false",
            "-master.peers=none", "-master.volumeSizeLimitMB=64", "-volume.max=32", "-volume.minFreeSpace=0",
            "-s3", $"-s3.config={_folder.Sub("s3.json")}", "-s3.port.iceberg=0",
            $"-filer.localSocket={_folder.Sub("filer.sock")}", $"-s3.localSocket={_folder.Sub("s3.sock")}",
            .. ((string[])["master", "volume", "filer", "s3"]).SelectMany((part, i) =>
                (string[])[$"-{part}.port={_ports[2 * i]}", $"-{part}.port.grpc={_ports[(2 * i) + 1]}"]),
        ];
        _process = Process.Start(new ProcessStartInfo(program, arguments)
        {
            WorkingDirectory = _folder.Path,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        })!;
        _process.OutputDataReceived += (_, line) => _log.Enqueue(line.Data);
        _process.ErrorDataReceived += (_, line) => _log.Enqueue(line.Data);
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();

        using var client = S3Settings.CreateClient(CreateOptions());
        await Wait.UntilAsync("SeaweedFS has created the bucket", async () =>
        {
            Assert.False(_process.HasExited, "SeaweedFS has ended.");
            return await Record.ExceptionAsync(() => client.PutBucketAsync("backups"))
                is null or AmazonServiceException { StatusCode: System.Net.HttpStatusCode.Conflict };
        });

        // A bucket needs only the filer. An object also needs the volume server, which may register seconds later.
        using var store = new S3BackupStore(CreateOptions());
        var cancelled = TestContext.Current.CancellationToken;
        await Wait.UntilAsync("SeaweedFS stores objects", async () =>
            await Record.ExceptionAsync(() => store.WriteAsync("ready", new MemoryStream([1]), cancelled)) is null);
        await store.DeleteAsync("ready", cancelled);
    }
}
