using System.Collections.Concurrent;
using System.Net;
using Amazon.S3;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Orleans.Replication.S3;

namespace Orleans.Replication.Tests.Cluster.BackupSchedule;

/// <summary>Uploads to a mock on loopback. It needs parts of one size, as R2 does, and forgets a completed upload.</summary>
[Trait("Takes", "long")]
public sealed class S3FaultTests : IAsyncLifetime
{
    private const int PartBytes = 5 << 20;

    private readonly ConcurrentDictionary<string, int> _requests = [];
    private SortedDictionary<string, byte[]>? _parts;
    private byte[]? _stored;
    private WebApplication _server = null!;
    private S3BackupStore _store = null!;

    /// <summary>The status with which the n-th request of a kind fails; null to serve it.</summary>
    private Func<string, int, int?> _fault = (_, _) => null;
    private bool _losesLastReply;

    public async ValueTask InitializeAsync()
    {
        Environment.SetEnvironmentVariable("AWS_EC2_METADATA_DISABLED", "true");
        var builder = WebApplication.CreateEmptyBuilder(new());
        builder.WebHost.UseKestrelCore().UseUrls("http://127.0.0.1:0");
        _server = builder.Build();
        _server.Run(ServeAsync);
        await _server.StartAsync();
        _store = new(new() { Bucket = "b", Endpoint = _server.Urls.Single(), AccessKeyId = "id", SecretAccessKey = "secret", PartBytes = PartBytes })
        {
            Requests = new(TimeSpan.FromMinutes(10), TimeProvider.System) { FirstPause = TimeSpan.Zero },
            EqualParts = 2,
        };
    }

    public ValueTask DisposeAsync()
    {
        _store.Dispose();
        return _server.DisposeAsync();
    }

    [Theory]
    [InlineData(100)]
    [InlineData(PartBytes + 1)]
    public Task Three_refusals_of_each_request_fail_no_upload(int size)
    {
        _fault = (_, number) => number <= 3 ? 503 : null;
        return UploadAsync(size);
    }

    [Fact]
    public Task A_lost_last_reply_fails_no_upload()
    {
        _losesLastReply = true;
        return UploadAsync(PartBytes + 1);
    }

    [Theory]
    [InlineData(403)]
    [InlineData(404)]
    public async Task A_refused_completion_fails_at_once(int status)
    {
        _fault = (kind, _) => kind == "complete" ? status : null;
        Assert.Equal((HttpStatusCode)status, (await Assert.ThrowsAsync<AmazonS3Exception>(() => UploadAsync(PartBytes))).StatusCode);
        Assert.Equal(1, _requests["complete"]);
    }

    [Fact]
    public async Task An_outage_that_lasts_ends_with_its_own_error()
    {
        var attempts = 0;
        await Assert.ThrowsAsync<HttpRequestException>(() => _store.Requests.SendAsync<int>(
            _ => throw new HttpRequestException($"Attempt {++attempts}."), CancellationToken.None));
        Assert.Equal(S3Requests.MaxAttempts, attempts);
    }

    [Fact]
    public async Task After_an_upload_whose_parts_had_to_grow_the_next_one_has_equal_parts()
    {
        await Assert.ThrowsAsync<AmazonS3Exception>(() => UploadAsync((4 * PartBytes) + 1));
        await UploadAsync((4 * PartBytes) + 1);
    }

    private static Task FailAsync(HttpContext context, int status, string code)
    {
        context.Response.StatusCode = status;
        return context.Response.WriteAsync($"<Error><Code>{code}</Code><Message>{code}</Message></Error>");
    }

    private async Task UploadAsync(int size)
    {
        var bytes = new byte[size];
        Random.Shared.NextBytes(bytes);
        await _store.WriteAsync("backup", new MemoryStream(bytes), TestContext.Current.CancellationToken);
        Assert.True(bytes.AsSpan().SequenceEqual(_stored));
    }

    private async Task ServeAsync(HttpContext context)
    {
        var (request, response) = (context.Request, context.Response);
        using var body = new MemoryStream();
        await request.Body.CopyToAsync(body);
        var kind = request.Query.ContainsKey("uploads") ? "begin"
            : request.Query.ContainsKey("partNumber") ? "part"
            : request.Query.ContainsKey("uploadId") ? "complete"
            : request.Method;
        response.Headers.ETag = "\"tag-1\"";
        switch (kind)
        {
            case var _ when _fault(kind, _requests.AddOrUpdate(kind, 1, (_, count) => count + 1)) is { } status:
                await FailAsync(context, status, "Refused");
                break;
            case "begin":
                _parts = [];
                await response.WriteAsync("<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>");
                break;
            case "part":
                _parts![request.Query["partNumber"]!] = body.ToArray();
                break;
            case "complete" when _parts is null:
                await FailAsync(context, 404, "NoSuchUpload");
                break;
            case "complete" when _parts.Values.SkipLast(1).DistinctBy(part => part.Length).Count() > 1:
                await FailAsync(context, 400, "InvalidPart");
                break;
            case "complete":
                (_stored, _parts) = (_parts.Values.Aggregate((all, part) => [.. all, .. part]), null);
                if (_losesLastReply)
                    context.Abort();
                await response.WriteAsync("<CompleteMultipartUploadResult><Key>backup</Key></CompleteMultipartUploadResult>");
                break;
            case "PUT":
                _stored = body.ToArray();
                break;
            default:
                (response.StatusCode, response.ContentLength) = (_stored is null ? 404 : 200, _stored?.Length);
                break;
        }
    }
}
