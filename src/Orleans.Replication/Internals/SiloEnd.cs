using System.Reflection;
using Orleans.Runtime;

namespace Orleans.Replication.Internals;

/// <summary>
/// The source of <see cref="Silo.SiloTerminated"/>. Disposing of a stopped silo waits for that task, and Orleans completes it
/// only for a silo that was active.
/// </summary>
internal static class SiloEnd
{
    private static readonly Part<FieldInfo> Source = new("Silo.siloTerminatedTask", () =>
        typeof(Silo).GetField("siloTerminatedTask", BindingFlags.Instance | BindingFlags.NonPublic) is { } field
            && field.FieldType == typeof(TaskCompletionSource<int>) ? field : null);

    public static void Check(InternalParts parts) => parts.Prefer(
        "If the start fails before the silo is active, the silo cannot record its end. The other silos must then detect it.",
            Source);

    /// <returns>Null if the part is missing.</returns>
    public static TaskCompletionSource<int>? Find(InternalParts parts, Silo silo) =>
        (TaskCompletionSource<int>?)parts.Find(Source)?.GetValue(silo);
}
