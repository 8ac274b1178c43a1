using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Cluster.Messages;

/// <summary>Sends the questions of this silo to the administration service of another member.</summary>
internal static class SiloRequests
{
    /// <summary>True for this silo itself, and for a silo with a connection to it.</summary>
    public static bool Reaches(this ISiloTransport transport, string silo) => silo == transport.PeerId || transport.IsConnected(silo);

    /// <returns>The answer; a failure if there was none.</returns>
    public static async Task<AdminResponse> AskSiloAsync(
        this ISiloTransport transport, string silo, AdminRequest request, RequestTimeouts<string> timeouts,
        CancellationToken cancellationToken)
    {
        try
        {
            return await timeouts.AskAsync(silo, deadline => transport.SendToSiloAsync(silo, request, null, deadline), cancellationToken)
                .ConfigureAwait(false);
        }
        catch (Exception error) when (error is IOException or InvalidDataException or ObjectDisposedException or TimeoutException)
        {
            cancellationToken.ThrowIfCancellationRequested();
            return new() { Failure = new() { Kind = FailureKind.Unavailable, Message = error.Message } };
        }
    }

    /// <summary>Has no time limit, and throws the errors of the connection.</summary>
    /// <param name="onSignOfLife">Called for each chunk that a silo sends while it works on the answer.</param>
    public static async Task<AdminResponse> SendToSiloAsync(
        this ISiloTransport transport, string silo, AdminRequest request, Action? onSignOfLife, CancellationToken cancellationToken)
    {
        var exchange = await transport.OpenAsync<AdminResponse>(silo, cancellationToken).ConfigureAwait(false);
        await using var closing = exchange.ConfigureAwait(false);
        var response = await exchange.AskAsync(null, new() { Version = Hello.CurrentVersion }, request, cancellationToken).ConfigureAwait(false);
        for (; response.HasChunk; response = await exchange.NextAsync(cancellationToken).ConfigureAwait(false))
            onSignOfLife?.Invoke();
        return response;
    }
}
