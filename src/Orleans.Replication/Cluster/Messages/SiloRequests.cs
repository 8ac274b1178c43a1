using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Cluster.Messages;

/// <summary>Sends the questions of this silo to the administration service of another member.</summary>
internal static class SiloRequests
{
    /// <returns>The answer; a failure if there was none.</returns>
    public static async Task<AdminResponse> AskSiloAsync(
        this ISiloTransport transport, string silo, AdminRequest request, RequestTimeouts<string> timeouts,
        CancellationToken cancellationToken)
    {
        try
        {
            return await timeouts.AskAsync(silo, SendAsync, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (error is IOException or InvalidDataException or ObjectDisposedException or TimeoutException)
        {
            cancellationToken.ThrowIfCancellationRequested();
            return new() { Failure = new() { Kind = FailureKind.Unavailable, Message = error.Message } };
        }

        async Task<AdminResponse> SendAsync(CancellationToken deadline)
        {
            var exchange = await transport.OpenAsync<AdminResponse>(silo, deadline).ConfigureAwait(false);
            await using (exchange.ConfigureAwait(false))
                return await exchange.AskAsync(null, new() { Version = Hello.CurrentVersion }, request, deadline).ConfigureAwait(false);
        }
    }
}
