namespace Orleans.Replication.Simulator.Applications;

/// <summary>
/// Faults of the product that are not fixed yet. A run counts them, and goes on without the affected grain. Each entry
/// names its cause as narrowly as it can. Delete it to see the fault, and with its fix.
/// </summary>
internal static class KnownFailures
{
    /// <param name="events">What has happened in the run.</param>
    /// <returns>Null for a finding that is not known.</returns>
    public static string? Find(Finding finding, List<string> events) => finding switch
    {
        _ => null,
    };
}
