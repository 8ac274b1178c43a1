namespace Orleans.Replication.Cli;

/// <summary>The silo that decodes the values of a backup. The connection is made at its first use.</summary>
/// <param name="connect">Connects, with a time limit.</param>
internal sealed class DecodingSilo(Func<TimeSpan, Task<AdminClient>> connect) : IAsyncDisposable
{
    /// <summary>A backup is often read because the cluster is down.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(3);

    private Task<AdminClient>? _connecting;

    public Task<AdminClient> ConnectAsync() => _connecting ??= connect(Patience);

    public async ValueTask DisposeAsync()
    {
        if (_connecting is not { IsCompletedSuccessfully: true })
            return;
        var client = await _connecting.ConfigureAwait(false);
        await client.DisposeAsync().ConfigureAwait(false);
    }
}
