namespace Orleans.Replication.Simulator;

/// <summary>Changes the time zone of the process until it is disposed. That is safe, because no other test runs beside a scenario.</summary>
internal sealed class LocalZone : IDisposable
{
    private readonly string? _former = Environment.GetEnvironmentVariable("TZ");

    public LocalZone(string name) => Set(name);

    public void Dispose() => Set(_former);

    private static void Set(string? name)
    {
        Environment.SetEnvironmentVariable("TZ", name);
        TimeZoneInfo.ClearCachedData();
    }
}
