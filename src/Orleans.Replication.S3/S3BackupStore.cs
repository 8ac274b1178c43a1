using System.Net;
using System.Security.Cryptography;
using Amazon.S3;
using Amazon.S3.Model;
using Orleans.Configuration;

namespace Orleans.Replication.S3;

/// <summary>
/// Stores backups as objects. Large ones are written and read in parts, so a lost connection repeats only one part, and a time limit
/// does not depend on the size of the backup.
/// </summary>
internal sealed class S3BackupStore : IBackupStore, IDisposable
{
    private const int PartsOfOneSize = 1000;
    private const int ReadAttempts = 3;

    private readonly RaftS3BackupOptions _options;
    private readonly string _prefix;
    private AmazonS3Client? _client;

    /// <exception cref="ReplicationConfigurationException">An option is invalid.</exception>
    public S3BackupStore(RaftS3BackupOptions options)
    {
        S3Settings.Validate(options);
        _options = options;
        _prefix = string.Concat((options.Prefix ?? "").Split('/', StringSplitOptions.RemoveEmptyEntries).Select(part => part + "/"));
        Location = $"{(string.IsNullOrWhiteSpace(options.Endpoint) ? "s3:/" : options.Endpoint.TrimEnd('/'))}/{Bucket}/{_prefix}";
    }

    public string Location { get; }

    private string Bucket => _options.Bucket!;

    // Created at its first use, so that missing credentials fail a backup and not the silo.
    private AmazonS3Client Client => _client ??= S3Settings.CreateClient(_options);

    /// <summary>The size of a part of an upload. The first one has the number 1.</summary>
    public static int SizeOfPart(int firstBytes, int number) =>
        (int)Math.Min((long)firstBytes << Math.Min((number - 1) / PartsOfOneSize, 10), S3Settings.MaxPartBytes);

    public async Task WriteAsync(string name, Stream source, CancellationToken cancellationToken)
    {
        var (key, buffer) = (_prefix + name, new byte[_options.PartBytes]);
        var length = await source.ReadAtLeastAsync(buffer, buffer.Length, false, cancellationToken).ConfigureAwait(false);
        if (length == buffer.Length)
        {
            await WritePartsAsync(key, buffer, source, cancellationToken).ConfigureAwait(false);
            return;
        }

        var put = new PutObjectRequest
        {
            BucketName = Bucket,
            Key = key,
            InputStream = new MemoryStream(buffer, 0, length),
            MD5Digest = Digest(buffer, length),
            UseChunkEncoding = false,
        };
        await SendAsync(token => Client.PutObjectAsync(put, token), cancellationToken).ConfigureAwait(false);
    }

    public async Task ReadAsync(string name, Stream destination, CancellationToken cancellationToken)
    {
        var key = _prefix + name;
        var size = (await SendAsync(token => Client.GetObjectMetadataAsync(Bucket, key, token), cancellationToken).ConfigureAwait(false))
            .ContentLength;
        var buffer = new byte[Math.Min(size, _options.PartBytes)];
        for (var position = 0L; position < size; position += buffer.Length)
        {
            var part = buffer.AsMemory(0, (int)Math.Min(buffer.Length, size - position));
            await SendAsync(token => ReadPartAsync(key, position, part, token), cancellationToken).ConfigureAwait(false);
            await destination.WriteAsync(part, cancellationToken).ConfigureAwait(false);
        }
    }

    public async Task DeleteAsync(string name, CancellationToken cancellationToken)
    {
        var key = _prefix + name;
        try
        {
            await SendAsync(token => Client.DeleteObjectAsync(Bucket, key, token), cancellationToken).ConfigureAwait(false);

            // The parts of a failed upload are invisible, but they cost money.
            var list = new ListMultipartUploadsRequest { BucketName = Bucket, Prefix = key };
            var open = await SendAsync(token => ListUploadsAsync(list, token), cancellationToken).ConfigureAwait(false);
            foreach (var upload in open.Where(upload => upload.Key == key))
            {
                await SendAsync(token => Client.AbortMultipartUploadAsync(Bucket, key, upload.UploadId, token), cancellationToken)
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
        var upload = await SendAsync(token => Client.InitiateMultipartUploadAsync(Bucket, key, token), cancellationToken).ConfigureAwait(false);
        var complete = new CompleteMultipartUploadRequest { BucketName = Bucket, Key = key, UploadId = upload.UploadId, PartETags = [] };
        for (var (number, length) = (1, buffer.Length); length > 0; number++)
        {
            var part = new UploadPartRequest
            {
                BucketName = Bucket,
                Key = key,
                UploadId = upload.UploadId,
                PartNumber = number,
                PartSize = length,
                InputStream = new MemoryStream(buffer, 0, length),
                MD5Digest = Digest(buffer, length),
                UseChunkEncoding = false,
            };
            var stored = await SendAsync(token => Client.UploadPartAsync(part, token), buffer.Length / _options.PartBytes, cancellationToken)
                .ConfigureAwait(false);
            complete.PartETags.Add(new PartETag(number, stored.ETag));
            if (SizeOfPart(_options.PartBytes, number + 1) is var size && size > buffer.Length)
                buffer = new byte[size];
            length = await source.ReadAtLeastAsync(buffer, buffer.Length, false, cancellationToken).ConfigureAwait(false);
        }

        // Some servers copy all parts now.
        await SendAsync(token => Client.CompleteMultipartUploadAsync(complete, token), 1 + (complete.PartETags.Count / 100), cancellationToken)
            .ConfigureAwait(false);
    }

    /// <summary>The SDK repeats a request, but not the transfer of its answer.</summary>
    private async Task<int> ReadPartAsync(string key, long position, Memory<byte> part, CancellationToken cancellationToken)
    {
        for (var attempt = 1; ; attempt++)
        {
            var request = new GetObjectRequest { BucketName = Bucket, Key = key, ByteRange = new(position, position + part.Length - 1) };
            using var response = await Client.GetObjectAsync(request, cancellationToken).ConfigureAwait(false);
            try
            {
                await response.ResponseStream.ReadExactlyAsync(part, cancellationToken).ConfigureAwait(false);
                return part.Length;
            }
            catch (IOException) when (attempt < ReadAttempts)
            {
            }
        }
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

    private Task<T> SendAsync<T>(Func<CancellationToken, Task<T>> send, CancellationToken cancellationToken) =>
        SendAsync(send, weight: 1, cancellationToken);

    /// <summary>Sends a request with a time limit.</summary>
    /// <param name="weight">The number of time limits that the request gets.</param>
    private async Task<T> SendAsync<T>(Func<CancellationToken, Task<T>> send, int weight, CancellationToken cancellationToken)
    {
        var limit = TimeSpan.FromDays(Math.Min(weight * _options.RequestTimeout.TotalDays, 7));
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(limit);
        try
        {
            return await send(deadline.Token).ConfigureAwait(false);
        }
        catch (Exception error) when (deadline.IsCancellationRequested && !cancellationToken.IsCancellationRequested)
        {
            throw new TimeoutException($"The storage has not answered within {limit} ({nameof(_options.RequestTimeout)}).", error);
        }
    }
}
