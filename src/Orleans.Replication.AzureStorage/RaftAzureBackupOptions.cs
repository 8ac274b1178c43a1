using Azure.Core;

namespace Orleans.Configuration;

/// <summary>
/// Options of backups in Azure Blob Storage. Bound from the configuration section <c>Orleans:AzureBackups</c>. Set
/// either <see cref="ConnectionString"/>, or <see cref="Endpoint"/> with <see cref="UseManagedIdentity"/> or
/// <see cref="Credential"/>.
/// </summary>
public sealed class RaftAzureBackupOptions
{
    internal const string Section = "Orleans:AzureBackups";

    /// <summary>The name of a container that exists. Required.</summary>
    public string? Container { get; set; }

    /// <summary>The folder in the container, such as <c>shop/production</c>. Default: none.</summary>
    public string? Prefix { get; set; }

    /// <summary>
    /// The connection string of the storage account, with its key or a shared access signature. Default: none.
    /// </summary>
    [Redact]
    public string? ConnectionString { get; set; }

    /// <summary>The URL of the account's blobs, such as <c>https://shop.blob.core.windows.net</c>. Default: none.</summary>
    public string? Endpoint { get; set; }

    /// <summary>
    /// Signs in with the managed identity of the machine, or the workload identity of the pod. That may ask the metadata
    /// service. Default: false.
    /// </summary>
    public bool UseManagedIdentity { get; set; }

    /// <summary>
    /// The client id of a user-assigned managed identity. Default: none, for that of the system or the pod.
    /// </summary>
    public string? ManagedIdentityClientId { get; set; }

    /// <summary>Another way to sign in at the <see cref="Endpoint"/>. It can be set only in code. Default: none.</summary>
    public TokenCredential? Credential { get; set; }

    /// <summary>
    /// The bytes in one request, and so in memory. A backup has at most 50,000 blocks, which makes 781 GiB by default.
    /// Default: 16 MiB; 1 MiB to 1 GiB.
    /// </summary>
    public int BlockBytes { get; set; } = 16 << 20;

    /// <summary>
    /// Maximum time for a request of <see cref="BlockBytes"/>, with its retries. Default: 10 minutes; 1 s to 1 day.
    /// </summary>
    public TimeSpan RequestTimeout { get; set; } = TimeSpan.FromMinutes(10);
}
