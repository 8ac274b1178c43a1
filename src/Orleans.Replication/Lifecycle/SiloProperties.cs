using Orleans.Metadata;
using Orleans.Runtime;

namespace Orleans.Replication.Lifecycle;

/// <summary>
/// Publishes facts about a silo in its grain manifest. Orleans gives the manifests to all silos and clients, with every
/// clustering provider. So they must contain no secret.
/// </summary>
internal abstract class SiloProperties : IGrainPropertiesProvider
{
    /// <summary>Returns a silo's property; null if it publishes none, or if its manifest has not arrived.</summary>
    public static string? Find(GrainManifest? manifest, string name) => manifest?.Grains.Values
        .Select(grain => grain.Properties.GetValueOrDefault(name))
        .FirstOrDefault(value => value is not null);

    /// <summary>A manifest has properties only for grain classes. Every silo has the management grain.</summary>
    public void Populate(Type grainClass, GrainType grainType, Dictionary<string, string> properties)
    {
        if (grainClass.IsAssignableTo(typeof(IManagementGrain)))
            Publish(properties);
    }

    protected abstract void Publish(Dictionary<string, string> properties);
}
