using System.Reflection;
using Orleans.Replication.Serialization.Values;

namespace Orleans.Replication.Tests.Architecture;

/// <summary>The two assemblies of the package Orleans.Replication.</summary>
internal static class SiloPackage
{
    public static readonly Assembly Values = typeof(ProviderValues).Assembly;

    public static readonly Assembly[] Assemblies = [typeof(IReplicationHost).Assembly, Values];

    public static Type[] Types => [.. Assemblies.SelectMany(assembly => assembly.GetTypes())];
}
