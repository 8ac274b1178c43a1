namespace Orleans.Replication.Cluster.Discovery;

/// <summary>Finds the addresses of the founders in the reports of silos.</summary>
internal static class FounderAddresses
{
    /// <summary>Returns the addresses that a silo has reported itself, or else those in a list of founders; empty if there are none.</summary>
    /// <remarks>A restored silo reports a list without the addresses of the others.</remarks>
    public static IEnumerable<string> Of(string founder, IReadOnlyList<Offer> offers)
    {
        var own = offers.SelectMany(offer => offer.Addresses)
            .Where(address => address.EndsWith($"/p2p/{founder}", StringComparison.Ordinal)).Distinct().ToList();
        return own.Count > 0
            ? own
            : offers.SelectMany(offer => offer.Founders?.Members ?? [])
                .FirstOrDefault(listed => listed.PeerId == founder && listed.Addresses.Count > 0)?.Addresses.Distinct() ?? [];
    }
}
