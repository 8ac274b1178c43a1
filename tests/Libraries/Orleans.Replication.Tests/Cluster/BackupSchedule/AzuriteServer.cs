using System.Diagnostics;
using System.Security.Cryptography;
using Azure.Data.Tables;
using Azure.Storage.Blobs;
using Orleans.Configuration;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Cluster.BackupSchedule;

/// <summary>Microsoft's emulator of Azure Storage on loopback, with one account and the container <c>backups</c>.</summary>
internal sealed class AzuriteServer : IAsyncDisposable
{
    private const string Account = "shop";

    private readonly string _key = Convert.ToBase64String(RandomNumberGenerator.GetBytes(32));
    private readonly TestFolder _folder = new();
    private readonly int[] _ports = FreePorts.Take(3);
    private Process? _process;

    public int BlobPort => _ports[0];

    public BlobServiceClient Blobs => new(ConnectionString(BlobPort));

    public TableServiceClient Tables => new(ConnectionString(BlobPort));

    public BlobContainerClient Backups => Blobs.GetBlobContainerClient("backups");

    /// <summary>Starts the server. Skips the test if it is not installed.</summary>
    public static async Task<AzuriteServer> StartAsync()
    {
        var program = Programs.Require("azurite");
        var server = new AzuriteServer();
        try
        {
            await server.RunAsync(program);
            return server;
        }
        catch
        {
            await server.DisposeAsync();
            throw;
        }
    }

    /// <param name="blobPort"><see cref="BlobPort"/>, or that of a proxy.</param>
    public string ConnectionString(int blobPort) => $"DefaultEndpointsProtocol=http;AccountName={Account};AccountKey={_key};"
        + $"BlobEndpoint=http://127.0.0.1:{blobPort}/{Account};TableEndpoint=http://127.0.0.1:{_ports[2]}/{Account}";

    public void Configure(RaftAzureBackupOptions options) =>
        (options.ConnectionString, options.Container, options.Prefix, options.BlockBytes) =
            (ConnectionString(BlobPort), "backups", "/shop", 5 << 20);

    public RaftAzureBackupOptions CreateOptions()
    {
        var options = new RaftAzureBackupOptions();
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
        // The SDK may know a newer version of the protocol than the emulator.
        string[] arguments =
        [
            "--disableTelemetry", "--skipApiVersionCheck", "--silent", "--location", _folder.Path,
            .. ((string[])["blob", "queue", "table"]).SelectMany(
                (service, i) => (string[])[$"--{service}Host", "127.0.0.1", $"--{service}Port", $"{_ports[i]}"]),
        ];
        _process = Process.Start(new ProcessStartInfo(program, arguments)
        {
            WorkingDirectory = _folder.Path,
            RedirectStandardOutput = true,
            Environment = { ["AZURITE_ACCOUNTS"] = $"{Account}:{_key}" },
        })!;

        // The table service starts last.
        while (await _process.StandardOutput.ReadLineAsync(TestContext.Current.CancellationToken) is var line
            && line?.Contains("Table service is successfully listening", StringComparison.Ordinal) != true)
        {
            Assert.True(line is not null, "Azurite has ended.");
        }

        await Backups.CreateAsync();
    }
}
