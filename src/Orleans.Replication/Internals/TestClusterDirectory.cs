using System.Reflection;

namespace Orleans.Replication.Internals;

/// <summary>
/// The internal option with which Orleans' <c>InProcessTestCluster</c> replaces the default grain directory of its silos.
/// Only the package for tests references these types.
/// </summary>
internal static class TestClusterDirectory
{
    private static readonly Part<PropertyInfo> Option = new("InProcessTestClusterOptions.UseTestClusterGrainDirectory", Find);

    /// <param name="parts">The parts.</param>
    /// <param name="options">The <c>InProcessTestClusterOptions</c>.</param>
    /// <exception cref="NotSupportedException">The part is missing.</exception>
    public static void TurnOff(InternalParts parts, object options)
    {
        parts.Require("KeepGrainDirectory()", Option);
        parts.Find(Option)!.SetValue(options, false);
    }

    private static PropertyInfo? Find()
    {
        var property = Type.GetType("Orleans.TestingHost.InProcessTestClusterOptions, Orleans.TestingHost")?.GetProperty(
            "UseTestClusterGrainDirectory", BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic);
        return property is { CanWrite: true } && property.PropertyType == typeof(bool) ? property : null;
    }
}
