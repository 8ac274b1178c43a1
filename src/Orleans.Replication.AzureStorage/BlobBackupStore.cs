using System.Globalization;
using Azure;
using Azure.Storage.Blobs;
using Azure.Storage.Blobs.Models;
using Azure.Storage.Blobs.Specialized;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Backups.Schedule;

namespace Orleans.Replication.AzureStorage;

/// <summary>
/// Stores backups as block blobs, with one block in memory. A blob appears only with its list of blocks, so an unfinished
/// backup has no name. Each request can be repeated, also after a lost answer.
/// </summary>
internal sealed class BlobBackupStore : IBackupStore
{
    private readonly BlobContainerClient _container;
    private readonly string _prefix;
    private readonly int _blockBytes;

    /// <exception cref="ReplicationConfigurationException">An option is invalid.</exception>
    public BlobBackupStore(RaftAzureBackupOptions options, TimeProvider? time = null)
    {
        (_container, _blockBytes) = (BlobSettings.CreateClient(options), options.BlockBytes);
        Requests = new(options.RequestTimeout, time ?? TimeProvider.System);
        _prefix = string.Concat(
            (options.Prefix ?? "").Split('/', StringSplitOptions.RemoveEmptyEntries).Select(part => part + "/"));

        // The query may be a shared access signature.
        Location = $"{_container.Uri.GetLeftPart(UriPartial.Path)}/{_prefix}";
    }

    public string Location { get; }

    public BlobRequests Requests { get; init; }

    /// <summary>The limit of Azure for one blob.</summary>
    public int MaxBlocks { get; init; } = 50_000;

    public async Task WriteAsync(string name, Stream source, CancellationToken cancellationToken)
    {
        var (blob, buffer, blocks) = (BlobOf(name), new byte[_blockBytes], new List<string>());
        while (await source.ReadAtLeastAsync(buffer, buffer.Length, throwOnEndOfStream: false, cancellationToken)
            .ConfigureAwait(false) is > 0 and var length)
        {
            if (blocks.Count == MaxBlocks)
            {
                throw new IOException(
                    $"The backup needs more than {MaxBlocks} blocks of {_blockBytes} bytes, the most that a blob can have. "
                    + $"Raise {nameof(RaftAzureBackupOptions.BlockBytes)}.");
            }

            // Eight digits are valid Base64, and all ids of a blob must have one length.
            var block = blocks.Count.ToString("D8", CultureInfo.InvariantCulture);
            await SendAsync(
                (traffic, token) => blob.StageBlockAsync(block, traffic.Send(buffer, length), cancellationToken: token),
                cancellationToken).ConfigureAwait(false);
            blocks.Add(block);
        }

        await SendAsync((_, token) => blob.CommitBlockListAsync(blocks, cancellationToken: token), cancellationToken)
            .ConfigureAwait(false);
    }

    public async Task ReadAsync(string name, Stream destination, CancellationToken cancellationToken)
    {
        var blob = BlobOf(name);
        var found = await SendAsync((_, token) => blob.GetPropertiesAsync(cancellationToken: token), cancellationToken)
            .ConfigureAwait(false);
        var size = found.Value.ContentLength;
        await StoreRanges.CopyAsync(size, _blockBytes, FetchAsync, destination, cancellationToken).ConfigureAwait(false);

        Task FetchAsync(long position, Memory<byte> part) =>
            SendAsync((traffic, token) => ReadPartAsync(blob, position, part, traffic, token), cancellationToken);
    }

    /// <remarks>The request also deletes the blocks of an unfinished write.</remarks>
    public Task DeleteAsync(string name, CancellationToken cancellationToken) =>
        SendAsync((_, token) => BlobOf(name).DeleteIfExistsAsync(cancellationToken: token), cancellationToken);

    private static async Task<int> ReadPartAsync(
        BlockBlobClient blob, long position, Memory<byte> part, Traffic traffic, CancellationToken cancellationToken)
    {
        var range = new BlobDownloadOptions { Range = new(position, part.Length) };
        using var answer = (await blob.DownloadStreamingAsync(range, cancellationToken).ConfigureAwait(false)).Value;
        await traffic.ReceiveAsync(answer.Content, part, cancellationToken).ConfigureAwait(false);
        return part.Length;
    }

    private static string AdviceFor(string? code) => code switch
    {
        "ContainerNotFound" => " Check the name. Create the container if it is new.",
        "AuthorizationPermissionMismatch" =>
            " An identity needs the role 'Storage Blob Data Contributor', and a signature the rights to read, write and delete.",
        "AuthenticationFailed" or "AuthorizationFailure" => " Check the credentials, and the network rules of the account.",
        _ => "",
    };

    private BlockBlobClient BlobOf(string name) => _container.GetBlockBlobClient(_prefix + name);

    /// <remarks>Operators see the message in the status. That of the SDK has all headers of the answer.</remarks>
    private async Task<T> SendAsync<T>(Func<Traffic, CancellationToken, Task<T>> send, CancellationToken cancellationToken)
    {
        try
        {
            return await Requests.TransferAsync(send, weight: 1, cancellationToken).ConfigureAwait(false);
        }
        catch (RequestFailedException error) when (error.Status > 0)
        {
            throw new IOException(
                $"{Location} answers {error.Status} ({error.ErrorCode}).{AdviceFor(error.ErrorCode)}", error);
        }
    }
}
