using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Transport;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Clustering.Gateways;

/// <summary>Validates the options before the client starts.</summary>
internal sealed class RaftGatewayListOptionsValidator(IOptions<RaftGatewayListOptions> options) : IConfigurationValidator
{
    private static readonly TimeSpan ShortestTimeout = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan LongestTimeout = TimeSpan.FromMinutes(1);

    /// <inheritdoc/>
    public void ValidateConfiguration()
    {
        var value = options.Value;
        if (value.Seeds is null or [])
            throw Invalid(nameof(value.Seeds), $"is empty. Add at least one silo. {SiloSeeds.Forms}");
        SiloSeeds seeds;
        try
        {
            seeds = SiloSeeds.Parse(value.Seeds);
            ClusterPeers.Parse(seeds.Addresses);
        }
        catch (FormatException error)
        {
            throw Invalid(nameof(value.Seeds), $"cannot be read: {error.Message}");
        }

        if (seeds.Names is [var name, ..] && string.IsNullOrEmpty(value.AccessToken))
        {
            throw Invalid(
                nameof(value.GatewayToken),
                $"is missing, so the client cannot check who answers at {SiloSeeds.Show(name)}. "
                + "Write the GatewayToken of the silos in Orleans:Replication:GatewayToken. "
                + "Only a client that calls AddRaftReplication needs their AccessToken, which opens all data. "
                + "Or write the seed with its peer id: /ip4/10.0.0.1/tcp/4001/p2p/12D3KooW…");
        }

        if (seeds.Names.Count > 0 && !Secrets.IsGood(value.AccessToken))
            throw Invalid(nameof(value.AccessToken), Secrets.Problem(value.AccessToken).TrimEnd('.'));
        if (value.RequestTimeout < ShortestTimeout || value.RequestTimeout > LongestTimeout)
            throw Invalid(nameof(value.RequestTimeout), $"is {value.RequestTimeout}, but must be from {ShortestTimeout} to {LongestTimeout}");
    }

    private static OrleansConfigurationException Invalid(string property, string problem) =>
        new($"Invalid configuration for UseRaftClustering of the client. {nameof(RaftGatewayListOptions)}.{property} {problem}.");
}
