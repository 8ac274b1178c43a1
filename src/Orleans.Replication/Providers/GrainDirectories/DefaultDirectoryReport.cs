using Microsoft.Extensions.DependencyInjection;
using Orleans.GrainDirectory;
using Orleans.Metadata;
using Orleans.Replication.Lifecycle;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>
/// Publishes in a silo's manifest whether its default grain directory is the Raft directory. It reads the registrations,
/// because a directory may need the manifest to be created.
/// </summary>
internal sealed class DefaultDirectoryReport(IEnumerable<DefaultDirectoryReport.Registration> registrations)
    : SiloProperties
{
    public const string Raft = "raft";
    public const string Other = "other";

    private const string Property = "replication-default-directory";

    /// <summary>Notes that the last registration of a default directory so far is the Raft directory.</summary>
    public static void NoteRaft(IServiceCollection services)
    {
        var own = services.Last(IsDefaultDirectory);
        services.AddSingleton(new Registration(() => services.LastOrDefault(IsDefaultDirectory) == own));
    }

    /// <summary>Returns <see cref="Raft"/> or <see cref="Other"/>; null if the silo reports nothing.</summary>
    public static string? Read(GrainManifest manifest) => Find(manifest, Property);

    protected override void Publish(Dictionary<string, string> properties)
    {
        // A later registration may replace the Raft directory, or only wrap it. Such a silo reports nothing.
        var last = registrations.LastOrDefault();
        if (last is null)
            properties[Property] = Other;
        else if (last.IsInEffect())
            properties[Property] = Raft;
    }

    private static bool IsDefaultDirectory(ServiceDescriptor service) =>
        service.ServiceType == typeof(IGrainDirectory) && service.ServiceKey is GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY;

    /// <summary>A registration of the Raft directory as the default.</summary>
    internal sealed record Registration(Func<bool> IsInEffect);
}
