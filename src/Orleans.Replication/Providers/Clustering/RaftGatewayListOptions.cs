namespace Orleans.Configuration;

/// <summary>Options for clients that find the gateways of a cluster with Raft clustering.</summary>
public sealed class RaftGatewayListOptions
{
    /// <summary>
    /// The addresses of the silos to ask first, each with its peer id, such as <c>/ip4/10.0.0.1/tcp/4001/p2p/12D3Koo…</c>. Use the same addresses as in the silos' <c>Peers</c>. One running silo is
    /// enough, because each silo returns the addresses of the others. Add more silos so that a client can start while some are down. Required.
    /// </summary>
    public IList<string> Seeds { get; set; } = [];

    /// <summary>Time limit for connecting to one silo and receiving its answer. Other silos are asked in parallel much earlier. Default: 5 s; 100 ms to 1 minute.</summary>
    public TimeSpan RequestTimeout { get; set; } = TimeSpan.FromSeconds(5);
}
