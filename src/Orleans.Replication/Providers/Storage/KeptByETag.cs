using System.Runtime.CompilerServices;
using Orleans.Replication.Serialization.Kept;

namespace Orleans.Replication.Providers.Storage;

/// <summary>
/// Attaches the <see cref="KeptMembers"/> of a record to the very text that is its etag. So they go wherever Orleans takes the
/// etag, they stay after a failed write, and they end with a clear, a read, or the activation. Thread-safe.
/// </summary>
internal static class KeptByETag
{
    private static readonly ConditionalWeakTable<string, KeptMembers> Attached = [];

    public static KeptMembers? Find(string? etag) => etag is not null && Attached.TryGetValue(etag, out var kept) ? kept : null;

    /// <summary>Returns the etag for the grain.</summary>
    public static string? Attach(string? etag, KeptMembers? kept)
    {
        if (etag is null || kept is null)
            return etag;

        // The texts of small numbers are shared.
        var own = new string(etag.AsSpan());
        Attached.Add(own, kept);
        return own;
    }
}
