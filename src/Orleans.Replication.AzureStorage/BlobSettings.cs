using System.Text.RegularExpressions;
using Azure.Core;
using Azure.Identity;
using Azure.Storage.Blobs;
using Orleans.Configuration;
using Orleans.Replication.Model;

namespace Orleans.Replication.AzureStorage;

/// <summary>Checks the options, and creates the client. That sends no request.</summary>
internal static partial class BlobSettings
{
    /// <exception cref="ReplicationConfigurationException">An option is invalid.</exception>
    public static BlobContainerClient CreateClient(RaftAzureBackupOptions options)
    {
        Validate(options);

        // BlobRequests repeats the requests, and limits their time.
        var settings = new BlobClientOptions { Retry = { MaxRetries = 0, NetworkTimeout = Timeout.InfiniteTimeSpan } };
        if (!Has(options.ConnectionString))
        {
            return new BlobServiceClient(new Uri(options.Endpoint!), CreateCredential(options), settings)
                .GetBlobContainerClient(options.Container);
        }

        try
        {
            return new(SettingText.Clean(options.ConnectionString!), options.Container, settings);
        }
        catch (Exception error) when (error is FormatException or ArgumentException)
        {
            // The error may quote the key.
            throw Invalid(
                nameof(options.ConnectionString), "is invalid. Copy it from the access keys of the storage account.");
        }
    }

    public static TokenCredential CreateCredential(RaftAzureBackupOptions options) => options.Credential
        ?? new ManagedIdentityCredential(Has(options.ManagedIdentityClientId)
            ? ManagedIdentityId.FromUserAssignedClientId(options.ManagedIdentityClientId)
            : ManagedIdentityId.SystemAssigned);

    private static void Validate(RaftAzureBackupOptions options)
    {
        Require(
            ContainerName().IsMatch(options.Container ?? ""),
            nameof(options.Container),
            $"is {SettingText.Show(options.Container?.Split('?')[0] ?? "")}. Write only the name of the container: 3 to 63 "
            + $"small letters, digits and '-'. Write a folder in it as {nameof(options.Prefix)}.");
        Require(
            options.Prefix is null
                || (options.Prefix.Length <= 512 && !options.Prefix.Split('/').Any(part => part is "." or "..")),
            nameof(options.Prefix),
            "must have at most 512 characters, and no part '.' or '..'.");
        ValidateAccess(options);
        Require(
            options.BlockBytes is >= 1 << 20 and <= 1 << 30,
            nameof(options.BlockBytes),
            $"is {options.BlockBytes}. Write 1 MiB to 1 GiB.");
        Require(
            options.RequestTimeout >= TimeSpan.FromSeconds(1) && options.RequestTimeout <= TimeSpan.FromDays(1),
            nameof(options.RequestTimeout),
            $"is {options.RequestTimeout}. Write 1 s to 1 day.");
    }

    private static void ValidateAccess(RaftAzureBackupOptions options)
    {
        const string Ways = "Set one of ConnectionString, UseManagedIdentity and Credential.";
        var ways = new[] { Has(options.ConnectionString), options.UseManagedIdentity, options.Credential is not null };
        Require(ways.Contains(true), nameof(options.ConnectionString), $"is missing. {Ways}");
        Require(
            ways.Count(isSet => isSet) == 1,
            options.UseManagedIdentity ? nameof(options.UseManagedIdentity) : nameof(options.Credential),
            $"is set together with another way to sign in. {Ways}");
        Require(
            options.UseManagedIdentity || !Has(options.ManagedIdentityClientId),
            nameof(options.ManagedIdentityClientId),
            $"needs {nameof(options.UseManagedIdentity)}.");
        if (Has(options.ConnectionString))
        {
            Require(
                !Has(options.Endpoint), nameof(options.Endpoint), "is set, but the ConnectionString has one. Remove it.");
            return;
        }

        // The URL is not shown, because it may contain a signature. A path is right only for an emulator.
        Require(
            Uri.TryCreate(options.Endpoint, UriKind.Absolute, out var url)
                && url is { Scheme: "https", UserInfo: "", Query: "" }
                && new BlobUriBuilder(url).BlobContainerName.Length == 0,
            nameof(options.Endpoint),
            "is missing or invalid. Write only the URL of the account, such as https://shop.blob.core.windows.net.");
    }

    private static bool Has(string? value) => !string.IsNullOrWhiteSpace(value);

    private static void Require(bool holds, string option, string problem)
    {
        if (!holds)
            throw Invalid(option, problem);
    }

    private static ReplicationConfigurationException Invalid(string option, string problem) =>
        new($"{nameof(RaftAzureBackupOptions)}.{option} {problem}");

    [GeneratedRegex(@"\A(?=.{3,63}\z)[a-z0-9]+(-[a-z0-9]+)*\z")]
    private static partial Regex ContainerName();
}
