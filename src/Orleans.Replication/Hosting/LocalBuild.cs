using System.Reflection;
using Google.Protobuf;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Orleans.Metadata;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;

namespace Orleans.Replication.Hosting;

/// <summary>The versions that this silo runs, and the time of its start.</summary>
/// <param name="application">The version of the application; null if it has none.</param>
/// <param name="library">The version of this package.</param>
/// <param name="started">When the silo was created.</param>
internal sealed class LocalBuild(string? application, string? library, DateTimeOffset started)
{
    public const int MaxVersionLength = 128;

    /// <summary>The end of a version that is too long stays, because it has the commit: a separator and up to 64 digits.</summary>
    private const int KeptEndLength = 65;

    private const string Property = "replication-build";

    /// <param name="services">The services of a silo.</param>
    /// <param name="hasReplicas">False publishes the build in the grain manifest, because such a silo cannot be asked.</param>
    public static void AddTo(IServiceCollection services, bool hasReplicas)
    {
        services.TryAddSingleton(provider => new LocalBuild(
            VersionOf(Assembly.GetEntryAssembly()), VersionOf(typeof(LocalBuild).Assembly), SiloTime.Of(provider).GetUtcNow()));

        // Orleans creates the providers of properties with the silo. So every silo has one, which fixes the time of the start.
        services.AddSingleton<IGrainPropertiesProvider>(
            provider => new Publisher(provider.GetRequiredService<LocalBuild>(), isSilent: hasReplicas));
    }

    /// <summary>Returns the build of a silo without a replica; null for any other silo.</summary>
    public static SiloBuild? FindIn(GrainManifest? manifest) =>
        SiloProperties.Find(manifest, Property) is { } text ? SiloBuild.Parser.ParseFrom(Convert.FromBase64String(text)) : null;

    public SiloBuild Describe() => new()
    {
        ApplicationVersion = Limit(application ?? ""),
        LibraryVersion = Limit(library ?? ""),
        StartedTicks = started.UtcTicks,
    };

    private static string? VersionOf(Assembly? assembly) =>
        assembly?.GetCustomAttribute<AssemblyInformationalVersionAttribute>()?.InformationalVersion;

    private static string Limit(string version) => version.Length <= MaxVersionLength
        ? version
        : $"{version[..(MaxVersionLength - KeptEndLength - 1)]}…{version[^KeptEndLength..]}";

    private sealed class Publisher(LocalBuild build, bool isSilent) : SiloProperties
    {
        protected override void Publish(Dictionary<string, string> properties)
        {
            if (!isSilent)
                properties[Property] = build.Describe().ToByteString().ToBase64();
        }
    }
}
