namespace Orleans.Replication.Cli;

/// <summary>The silo that decodes the values of a backup. The connection is made at its first use.</summary>
/// <param name="connect">Connects. Its argument is the time limit if <c>--timeout</c> is not given.</param>
internal sealed class DecodingSilo(Func<TimeSpan, Task<AdminClient>> connect) : IAsyncDisposable
{
    /// <summary>Shorter than the default of other commands, because a backup is often read while the cluster is down.</summary>
    public static readonly TimeSpan DefaultTimeout = TimeSpan.FromSeconds(3);

    private Task<AdminClient>? _connecting;

    public Task<AdminClient> ConnectAsync() => _connecting ??= connect(DefaultTimeout);

    public async ValueTask DisposeAsync()
    {
        if (_connecting is not { IsCompletedSuccessfully: true })
            return;
        var client = await _connecting.ConfigureAwait(false);
        await client.DisposeAsync().ConfigureAwait(false);
    }
}
