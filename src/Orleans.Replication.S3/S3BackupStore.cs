using System.Net;
using System.Security.Cryptography;
using Amazon.S3;
using Amazon.S3.Model;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Backups.Schedule;

namespace Orleans.Replication.S3;

/// <summary>
/// Stores backups as objects. Large ones are written and read in parts, so a lost connection repeats only one part, and a time limit
/// does not depend on the size of the backup.
/// </summary>
internal sealed class S3BackupStore : IBackupStore, IDisposable
{
    private const int PartsUntilDoubling = 250;

    private readonly RaftS3BackupOptions _options;
    private readonly string _prefix;
    private AmazonS3Client? _client;

    /// <summary>The size with which an upload begins. The length of a backup is unknown until its end.</summary>
    private int _partBytes;

    /// <exception cref="ReplicationConfigurationException">An option is invalid.</exception>
    public S3BackupStore(RaftS3BackupOptions options, TimeProvider? time = null)
    {
        S3Settings.Validate(options);
        (_options, _partBytes) = (options, options.PartBytes);
        Requests = new(options.RequestTimeout, time ?? TimeProvider.System);
        _prefix = string.Concat((options.Prefix ?? "").Split('/', StringSplitOptions.RemoveEmptyEntries).Select(part => part + "/"));
        Location = $"{(string.IsNullOrWhiteSpace(options.Endpoint) ? "s3:/" : options.Endpoint.TrimEnd('/'))}/{Bucket}/{_prefix}";
    }

    public string Location { get; }

    public S3Requests Requests { get; init; }

    /// <summary>
    /// The number of parts with the same size. Later ones grow, because an upload has at most 10,000. Some servers, such as
    /// Cloudflare R2, refuse that. So the next upload begins with a size that needs no growth.
    /// </summary>
    public int EqualParts { get; init; } = 5000;

    private string Bucket => _options.Bucket!;

    // Created at its first use, so that missing credentials fail a backup and not the silo.
    private AmazonS3Client Client => _client ??= S3Settings.CreateClient(_options);

    /// <summary>The size of a part of an upload. The first one has the number 1.</summary>
    public int SizeOfPart(int firstBytes, int number) => number <= EqualParts
        ? firstBytes
        : (int)Math.Min((long)firstBytes << Math.Min(1 + ((number - EqualParts) / PartsUntilDoubling), 10), S3Settings.MaxPartBytes);

    public async Task WriteAsync(string name, Stream source, CancellationToken cancellationToken)
    {
        var (key, buffer) = (_prefix + name, new byte[_partBytes]);
        var length = await source.ReadAtLeastAsync(buffer, buffer.Length, false, cancellationToken).ConfigureAwait(false);
        if (length == buffer.Length)
        {
            await WritePartsAsync(key, buffer, source, cancellationToken).ConfigureAwait(false);
            return;
        }

        PutObjectRequest Put(Traffic traffic) => new()
        {
            BucketName = Bucket,
            Key = key,
            InputStream = traffic.Send(buffer, length),
            MD5Digest = Digest(buffer, length),
            UseChunkEncoding = false,
        };
        var weight = buffer.Length / _options.PartBytes;
        await FinishAsync(
            key, length, (traffic, token) => Client.PutObjectAsync(Put(traffic), token), weight, cancellationToken)
            .ConfigureAwait(false);
    }

    public async Task ReadAsync(string name, Stream destination, CancellationToken cancellationToken)
    {
        var key = _prefix + name;
        var size = await SizeOfAsync(key, cancellationToken).ConfigureAwait(false);
        await StoreRanges.CopyAsync(size, _options.PartBytes, FetchAsync, destination, cancellationToken)
            .ConfigureAwait(false);

        Task FetchAsync(long position, Memory<byte> part) => Requests.TransferAsync(
            (traffic, token) => ReadPartAsync(key, position, part, traffic, token), 1, cancellationToken);
    }

    public async Task DeleteAsync(string name, CancellationToken cancellationToken)
    {
        var key = _prefix + name;
        try
        {
            await Requests.SendAsync(token => Client.DeleteObjectAsync(Bucket, key, token), cancellationToken).ConfigureAwait(false);

            // The parts of a failed upload are invisible, but they cost money.
            var list = new ListMultipartUploadsRequest { BucketName = Bucket, Prefix = key };
            var open = await Requests.SendAsync(token => ListUploadsAsync(list, token), cancellationToken).ConfigureAwait(false);
            foreach (var upload in open.Where(upload => upload.Key == key))
            {
                await Requests.SendAsync(token => Client.AbortMultipartUploadAsync(Bucket, key, upload.UploadId, token), cancellationToken)
                    .ConfigureAwait(false);
            }
        }
        catch (AmazonS3Exception error) when (error.StatusCode == HttpStatusCode.NotFound)
        {
            // There is nothing to delete.
        }
    }

