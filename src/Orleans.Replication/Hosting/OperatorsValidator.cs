using Orleans.Configuration;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Model;

namespace Orleans.Replication.Hosting;

/// <summary>Checks the entries of operators. Each token and each peer id must have one name and one role.</summary>
internal static class OperatorsValidator
{
    /// <exception cref="ReplicationConfigurationException">An entry is invalid.</exception>
    public static void Validate(RaftReplicationOptions options)
    {
        var owners = OtherRights(options).Where(right => !string.IsNullOrEmpty(right.Value))
            .DistinctBy(right => right.Value).ToDictionary(right => right.Value!, right => right.Option);
        foreach (var (name, entry) in options.Operators)
        {
            var path = $"{nameof(options.Operators)}:{UserText.Printable(name)}";
            var (token, peer) = (entry?.UsableToken, entry?.PeerId is [_, ..] ? entry.PeerId : null);
            var credential = token ?? Normalize(peer);
            var problem = entry?.Role is not { } role || !Enum.IsDefined(role)
                    ? "has no Role. Write Monitor, Reader or Administrator."
                : token is not null && peer is not null ? "has a Token and a PeerId. Write one of them, or make two entries."
                : !Secrets.IsGood(token) ? $"has a Token that {Secrets.Problem(token)}"
                : peer is not null && credential is null
                    ? "has a PeerId that is not one. Write the id that 'orleans-replication keygen --data DIR' prints."
                : credential is not null && !owners.TryAdd(credential, path)
                    ? $"has the same {(token is null ? "peer id" : "token")} as {owners[credential]}. Give each operator its own."
                : null;
            if (problem is not null)
                throw new ReplicationConfigurationException($"{nameof(RaftReplicationOptions)}.{path} {problem}");
        }
    }

    private static string? Normalize(string? peer) => PeerId.TryParse(peer, null, out var id) ? id.ToString() : null;

    private static IEnumerable<(string Option, string? Value)> OtherRights(RaftReplicationOptions options) =>
    [
        (nameof(options.ClusterSecret), options.ClusterSecret),
        (nameof(options.PreviousClusterSecret), options.PreviousClusterSecret),
        (nameof(options.JoinToken), options.JoinToken),
        (nameof(options.PreviousJoinToken), options.PreviousJoinToken),
        (nameof(options.AdminToken), options.AdminToken),
        (nameof(options.PreviousAdminToken), options.PreviousAdminToken),
        (nameof(options.AccessToken), options.AccessToken),
        (nameof(options.PreviousAccessToken), options.PreviousAccessToken),
        (nameof(options.GatewayToken), options.GatewayToken),
        (nameof(options.PreviousGatewayToken), options.PreviousGatewayToken),
        .. options.Administrators.Select(id => (nameof(options.Administrators), Normalize(id))),
        .. options.Peers.Concat(options.JoinAddresses).Select(address => ("a silo", Normalize(address.Split('/')[^1]))),
    ];
}
