using Orleans.Runtime;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>
/// A silo's rules for its lease, and what it knows about the leases of the others, without I/O (SAFETY 16). It has one
/// request under way at a time. All times are those of the silo's monotonic clock.
/// </summary>
/// <remarks>
/// A lease is <em>valid</em> until <see cref="ValidUntil"/>. After that it has <em>lapsed</em>: the silo does not know whether
/// it still holds it. The next answer either makes it valid again, or shows that it is <em>lost</em>. Then the silo asks for
/// a lease with the next <see cref="Number"/>, which does not cover the earlier activations.
/// </remarks>
/// <param name="self">This silo.</param>
/// <param name="length">The length of the lease; zero if this silo holds none.</param>
internal sealed class LeaseHolder(SiloAddress self, TimeSpan length)
{
    /// <summary>The assumption: the leader's clock runs at most this much faster than the holder's.</summary>
    public const double MaxClockDrift = 0.2;

    public static readonly TimeSpan MinLength = TimeSpan.FromSeconds(1);
    public static readonly TimeSpan MaxLength = TimeSpan.FromMinutes(10);

    /// <summary>In a slow group, a lease lasts for this number of requests, so that it is renewed in time.</summary>
    private const int RequestsPerLength = 6;

    private static readonly TimeSpan LengthOfObserver = TimeSpan.FromSeconds(10);

    private readonly TimeSpan _length = length > TimeSpan.Zero ? length : LengthOfObserver;
    private volatile Dictionary<SiloAddress, LeaseRecord> _records = [];
    private LeaseWish _wish = length > TimeSpan.Zero ? LeaseWish.Acquire : LeaseWish.Nothing;
    private bool _hasAsked;
    private long _seen;
    private TimeSpan _lastDuration;
    private TimeSpan _usualDuration;

    /// <summary>The number of the lease that this silo holds or asks for.</summary>
    public long Number { get; private set; }

    /// <summary>The activations under <see cref="Number"/> may work before this time.</summary>
    public TimeSpan ValidUntil { get; private set; } = length > TimeSpan.Zero ? TimeSpan.MinValue : TimeSpan.MaxValue;

    /// <summary>True if this silo gets no further lease, because it was declared dead.</summary>
    public bool IsBarred => _records.GetValueOrDefault(self) is { IsBarred: true };

    /// <summary>The records of the last answer. Can be read on any thread.</summary>
    public IReadOnlyDictionary<SiloAddress, LeaseRecord> Records => _records;

    /// <summary>
    /// True if the activations of a silo under a lease do nothing any more. A silo without a record, such as one of an
    /// earlier release, counts as a holder. Can be called on any thread.
    /// </summary>
    public bool HasEnded(SiloAddress silo, long number) =>
        _records.TryGetValue(silo, out var record) && (number < record.Number || (number == record.Number && record.HasEnded));

    /// <summary>Returns the next request. Call it before the request is sent.</summary>
    /// <param name="now">The time.</param>
    /// <param name="dead">The dead silos whose grains this silo waits for.</param>
    public LeaseRequest Ask(TimeSpan now, IEnumerable<SiloAddress> dead)
    {
        _hasAsked = true;
        var wanted = TimeSpan.FromTicks(Math.Clamp(RequestsPerLength * _usualDuration.Ticks, _length.Ticks, MaxLength.Ticks));
        var toBar = dead.Distinct().Where(silo => _records.GetValueOrDefault(silo) is not { IsBarred: true });
        return new(self, _wish, Number, wanted, _seen, [.. toBar]);
    }

    /// <summary>Takes an answer. If <see cref="Number"/> has changed afterwards, the lease is lost.</summary>
    /// <param name="request">The request.</param>
    /// <param name="answer">Its answer.</param>
    /// <param name="askedAt">The time that was passed to <see cref="Ask"/>.</param>
    /// <param name="now">The time.</param>
    /// <returns>The time until the next request; zero or less for at once.</returns>
    public TimeSpan OnAnswer(LeaseRequest request, LeaseAnswer answer, TimeSpan askedAt, TimeSpan now)
    {
        // One slow request is a pause or an election. Two in a row are a slow group.
        var duration = now - askedAt;
        (_usualDuration, _lastDuration) = (Min(duration, _lastDuration), duration);
        if (answer.Records.Count > 0)
            (_records, _seen) = (answer.Records.ToDictionary(record => record.Silo), answer.Records.Max(record => record.ChangedAt));

        if (answer.IsGranted)
        {
            (_wish, ValidUntil) = (LeaseWish.Renew, askedAt + Reliable(request.Length));
        }
        else if (request.Wish != LeaseWish.Nothing)
        {
            _wish = IsBarred ? LeaseWish.Nothing : LeaseWish.Acquire;
            (Number, ValidUntil) = (Number + 1, TimeSpan.MinValue);
            return TimeSpan.Zero;
        }

        return Min((request.Length / 4) - duration, answer.NextEnd);
    }

    /// <summary>Stops all activations for good.</summary>
    /// <returns>The request that lets other silos activate the grains at once; null if this silo has no lease.</returns>
    public LeaseRequest? Release()
    {
        if (_wish == LeaseWish.Nothing || !_hasAsked)
            return null;
        (_wish, ValidUntil) = (LeaseWish.Nothing, TimeSpan.MinValue);
        return new(self, LeaseWish.Release, Number, _length, Seen: long.MaxValue, Dead: []);
    }

    private static TimeSpan Reliable(TimeSpan length) => length / (1 + MaxClockDrift);

    private static TimeSpan Min(TimeSpan one, TimeSpan other) => one < other ? one : other;
}
