namespace Orleans.Replication.ProviderSupport;

/// <summary>Knows the peer ids of Orleans' silos. Registered only when the silos' membership table is in a group.</summary>
internal interface ISiloPeers
{
    /// <summary>Groups silos by their peer ids, from local data. The key is null for a silo whose peer id is unknown.</summary>
    /// <returns>Null while this silo cannot read the peer ids.</returns>
    ILookup<string?, SiloAddress>? Identify(IEnumerable<SiloAddress> silos);
}
