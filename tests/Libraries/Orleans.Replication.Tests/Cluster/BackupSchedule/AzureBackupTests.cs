using System.Collections.Concurrent;
using System.Text.RegularExpressions;
using Azure.Identity;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.AzureStorage;

namespace Orleans.Replication.Tests.Cluster.BackupSchedule;

public sealed class AzureBackupTests
{
    private const string Signed = "BlobEndpoint=https://127.0.0.1:1/shop;SharedAccessSignature=sv=2024-01-01&sig=secret";

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public void Invalid_options_are_refused_without_their_secrets()
    {
        foreach (var (message, change) in new (string, Action<RaftAzureBackupOptions>)[]
        {
            ("Container is ''.", options => options.Container = null),
            ("Container is 'backups/shop'. Write only the name", options => options.Container = "backups/shop"),
            ("Container is 'https://127.0.0.1/b'.", options => options.Container = "https://127.0.0.1/b?sig=secret"),
            ("Prefix must", options => options.Prefix = "a/../b"),
            ("ConnectionString is missing.", options => options.ConnectionString = " "),
            ("ConnectionString is invalid.", options => options.ConnectionString = "secret"),
            ("UseManagedIdentity is set together with", options => options.UseManagedIdentity = true),
            ("ManagedIdentityClientId needs", options => options.ManagedIdentityClientId = "id"),
            ("Endpoint is set, but", options => options.Endpoint = "https://127.0.0.1"),
            ("Endpoint is missing or invalid.", options => UseIdentity(options, null)),
            ("Endpoint is missing or invalid.", options => UseIdentity(options, "http://127.0.0.1")),
            ("Endpoint is missing or invalid.", options => UseIdentity(options, "https://127.0.0.1/shop?sig=secret")),
            ("Endpoint is missing or invalid.", options => UseIdentity(options, "https://127.0.0.1/shop/backups")),
            ("BlockBytes is 1024.", options => options.BlockBytes = 1024),
            ("RequestTimeout is", options => options.RequestTimeout = TimeSpan.Zero),
        })
        {
            var options = new RaftAzureBackupOptions { Container = "backups", ConnectionString = Signed };
            change(options);
            var error = Assert.Throws<ReplicationConfigurationException>(() => new BlobBackupStore(options));
            Assert.StartsWith($"RaftAzureBackupOptions.{message}", error.Message, StringComparison.Ordinal);
            Assert.DoesNotContain("secret", $"{error.Message}{error.InnerException}", StringComparison.Ordinal);
        }
    }

    /// <summary>No request is sent, so nothing asks for a token.</summary>
    [Fact]
    public void Each_way_to_sign_in_gives_the_same_location_without_a_secret()
    {
        var options = new RaftAzureBackupOptions { Container = "backups", Prefix = "eu/", ConnectionString = Signed };
        Assert.Equal("https://127.0.0.1:1/shop/backups/eu/", new BlobBackupStore(options).Location);
        UseIdentity(options, "https://127.0.0.1:1/shop");
        Assert.Equal("https://127.0.0.1:1/shop/backups/eu/", new BlobBackupStore(options).Location);
        Assert.IsType<ManagedIdentityCredential>(BlobSettings.CreateCredential(options));
    }

    /// <summary>One test, because the server needs seconds to start.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public async Task A_real_server_stores_blocks_and_scheduled_backups_also_through_outages()
    {
        await using var server = await AzuriteServer.StartAsync();
        var store = new BlobBackupStore(server.CreateOptions());

        await BackupStoreContract.StoreAllSizesAsync(store);
        await BackupStoreContract.BreakAnUploadAsync(store, "broken");
        Assert.Empty(await ListAsync(server));
        await store.DeleteAsync("broken", Cancelled);
        await ExplainRefusalsAsync(server);
        await OutlastOutagesAsync(server);
        await BackupStoreContract.TakeAndRestoreScheduledBackupsAsync(
            store, silo => silo.AddRaftAzureBackups(server.Configure), () => ListAsync(server),
            (name, path) => server.Backups.GetBlobClient(name).DownloadToAsync(path, Cancelled));
    }

    private static void UseIdentity(RaftAzureBackupOptions options, string? endpoint) =>
        (options.ConnectionString, options.UseManagedIdentity, options.Endpoint) = (null, true, endpoint);

