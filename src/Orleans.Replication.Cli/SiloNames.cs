using Orleans.Replication.Libp2p;

namespace Orleans.Replication.Cli;

/// <summary>Orleans' names of the members, by peer id. Every command that takes or shows a silo uses them.</summary>
internal sealed class SiloNames(IReadOnlyDictionary<string, string> names)
{
    /// <summary>Asks for the names to show. A failure must not hide the result of the command.</summary>
    public static async Task<SiloNames> AskAsync(AdminClient client, CancellationToken cancellationToken)
    {
        try
        {
            return await RequireAsync(client, cancellationToken).ConfigureAwait(false);
        }
        catch (AdminException)
        {
            return new(new Dictionary<string, string>());
        }
    }

    /// <summary>Returns the peer id for a name or a peer id.</summary>
    /// <exception cref="ArgumentException">No member has the name, or several have it.</exception>
    public static async Task<string> ResolveAsync(AdminClient client, string silo, CancellationToken cancellationToken) =>
        PeerId.TryParse(silo, null, out var id)
            ? id.ToString()
            : (await RequireAsync(client, cancellationToken).ConfigureAwait(false)).Resolve(silo);

    /// <inheritdoc cref="ResolveAsync"/>
    public string Resolve(string name) =>
        names.Where(silo => silo.Value.Equals(name, StringComparison.OrdinalIgnoreCase)).Select(silo => silo.Key).ToList() switch
        {
            [var only] => only,
            [] when names.Count == 0 => throw new ArgumentException(
                $"'{name}' is not a peer id, and the silo that answered is too old to know names. 'members' lists the peer ids."),
            [] => throw new ArgumentException(
                $"'{name}' is not a peer id or a known name of a member. The names are {Join(names.Values)}. 'members' lists both."),
            var several => throw new ArgumentException(
                $"{several.Count} members have the name '{name}': {Join(several)}. Write the peer id of the one that you mean. "
                + "'status' at a running silo shows its own."),
        };

    /// <summary>Returns the name; null if it is unknown.</summary>
    public string? Find(string peerId) => names.GetValueOrDefault(peerId);

    /// <summary>Returns the name if it identifies the silo, and otherwise the peer id.</summary>
    public string Show(string peerId) =>
        Find(peerId) is { } name && names.Values.Count(other => other.Equals(name, StringComparison.OrdinalIgnoreCase)) == 1 ? name : peerId;

    /// <summary>Adds the name to each peer id in a text, except at the end of an address.</summary>
    public string AddTo(string text) =>
        names.Aggregate(text, (named, silo) => named.Replace($" {silo.Key}", $" {silo.Key} ({silo.Value})", StringComparison.Ordinal));

    private static string Join(IEnumerable<string> texts) => string.Join(", ", texts.Distinct().Order(StringComparer.Ordinal));

    private static async Task<SiloNames> RequireAsync(AdminClient client, CancellationToken cancellationToken)
    {
        var response = await client.AskAsync(new() { Status = new() { OnlyNames = true } }, "", null, cancellationToken).ConfigureAwait(false);
        return new(response.Status.SiloNames);
    }
}
