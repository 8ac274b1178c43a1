namespace Orleans.Replication.Lifecycle;

/// <summary>Measures the silence of a silo that rewrites a record while it runs a job. No clocks of two silos are compared.</summary>
internal sealed class ClaimWatch(TimeProvider time)
{
    private (long Version, long Since)? _seen;

    /// <summary>Returns how long the record has had this version, as far as this watch has seen.</summary>
    public TimeSpan SilenceAt(long version)
    {
        if (_seen?.Version != version)
            _seen = (version, time.GetTimestamp());
        return time.GetElapsedTime(_seen.Value.Since);
    }
}
