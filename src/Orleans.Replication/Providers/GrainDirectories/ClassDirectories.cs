using Orleans.GrainDirectory;
using Orleans.Metadata;
using Orleans.Replication.Placement;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>Reads the <see cref="GrainDirectoryAttribute"/> of the grain classes from the manifests of silos.</summary>
internal static class ClassDirectories
{
    /// <summary>True if no class of the silo names a directory.</summary>
    public static bool AreAllDefault(GrainManifest manifest) =>
        manifest.Grains.Values.Select(NameOf).All(name => name is null or GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY);

    /// <summary>Describes a class that both silos have, but in different directories. Returns null if there is none.</summary>
    /// <param name="own">The manifest of this silo.</param>
    /// <param name="other">The manifest of the other silo.</param>
    /// <param name="isRaft">
    /// True for the name of a Raft directory. Only such a difference is certain, because two other names may be one store.
    /// </param>
    public static string? FindChange(GrainManifest own, GrainManifest other, Func<string, bool> isRaft)
    {
        var changes =
            from grain in own.Grains
            where other.Grains.ContainsKey(grain.Key)
            let here = NameOf(grain.Value)
            let there = NameOf(other.Grains[grain.Key])
            where here is not null && there is not null && here != there && (isRaft(here) || isRaft(there))
            select $"The grain type '{grain.Key}' has the grain directory '{here}' on this silo, and '{there}'";
        return changes.Min(StringComparer.Ordinal);
    }

    /// <summary>The key under which Orleans looks for the directory of a class in the services.</summary>
    public static string ServiceKeyOf(GrainProperties? grain)
    {
        var name = grain?.Properties.GetValueOrDefault(WellKnownGrainTypeProperties.GrainDirectory);
        return string.IsNullOrWhiteSpace(name) ? GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY : name;
    }

    /// <returns>Null for a replicated class, which is in no directory.</returns>
    private static string? NameOf(GrainProperties grain) =>
        ServiceKeyOf(grain) is var name and not ReplicatedPlacement.DirectoryName ? name : null;
}
