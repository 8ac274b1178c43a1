using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using Orleans.Configuration;

namespace Orleans.Replication.Network.Rpc;

/// <summary>
/// A secret that callers must know. The secret is never sent. A caller sends a hash of the secret and both peer ids, which the connection has proven. Another peer cannot use this hash, even if the
/// caller was sent to a wrong address.
/// </summary>
/// <remarks>
/// While a secret is changed, it has several values. A silo accepts each of them, and a caller tries one after the other. So
/// the messages are those of the releases, and each end works with a peer that knows only one of the values.
/// </remarks>
/// <param name="option">The name of the option with the secret.</param>
/// <param name="values">The values, the current one first. Without a value, every proof is refused.</param>
internal sealed class RpcToken(string option, params IEnumerable<string?> values)
{
    private const int MaxRememberedPeers = 1024;

    /// <summary>After this time, a caller tries the current value again on a silo that has refused it.</summary>
    private const long RememberMilliseconds = 60_000;

    private readonly string[] _values = [.. values.OfType<string>().Where(value => value.Length > 0).Distinct()];
    private readonly ConcurrentDictionary<string, (string Value, long Until)> _accepted = new();

    /// <summary>The name of the option with the secret.</summary>
    public string Option => option;

    /// <summary>Whether there is a secret.</summary>
    public bool IsSet => _values.Length > 0;

    /// <summary>True if the values belong to several options. Then their order says nothing about their age.</summary>
    public bool IsUnion { get; init; }

    /// <summary>Creates the proof for one peer that this peer knows the secret.</summary>
    /// <param name="secret">The secret; null or empty for none.</param>
    /// <param name="self">This peer.</param>
    /// <param name="to">The peer that gets the proof.</param>
    /// <returns>The proof; empty without a secret.</returns>
    public static string Prove(string? secret, string self, string to) =>
        string.IsNullOrEmpty(secret) ? string.Empty : Convert.ToBase64String(HMACSHA256.HashData(Encoding.UTF8.GetBytes(secret), Encoding.UTF8.GetBytes($"orleans-replication {self} {to}")));

    /// <summary>True if the proof of a peer is correct. Compares in constant time.</summary>
    public bool IsProof(string received, string from, string self) => IndexOf(received, from, self) >= 0;

    /// <summary>True if a peer has proven a value other than the current one.</summary>
    public bool IsProofOfPrevious(string received, string from, string self) =>
        _values.Length > 1 && !IsUnion && IndexOf(received, from, self) > 0;

    /// <summary>Creates the proof for an answer, with the value that the caller has proven. It may know no other.</summary>
    public string Answer(string received, string from, string self) =>
        Prove(_values.ElementAtOrDefault(IndexOf(received, from, self)), self, from);

    /// <summary>The values in the order in which a caller tries them on a silo.</summary>
    public IReadOnlyList<string> ValuesFor(string peer) =>
        _accepted.TryGetValue(peer, out var known) && Environment.TickCount64 < known.Until
            ? [known.Value, .. _values.Where(value => value != known.Value)]
            : _values;

    /// <summary>Remembers the value that a silo has accepted after it refused another, so that not each request is sent twice.</summary>
    public void Remember(string peer, string value)
    {
        if (_accepted.Count >= MaxRememberedPeers)
            _accepted.Clear();
        _accepted[peer] = (value, Environment.TickCount64 + RememberMilliseconds);
    }

    private int IndexOf(string received, string from, string self) => Array.FindIndex(_values, value =>
        CryptographicOperations.FixedTimeEquals(Encoding.UTF8.GetBytes(received), Encoding.UTF8.GetBytes(Prove(value, from, self))));
}

/// <summary>A correct proof of a secret.</summary>
/// <param name="Answer">The proof of the same value in the other direction.</param>
/// <param name="PreviousOf">The name of the option, if the value is its previous one.</param>
internal sealed record AcceptedProof(string Answer, string? PreviousOf);

/// <summary>For a connection whose caller has only one attempt. It sends a proof of each value that it has.</summary>
internal static class RpcProofs
{
    /// <summary>More than the values of a caller. It limits the work for an unauthenticated peer.</summary>
    private const int MaxProofs = 8;

    public static IEnumerable<string> ProveAll(this IEnumerable<RpcToken> tokens, string self, string to) =>
        tokens.SelectMany(token => token.ValuesFor(to)).Select(value => RpcToken.Prove(value, self, to));

    /// <returns>The first correct proof; null if there is none.</returns>
    public static AcceptedProof? Accept(this IReadOnlyList<RpcToken> tokens, IEnumerable<string> proofs, string from, string self)
    {
        foreach (var proof in proofs.Take(MaxProofs))
        {
            if (tokens.FirstOrDefault(token => token.IsProof(proof, from, self)) is { } proven)
                return new(proven.Answer(proof, from, self), proven.IsProofOfPrevious(proof, from, self) ? proven.Option : null);
        }

        return null;
    }
}

/// <summary>Creates the token of each option, with its current and its previous value.</summary>
internal static class RpcTokens
{
    public static RpcToken ClusterSecrets(this RaftReplicationOptions options) =>
        new(nameof(options.ClusterSecret), options.ClusterSecret, options.PreviousClusterSecret);

    public static RpcToken JoinTokens(this RaftReplicationOptions options) =>
        new(nameof(options.JoinToken), options.JoinToken, options.PreviousJoinToken);

    public static RpcToken AdminTokens(this RaftReplicationOptions options) =>
        new(nameof(options.AdminToken), options.AdminToken, options.PreviousAdminToken);

    public static RpcToken OperatorTokens(this RaftReplicationOptions options) =>
        new("operator's token", options.Operators.Values.Select(entry => entry.UsableToken)) { IsUnion = true };

    public static RpcToken AccessTokens(this RaftReplicationOptions options) =>
        new(nameof(options.AccessToken), options.AccessToken, options.PreviousAccessToken);

    public static RpcToken GatewayTokens(this RaftReplicationOptions options) =>
        new(nameof(options.GatewayToken), options.GatewayToken, options.PreviousGatewayToken);

    /// <summary>The tokens that allow grain calls.</summary>
    public static RpcToken[] TokensOfClients(this RaftReplicationOptions options) => [options.GatewayTokens(), options.AccessTokens()];

    /// <summary>The tokens of the tool and of clients.</summary>
    public static RpcToken TokensOfCallers(this RaftReplicationOptions options) => new(
        $"{nameof(options.AdminToken)} or {nameof(options.AccessToken)}"
            + (options.GatewayToken is null ? "" : $" or {nameof(options.GatewayToken)}")
            + (options.Operators.Count == 0 ? "" : " or operator's token"),
        [
            options.AdminToken, options.PreviousAdminToken, options.AccessToken, options.PreviousAccessToken,
            options.GatewayToken, options.PreviousGatewayToken, .. options.Operators.Values.Select(entry => entry.UsableToken),
        ])
    { IsUnion = true };

    public static RpcToken AccessTokens(this RaftAccessOptions options) =>
        OfClient(options.AccessToken, options.PreviousAccessToken, options.GatewayToken);

    /// <summary>A client can have its gateway token in place of the access token. Errors name the one that it has set.</summary>
    public static RpcToken OfClient(string? access, string? previous, string? gateway) => new(
        gateway is not null && gateway == access ? nameof(RaftAccessOptions.GatewayToken) : nameof(RaftAccessOptions.AccessToken),
        access, previous);
}
