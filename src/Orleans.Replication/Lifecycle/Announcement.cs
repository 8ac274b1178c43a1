using Orleans.Metadata;
using Orleans.Runtime;

namespace Orleans.Replication.Lifecycle;

/// <summary>Announces in a silo's manifest that it answers a kind of call. Silos of earlier releases do not.</summary>
internal sealed class Announcement(string property) : IGrainPropertiesProvider
{
    /// <summary>False if the silo is known to lack the announcement. Its manifest is missing if it was never reached.</summary>
    public bool MayBeMadeBy(SiloAddress silo, IClusterManifestProvider manifests) =>
        !manifests.Current.Silos.TryGetValue(silo, out var manifest)
        || manifest.Grains.Values.Any(grain => grain.Properties.ContainsKey(property));

    /// <summary>A manifest has properties only for grain classes. Every silo has the management grain.</summary>
    public void Populate(Type grainClass, GrainType grainType, Dictionary<string, string> properties)
    {
        if (grainClass.IsAssignableTo(typeof(IManagementGrain)))
            properties[property] = "true";
    }
}