    private static async Task<List<string>> ListAsync(AzuriteServer server) =>
        await server.Backups.GetBlobsAsync(cancellationToken: Cancelled).Select(blob => blob.Name).ToListAsync(Cancelled);

    private static async Task ExplainRefusalsAsync(AzuriteServer server)
    {
        await RefuseAsync("Create the container if it is new.", options => options.Container = "missing");
        await RefuseAsync("Check the credentials", options =>
            options.ConnectionString = Regex.Replace(options.ConnectionString!, "AccountKey=[^;]+", "AccountKey=AAAA"));
        await RefuseAsync("Raise BlockBytes.", options => options.BlockBytes = 1 << 20);

        async Task RefuseAsync(string advice, Action<RaftAzureBackupOptions> change)
        {
            var options = server.CreateOptions();
            change(options);
            var store = new BlobBackupStore(options) { MaxBlocks = 1 };
            var error = await Assert.ThrowsAsync<IOException>(
                () => store.WriteAsync("refused", new MemoryStream(new byte[2 << 20]), Cancelled));
            Assert.Contains(advice, error.Message, StringComparison.Ordinal);
            Assert.Empty(await ListAsync(server));
        }
    }

    /// <summary>
    /// A proxy lets each request fail three times: it refuses it, loses it, and loses a part of its answer.
    /// </summary>
    private static async Task OutlastOutagesAsync(AzuriteServer server)
    {
        var builder = WebApplication.CreateEmptyBuilder(new());
        builder.WebHost.UseKestrelCore().UseUrls("http://127.0.0.1:0");
        await using var proxy = builder.Build();
        using var client = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        var (attempts, isSilent) = (new ConcurrentDictionary<string, int>(), false);
        proxy.Run(ServeAsync);
        await proxy.StartAsync(Cancelled);
        var options = server.CreateOptions();
        options.ConnectionString = server.ConnectionString(new Uri(proxy.Urls.Single()).Port);

        var withoutPauses = new BlobRequests(options.RequestTimeout, TimeProvider.System) { FirstPause = default };
        await BackupStoreContract.StoreAllSizesAsync(new BlobBackupStore(options) { Requests = withoutPauses });
        Assert.Equal(
            ["DELETE", "GET", "HEAD", "PUT"],
            attempts.Where(request => request.Value >= 4).Select(request => request.Key.Split(' ')[0]).Distinct().Order());

        (isSilent, options.RequestTimeout) = (true, TimeSpan.FromSeconds(1));
        await Assert.ThrowsAsync<TimeoutException>(() => new BlobBackupStore(options).DeleteAsync("missing", Cancelled));

        async Task ServeAsync(HttpContext context)
        {
            var (request, response) = (context.Request, context.Response);
            await Task.Delay(isSilent ? Timeout.Infinite : 0, context.RequestAborted);
            using var body = new MemoryStream();
            await request.Body.CopyToAsync(body);
            var target = $"{request.Path}{request.QueryString}";
            var attempt = attempts.AddOrUpdate(
                $"{request.Method} {target} {request.Headers["x-ms-range"]}", 1, (_, n) => n + 1) % 4;
            response.StatusCode = StatusCodes.Status503ServiceUnavailable;
            if (attempt == 2)
                context.Abort();
            if (attempt is 1 or 2)
                return;

            using var passed = new HttpRequestMessage(new(request.Method), $"http://127.0.0.1:{server.BlobPort}{target}");
            passed.Content = HttpMethods.IsPut(request.Method) ? new ByteArrayContent(body.ToArray()) : null;
            foreach (var (name, value) in request.Headers.Where(header => header.Key != "Host"))
                _ = passed.Headers.TryAddWithoutValidation(name, $"{value}")
                    || passed.Content!.Headers.TryAddWithoutValidation(name, $"{value}");
            using var answer = await client.SendAsync(passed);
            var bytes = await answer.Content.ReadAsByteArrayAsync();
            response.StatusCode = (int)answer.StatusCode;
            foreach (var (name, values) in answer.Headers.Concat(answer.Content.Headers)
                .Where(header => header.Key != "Transfer-Encoding"))
                response.Headers[name] = string.Join(',', values);
            if (attempt == 0)
                await response.Body.WriteAsync(bytes);
            else if (answer.IsSuccessStatusCode && bytes.Length > 0)
                await response.Body.WriteAsync(bytes.AsMemory(0, bytes.Length / 2));
            if (attempt == 3)
                context.Abort();
        }
    }
}
