using Microsoft.Extensions.DependencyInjection;
using Orleans.Metadata;
using Orleans.Replication.Lifecycle;
using Orleans.Runtime;

namespace Orleans.Replication.Cluster.Migrations;

/// <summary>The active silos, as far as a move is concerned. Each silo publishes its moves in its grain manifest.</summary>
/// <param name="All">All active silos.</param>
/// <param name="Lacking">Those without the move's setting, and those whose manifest has not arrived yet.</param>
/// <param name="Runner">The silo that runs the passes: the first with the setting and a replica. Null if there is none.</param>
internal sealed record MigrationSilos(IReadOnlyList<string> All, IReadOnlyList<string> Lacking, SiloAddress? Runner)
{
    private const string Prefix = "replication-store:";
    private const string WithReplica = "replica";

    /// <summary>The active silos whose manifest has arrived. Only their grain classes count in a pass.</summary>
    public IReadOnlyList<string> Known { get; private init; } = [];

    /// <summary>Says what a move waits for; null if every silo has the setting.</summary>
    public string? Obstacle => Lacking.Count == 0
        ? null
        : $"These silos lack the setting of the move, and may write to the other store: {string.Join(", ", Lacking.Take(10))}. "
            + "Stop them, or give them the setting.";

    /// <summary>Publishes that this silo has the setting of a move.</summary>
    public static void Publish(IServiceCollection services, string name) =>
        services.AddSingleton<IGrainPropertiesProvider>(provider => new Announcement(
            Prefix + name, provider.GetRequiredService<IServiceProviderIsService>().IsService(typeof(IReplicationHost)) ? WithReplica : "remote"));

    public static MigrationSilos Read(IServiceProvider services, string name)
    {
        var (oracle, manifests) = (services.GetRequiredService<ISiloStatusOracle>(), services.GetRequiredService<IClusterManifestProvider>());
        var silos = oracle.GetApproximateSiloStatuses(onlyActive: true).Keys.Order().Select(silo => (Address: silo, Value: ValueOf(silo))).ToList();
        return new(
            [.. silos.Select(silo => silo.Address.ToParsableString())],
            [.. silos.Where(silo => silo.Value is null).Select(silo => silo.Address.ToParsableString())],
            silos.Find(silo => silo.Value == WithReplica).Address)
        {
            Known = [.. silos.Where(silo => ManifestOf(silo.Address) is not null)
                .Select(silo => silo.Address.ToParsableString())],
        };

        GrainManifest? ManifestOf(SiloAddress silo) =>
            silo.Equals(oracle.SiloAddress) ? manifests.LocalGrainManifest : manifests.Current.Silos.GetValueOrDefault(silo);

        string? ValueOf(SiloAddress silo) => SiloProperties.Find(ManifestOf(silo), Prefix + name);
    }
}
