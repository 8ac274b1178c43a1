namespace Orleans.Configuration;

/// <summary>Options for clients that find the gateways of a cluster with Raft clustering.</summary>
public sealed class RaftGatewayListOptions
{
    /// <summary>
    /// The silos to ask first: names such as <c>silos.example.org:4001</c>, which need the <see cref="AccessToken"/>, or addresses
    /// with a peer id, such as <c>/ip4/10.0.0.1/tcp/4001/p2p/12D3Koo…</c>. One running silo is
    /// enough, because each silo returns the addresses of the others. Add more silos so that a client can start while some are down.
    /// Default: <see cref="RaftAccessOptions.Seeds"/>, if the client has called <c>AddRaftReplication</c>.
    /// </summary>
    public IList<string> Seeds { get; set; } = [];

    /// <summary>
    /// The <see cref="RaftReplicationOptions.AccessToken"/> of the silos. With it, the silos need no
    /// <see cref="RaftClusteringOptions.ServeGateways"/>. Default: <see cref="RaftAccessOptions.AccessToken"/>, or
    /// <c>Orleans:Replication:AccessToken</c> in the configuration.
    /// </summary>
    [Redact]
    public string? AccessToken { get; set; }

    /// <inheritdoc cref="RaftAccessOptions.PreviousAccessToken"/>
    [Redact]
    public string? PreviousAccessToken { get; set; }

    /// <summary>
    /// The <see cref="RaftReplicationOptions.GatewayToken"/> of the silos, which is used if there is no <see cref="AccessToken"/>.
    /// Default: <c>Orleans:Replication:GatewayToken</c> in the configuration.
    /// </summary>
    [Redact]
    public string? GatewayToken { get; set; }

    /// <summary>Time limit for connecting to one silo and receiving its answer. Other silos are asked in parallel much earlier. Default: 5 s; 100 ms to 1 minute.</summary>
    public TimeSpan RequestTimeout { get; set; } = TimeSpan.FromSeconds(5);

    /// <summary>True if the application has called <c>UseGatewayToken</c>. No answer of a silo then waives the authentication.</summary>
    internal bool InsistsOnAuthentication { get; set; }
}