    public void Dispose() => _client?.Dispose();

#pragma warning disable CA5351 // The protocol defines this checksum. It only detects damage.
    private static string Digest(byte[] buffer, int length) => Convert.ToBase64String(MD5.HashData(buffer.AsSpan(0, length)));
#pragma warning restore CA5351

    /// <summary>Uploads in parts. After a failure, <see cref="DeleteAsync"/> removes them.</summary>
    /// <param name="buffer">The first part.</param>
    private async Task WritePartsAsync(string key, byte[] buffer, Stream source, CancellationToken cancellationToken)
    {
        var upload = await Requests.SendAsync(token => Client.InitiateMultipartUploadAsync(Bucket, key, token), cancellationToken)
            .ConfigureAwait(false);
        var (firstBytes, total) = (buffer.Length, 0L);
        var complete = new CompleteMultipartUploadRequest { BucketName = Bucket, Key = key, UploadId = upload.UploadId, PartETags = [] };
        for (var (number, length) = (1, buffer.Length); length > 0; number++)
        {
            UploadPartRequest Part(Traffic traffic) => new()
            {
                BucketName = Bucket,
                Key = key,
                UploadId = upload.UploadId,
                PartNumber = number,
                PartSize = length,
                InputStream = traffic.Send(buffer, length),
                MD5Digest = Digest(buffer, length),
                UseChunkEncoding = false,
            };
            var limits = buffer.Length / _options.PartBytes;
            var stored = await Requests.TransferAsync(
                (traffic, token) => Client.UploadPartAsync(Part(traffic), token), limits, cancellationToken)
                .ConfigureAwait(false);
            complete.PartETags.Add(new PartETag(number, stored.ETag));
            total += length;
            if (total > (long)_partBytes * EqualParts)
                _partBytes = (int)Math.Min(2L * _partBytes, S3Settings.MaxPartBytes);
            if (SizeOfPart(firstBytes, number + 1) is var size && size > buffer.Length)
                buffer = new byte[size];
            length = await source.ReadAtLeastAsync(buffer, buffer.Length, false, cancellationToken).ConfigureAwait(false);
        }

        // Some servers copy all parts now.
        var weight = 1 + (int)(total / _options.PartBytes / 100);
        await FinishAsync(
            key, total, (_, token) => Client.CompleteMultipartUploadAsync(complete, token), weight, cancellationToken)
            .ConfigureAwait(false);
    }

    /// <summary>
    /// Sends the request that creates the object. If its reply is lost, it times out, or its repetition finds no upload. Then the
    /// object shows whether it has succeeded: names are unique, and the caller reads the backup back.
    /// </summary>
    private async Task FinishAsync<T>(
        string key, long bytes, Func<Traffic, CancellationToken, Task<T>> send, int weight,
        CancellationToken cancellationToken)
    {
        try
        {
            await Requests.TransferAsync(send, weight, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception) when (!cancellationToken.IsCancellationRequested)
        {
            var size = SizeOfAsync(key, cancellationToken);
            await ((Task)size).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellationToken.ThrowIfCancellationRequested();
            if (!size.IsCompletedSuccessfully || await size.ConfigureAwait(false) != bytes)
                throw;
        }
    }

    private async Task<long> SizeOfAsync(string key, CancellationToken cancellationToken) =>
        (await Requests.SendAsync(token => Client.GetObjectMetadataAsync(Bucket, key, token), cancellationToken).ConfigureAwait(false))
        .ContentLength;

    private async Task<int> ReadPartAsync(
        string key, long position, Memory<byte> part, Traffic traffic, CancellationToken cancellationToken)
    {
        var request = new GetObjectRequest { BucketName = Bucket, Key = key, ByteRange = new(position, position + part.Length - 1) };
        using var response = await Client.GetObjectAsync(request, cancellationToken).ConfigureAwait(false);
        await traffic.ReceiveAsync(response.ResponseStream, part, cancellationToken).ConfigureAwait(false);
        return part.Length;
    }

    private async Task<List<MultipartUpload>> ListUploadsAsync(ListMultipartUploadsRequest request, CancellationToken cancellationToken)
    {
        try
        {
            return (await Client.ListMultipartUploadsAsync(request, cancellationToken).ConfigureAwait(false)).MultipartUploads ?? [];
        }
        catch (AmazonS3Exception error) when (error.StatusCode is HttpStatusCode.Forbidden or HttpStatusCode.NotImplemented)
        {
            return []; // Then a lifecycle rule of the bucket must remove them.
        }
    }
}
