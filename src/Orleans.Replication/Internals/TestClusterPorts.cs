using System.Reflection;

namespace Orleans.Replication.Internals;

/// <summary>
/// The port allocator of Orleans' <c>InProcessTestClusterBuilder</c>, which has no setter. Only the package for tests
/// references these types.
/// </summary>
internal static class TestClusterPorts
{
    private static readonly Part<FieldInfo> Allocator = new("InProcessTestClusterBuilder.PortAllocator", () =>
        Type.GetType("Orleans.TestingHost.InProcessTestClusterBuilder, Orleans.TestingHost")
            ?.GetField("<PortAllocator>k__BackingField", BindingFlags.Instance | BindingFlags.NonPublic) is { } field
            && field.FieldType.FullName == "Orleans.TestingHost.ITestClusterPortAllocator" ? field : null);

    public static void Check(InternalParts parts) =>
        parts.Prefer("The folders of a test cluster are deleted only when the process ends.", Allocator);

    /// <summary>Does nothing if the part is missing.</summary>
    public static void TrySet(InternalParts parts, object builder, IDisposable allocator) =>
        parts.Find(Allocator)?.SetValue(builder, allocator);
}
