using Orleans.Runtime;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>The stored lease of one silo. The silo numbers its leases from 0. All leases before this one have ended.</summary>
/// <param name="Silo">The holder.</param>
/// <param name="Number">The number of the lease.</param>
/// <param name="HasEnded">True if the holder's activations under this lease do nothing any more. Never reset.</param>
/// <param name="IsBarred">True if the silo is dead or has stopped. It gets no renewal and no new lease. Never reset.</param>
/// <param name="Length">The holder may rely on the lease for at most this time after the record was written.</param>
/// <param name="RenewedAt">The index of the command that last granted or renewed the lease.</param>
/// <param name="ChangedAt">The index of the command that last changed the number, or ended or barred the lease.</param>
internal sealed record LeaseRecord(
    SiloAddress Silo, long Number, bool HasEnded, bool IsBarred, TimeSpan Length, long RenewedAt, long ChangedAt);

/// <summary>What a silo asks for.</summary>
internal enum LeaseWish : byte
{
    /// <summary>Only the leases of the others.</summary>
    Nothing,

    /// <summary>A lease that it has not received before.</summary>
    Acquire,

    /// <summary>More time for a lease that it has received.</summary>
    Renew,

    /// <summary>The end of its lease, because it stops. The next process in its data folder can ask that for it (SAFETY 37).</summary>
    Release,
}

/// <summary>A silo's regular request to the leader.</summary>
/// <param name="Silo">The sender.</param>
/// <param name="Wish">What it asks for.</param>
/// <param name="Number">The number of its lease.</param>
/// <param name="Length">The length of the lease. The next request follows after a quarter of it.</param>
/// <param name="Seen">The newest <see cref="LeaseRecord.ChangedAt"/> that the sender knows.</param>
/// <param name="Dead">Silos that Orleans has declared dead.</param>
internal sealed record LeaseRequest(
    SiloAddress Silo, LeaseWish Wish, long Number, TimeSpan Length, long Seen, IReadOnlyList<SiloAddress> Dead);

/// <summary>The leader's answer.</summary>
/// <param name="IsGranted">True if the sender holds the lease that it has asked for.</param>
/// <param name="NextEnd">The time until the first lease of another silo ends, unless that silo renews it.</param>
/// <param name="Records">All records; none if the sender has seen the last change.</param>
internal sealed record LeaseAnswer(bool IsGranted, TimeSpan NextEnd, IReadOnlyList<LeaseRecord> Records);

/// <summary>The leader's rules for the leases of silos, without I/O (SAFETY 16). <see cref="LeaseHolder"/> is the other side.</summary>
/// <remarks>
/// The leader ends a lease when its own clock has advanced by the lease's length since it first saw the last renewal. The
/// holder sent that renewal earlier, and relies on less than the length. So the holder has stopped by then. The times are
/// only in memory: a new leader has a new keeper, and so restarts all leases. The keeper has no timer. The requests of the
/// other silos drive it.
/// </remarks>
internal sealed class LeaseKeeper
{
    /// <summary>The number of ended leases that are kept, so that their holders and the other silos learn of the end.</summary>
    public const int MaxEnded = 64;

    private readonly Dictionary<SiloAddress, (long RenewedAt, TimeSpan End)> _ends = [];
    private TimeSpan _lastRequest;

    /// <summary>Runs a request.</summary>
    /// <param name="records">All records. They are changed.</param>
    /// <param name="request">The request.</param>
    /// <param name="index">The index of the command. It is higher than all indexes in the records.</param>
    /// <param name="now">The leader's monotonic clock.</param>
    public LeaseAnswer Run(Dictionary<SiloAddress, LeaseRecord> records, LeaseRequest request, long index, TimeSpan now)
    {
        // If no silo got through, the group has stalled. That is not the fault of a holder.
        if (now - _lastRequest > request.Length / 2)
            _ends.Clear();
        _lastRequest = now;

        var isGranted = request.Wish is LeaseWish.Acquire or LeaseWish.Renew && TryGrant(records, request, index, now);
        if (request.Wish == LeaseWish.Release)
            records[request.Silo] = Ended(request.Silo, request.Number, index) with { IsBarred = true };
        foreach (var silo in request.Dead)
        {
            var record = records.GetValueOrDefault(silo) ?? Ended(silo, 0, index);
            records[silo] = record.IsBarred ? record : record with { IsBarred = true, ChangedAt = index };
        }

        var nextEnd = EndOverdue(records, request.Silo, index, now);
        var isNews = records.Values.Any(record => record.ChangedAt > request.Seen);
        var answer = new LeaseAnswer(isGranted, nextEnd, isNews ? [.. records.Values] : []);
        DropOldest(records);
        return answer;
    }

    private static LeaseRecord Ended(SiloAddress silo, long number, long index) =>
        new(silo, number, HasEnded: true, IsBarred: false, TimeSpan.Zero, RenewedAt: index, ChangedAt: index);

    private bool TryGrant(Dictionary<SiloAddress, LeaseRecord> records, LeaseRequest request, long index, TimeSpan now)
    {
        var (silo, record) = (request.Silo, records.GetValueOrDefault(request.Silo));
        var isCurrent = record is { HasEnded: false } && record.Number == request.Number;
        var isNew = request.Wish == LeaseWish.Acquire && (record is null || record.Number < request.Number);
        if (record is { IsBarred: true } || !(isCurrent || isNew))
            return false;

        // A late request must not shorten what a later one has got.
        var left = isCurrent ? EndOf(record!, now) - now : TimeSpan.Zero;
        var length = left > request.Length ? left : request.Length;
        records[silo] = new(silo, request.Number, HasEnded: false, IsBarred: false, length, index, isCurrent ? record!.ChangedAt : index);
        _ends[silo] = (index, now + length);
        return true;
    }

    /// <returns>The time until the next lease of another silo ends.</returns>
    private TimeSpan EndOverdue(Dictionary<SiloAddress, LeaseRecord> records, SiloAddress sender, long index, TimeSpan now)
    {
        var next = TimeSpan.MaxValue;
        foreach (var record in records.Values.Where(record => !record.HasEnded).ToList())
        {
            var left = EndOf(record, now) - now;
            if (left <= TimeSpan.Zero)
                records[record.Silo] = record with { HasEnded = true, ChangedAt = index };
            else if (left < next && !record.Silo.Equals(sender))
                next = left;
        }

        return next;
    }

    private TimeSpan EndOf(LeaseRecord record, TimeSpan now)
    {
        if (!_ends.TryGetValue(record.Silo, out var known) || known.RenewedAt != record.RenewedAt)
            _ends[record.Silo] = known = (record.RenewedAt, now + record.Length);
        return known.End;
    }

    private void DropOldest(Dictionary<SiloAddress, LeaseRecord> records)
    {
        var ended = records.Values.Where(record => record.HasEnded).OrderByDescending(record => record.ChangedAt);
        foreach (var record in ended.Skip(MaxEnded))
        {
            records.Remove(record.Silo);
            _ends.Remove(record.Silo);
        }
    }
}
