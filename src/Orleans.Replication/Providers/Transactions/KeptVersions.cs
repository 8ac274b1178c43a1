using System.Collections.Immutable;
using Orleans.Replication.Serialization.Kept;

namespace Orleans.Replication.Providers.Transactions;

/// <summary>
/// The unknown members of the committed and the prepared versions of a transactional state, by their sequence numbers. Orleans
/// makes each version from a copy of the one before it. Without unknown members, this holds nothing.
/// </summary>
internal readonly struct KeptVersions(ImmutableSortedDictionary<long, KeptMembers?>? versions)
{
    /// <summary>Returns what a new version inherits.</summary>
    public KeptMembers? Before(long sequence) => versions?.LastOrDefault(version => version.Key < sequence).Value;

    public KeptVersions With(long sequence, KeptMembers? kept) => versions is null && kept is null
        ? this
        : new((versions ?? ImmutableSortedDictionary<long, KeptMembers?>.Empty).SetItem(sequence, kept));

    /// <summary>Returns the versions from one sequence number up to another one. Null is no limit.</summary>
    public KeptVersions Between(long? first, long? last) =>
        new(versions?.RemoveRange(versions.Keys.Where(sequence => sequence < first || sequence > last)));
}
