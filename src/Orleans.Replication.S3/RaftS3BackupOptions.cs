namespace Orleans.Configuration;

/// <summary>Options of backups in S3-compatible storage. Bound from the configuration section <c>Orleans:S3Backups</c>.</summary>
public sealed class RaftS3BackupOptions
{
    internal const string Section = "Orleans:S3Backups";

    /// <summary>The name of a bucket that exists. Required.</summary>
    public string? Bucket { get; set; }

    /// <summary>The folder in the bucket, such as <c>shop/production</c>. Default: none.</summary>
    public string? Prefix { get; set; }

    /// <summary>The region, such as <c>eu-central-1</c>. Required for Amazon S3. Default with an <see cref="Endpoint"/>: <c>us-east-1</c>.</summary>
    public string? Region { get; set; }

    /// <summary>The URL of other storage than Amazon's, such as <c>https://storage.example.org:8333</c>. Default: none.</summary>
    public string? Endpoint { get; set; }

    /// <summary>
    /// True writes the bucket into the path of a URL, and false into its host name. Default: true with an <see cref="Endpoint"/>.
    /// </summary>
    public bool? ForcePathStyle { get; set; }

    /// <summary>The id of the access key. Required without <see cref="UseDefaultCredentials"/>.</summary>
    public string? AccessKeyId { get; set; }

    /// <summary>The secret of the access key. Required without <see cref="UseDefaultCredentials"/>.</summary>
    [Redact]
    public string? SecretAccessKey { get; set; }

    /// <summary>
    /// Lets the AWS SDK search for credentials: in the environment, in profiles, and as the role of the pod or the machine. The
    /// search may ask the metadata service. Default: false.
    /// </summary>
    public bool UseDefaultCredentials { get; set; }

    /// <summary>
    /// The bytes in one request, and so in memory. An upload has at most 10,000 parts, so a backup of more than 5,000 gets
    /// larger ones, up to 1 GiB. Default: 16 MiB; 5 MiB to 1 GiB.
    /// </summary>
    public int PartBytes { get; set; } = 16 << 20;

    /// <summary>Maximum time for a request of <see cref="PartBytes"/>, with its retries. Default: 10 minutes; 1 s to 1 day.</summary>
    public TimeSpan RequestTimeout { get; set; } = TimeSpan.FromMinutes(10);
}
