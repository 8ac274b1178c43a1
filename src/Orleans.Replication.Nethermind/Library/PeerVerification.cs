using Nethermind.Libp2p.Core;

namespace Orleans.Replication.Nethermind.Library;

/// <summary>
/// Finds out whether the loaded library verifies its peers, with handshakes in memory. A version number cannot show it:
/// a build from source has any number.
/// </summary>
internal static class PeerVerification
{
    /// <summary>True when both the dialler and the listener refuse a peer that lacks the private key of its id.</summary>
    /// <exception cref="ReplicationConfigurationException">The library also fails between two honest peers.</exception>
    public static async Task<bool> IsDoneAsync(CancellationToken cancellationToken)
    {
        var claimed = new Identity();
        claimed.PublicKey.Data = new Identity().PublicKey.Data;
        var (self, honest, impostor) = (new Stack(new Identity()), new Stack(new Identity()), new Stack(claimed));
        foreach (var isDialer in (bool[])[true, false])
        {
            if (await FindFailureAsync(self, honest, isDialer, cancellationToken).ConfigureAwait(false) is { } failure)
            {
                throw new ReplicationConfigurationException(
                    $"Nethermind.Libp2p {Stack.Version} cannot secure a connection in this process: {failure.Message} "
                    + "Reference the same version of all its packages, or remove UseNethermindLibp2p().",
                    failure);
            }

            if (await FindFailureAsync(self, impostor, isDialer, cancellationToken).ConfigureAwait(false) is null)
                return false;
        }

        return true;
    }

    /// <returns>Why <paramref name="self"/> has not accepted the other peer; null if it has.</returns>
    private static async Task<Exception?> FindFailureAsync(Stack self, Stack other, bool isDialer, CancellationToken cancellationToken)
    {
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var (near, far) = PipeChannel.CreatePair(ended.Token);
        Task own = self.SecureAsync(near, isDialer), others = other.SecureAsync(far, !isDialer);
        if ((await Task.WhenAny(own, others).ConfigureAwait(false)).IsCompletedSuccessfully)
            await own.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await ended.CancelAsync().ConfigureAwait(false);
        await Task.WhenAll(own, others).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancellationToken.ThrowIfCancellationRequested();
        return own.Exception?.GetBaseException();
    }
}
