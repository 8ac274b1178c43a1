using Amazon;
using Amazon.Runtime;
using Amazon.S3;
using Orleans.Configuration;
using Orleans.Replication.Model;

namespace Orleans.Replication.S3;

/// <summary>Checks the options, and creates the client. Only <see cref="RaftS3BackupOptions.UseDefaultCredentials"/> makes it search.</summary>
internal static class S3Settings
{
    public const int MaxPartBytes = 1 << 30;
    private const int MinPartBytes = 5 << 20;

    /// <exception cref="ReplicationConfigurationException">An option is invalid.</exception>
    public static void Validate(RaftS3BackupOptions options)
    {
        Require(
            options.Bucket is { Length: > 0 } bucket
                && bucket.All(character => char.IsAsciiLetterOrDigit(character) || character is '-' or '.' or '_'),
            nameof(options.Bucket),
            $"is {SettingText.Show(options.Bucket ?? "")}. Write only the name of the bucket, and a folder in it as {nameof(options.Prefix)}.");
        Require(
            options.Prefix is null || (options.Prefix.Length <= 512 && !options.Prefix.Split('/').Any(part => part is "." or "..")),
            nameof(options.Prefix),
            "must have at most 512 characters, and no part '.' or '..'.");

        // The URL is not shown, because it may contain a password.
        Require(
            !Has(options.Endpoint)
                || (Uri.TryCreate(options.Endpoint, UriKind.Absolute, out var url) && url is { Scheme: "http" or "https", UserInfo: "", Query: "" }),
            nameof(options.Endpoint),
            "is invalid. Write a URL without a user, such as https://storage.example.org:8333.");
        Require(
            Has(options.Endpoint) || Has(options.Region),
            nameof(options.Region),
            $"is missing. Write the region of the bucket, such as eu-central-1, or the {nameof(options.Endpoint)} of other storage.");
        foreach (var (name, value) in new[]
        {
            (nameof(options.AccessKeyId), options.AccessKeyId), (nameof(options.SecretAccessKey), options.SecretAccessKey),
        })
        {
            Require(
                Has(value) != options.UseDefaultCredentials,
                name,
                options.UseDefaultCredentials
                    ? $"is set together with {nameof(options.UseDefaultCredentials)}. Remove one of the two."
                    : $"is missing. Write the access key, or set {nameof(options.UseDefaultCredentials)}.");
        }

        Require(
            options.PartBytes is >= MinPartBytes and <= MaxPartBytes,
            nameof(options.PartBytes),
            $"is {options.PartBytes}. Write 5 MiB to 1 GiB.");
        Require(
            options.RequestTimeout >= TimeSpan.FromSeconds(1) && options.RequestTimeout <= TimeSpan.FromDays(1),
            nameof(options.RequestTimeout),
            $"is {options.RequestTimeout}. Write 1 s to 1 day.");
    }

    public static AmazonS3Client CreateClient(RaftS3BackupOptions options)
    {
        // Not all compatible servers know the newer checksums. Each upload has an MD5, which buckets with Object Lock need.
        var config = new AmazonS3Config
        {
            MaxErrorRetry = 1, // The SDK corrects a wrong clock or region with a retry. S3Requests does the others.
            ForcePathStyle = options.ForcePathStyle ?? Has(options.Endpoint),
            RequestChecksumCalculation = RequestChecksumCalculation.WHEN_REQUIRED,
            ResponseChecksumValidation = ResponseChecksumValidation.WHEN_REQUIRED,
        };
        if (Has(options.Endpoint))
            (config.ServiceURL, config.AuthenticationRegion) = (options.Endpoint, Has(options.Region) ? options.Region : "us-east-1");
        else
            config.RegionEndpoint = RegionEndpoint.GetBySystemName(options.Region);
        return options.UseDefaultCredentials
            ? new(config)
            : new(new BasicAWSCredentials(SettingText.Clean(options.AccessKeyId!), SettingText.Clean(options.SecretAccessKey!)), config);
    }

    private static bool Has(string? value) => !string.IsNullOrWhiteSpace(value);

    private static void Require(bool holds, string option, string problem)
    {
        if (!holds)
            throw new ReplicationConfigurationException($"{nameof(RaftS3BackupOptions)}.{option} {problem}");
    }
}
