using Orleans.Runtime;

namespace Orleans.Replication.Lifecycle;

/// <summary>Announces in a silo's manifest that it answers a kind of call. Silos without the feature do not.</summary>
internal sealed class Announcement(string property, string value = "true") : SiloProperties
{
    /// <summary>False if the silo is known to lack the announcement. Its manifest is missing if it was never reached.</summary>
    public bool MayBeMadeBy(SiloAddress silo, IClusterManifestProvider manifests) =>
        !manifests.Current.Silos.TryGetValue(silo, out var manifest) || Find(manifest, property) is not null;

    protected override void Publish(Dictionary<string, string> properties) => properties[property] = value;
}
