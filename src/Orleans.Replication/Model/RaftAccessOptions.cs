namespace Orleans.Configuration;

/// <summary>
/// Options of a client, or of a silo without a replica. Both use the replication groups through silos with a replica. Bound from the configuration section <c>Orleans:Replication</c>.
/// </summary>
public sealed class RaftAccessOptions
{
    /// <summary>
    /// Some silos with a replica: names such as <c>silos.example.org:4001</c>, or addresses with a peer id, such as
    /// <c>/ip4/10.0.0.1/tcp/4001/p2p/12D3Koo…</c>. A silo at a name must prove the <see cref="AccessToken"/> before it receives a
    /// request. The client gets the addresses of the other silos from the first one that answers.
    /// Name several silos, so that the client can start while some of them are down. Required.
    /// </summary>
    public IList<string> Seeds { get; set; } = [];

    /// <summary>The <see cref="RaftReplicationOptions.AccessToken"/> of the silos: 16 to 1,024 characters. Required.</summary>
    [Redact]
    public string? AccessToken { get; set; }

    /// <summary>
    /// The <see cref="AccessToken"/> before a change. While it is set, this process works with peers that have either value.
    /// Remove it when all peers have the new one. Default: none; an empty text is none too.
    /// </summary>
    [Redact]
    public string? PreviousAccessToken { get; set; }

    /// <summary>
    /// The <see cref="RaftReplicationOptions.GatewayToken"/> of the silos, which is used if there is no <see cref="AccessToken"/>.
    /// Only for a client with <c>UseLibp2pTransport</c> that just calls grains. Default: none.
    /// </summary>
    [Redact]
    public string? GatewayToken { get; set; }

    /// <summary>The <see cref="RaftReplicationOptions.ClusterId"/> of the silos: 1 to 128 characters. Default: <see cref="ClusterOptions.ClusterId"/>.</summary>
    public string? ClusterId { get; set; }

    /// <summary>
    /// Maximum time for a call, including all retries. The time in which large data is being transferred does not count.
    /// Default: 20 s, twice <see cref="Orleans.Replication.Raft.RaftOptions.ProposalTimeout"/>; 100 ms to 10 minutes. When grains make the calls,
    /// keep it below Orleans' response timeout.
    /// </summary>
    public TimeSpan RequestTimeout { get; set; } = TimeSpan.FromSeconds(20);

    /// <summary>Maximum time to connect to one silo. After this time, the next silo is tried. Default: 3 s; 100 ms to 1 minute.</summary>
    public TimeSpan ConnectTimeout { get; set; } = TimeSpan.FromSeconds(3);

    /// <summary>
    /// Maximum time without any data from a connected silo, keep-alive answers included. After this time, its waiting calls and
    /// watches continue on another silo. The connection stays open for at least 20 s, because the silo may only be paused.
    /// Default: 3 s; 100 ms to 1 minute.
    /// </summary>
    public TimeSpan SilenceTimeout { get; set; } = TimeSpan.FromSeconds(3);

    /// <summary>The service id that the silos must have; empty for any.</summary>
    internal string ServiceId { get; set; } = "";

    /// <summary>The largest message on Orleans' own connections; 0 when they do not use libp2p.</summary>
    internal int OrleansMessageBytes { get; set; }
}
