using System.Net;
using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Network.Transport;

/// <summary>
/// The silo that a client has found by the names in its seeds. The client searches again when its silos fail, so it also
/// follows a cluster in which all addresses or all silos were replaced.
/// </summary>
internal sealed class NamedSilos(IReadOnlyList<EndPoint> names, RpcToken token, TimeSpan timeout, TimeProvider time)
{
    /// <summary>Minimum time between the starts of two shared searches. It protects the name server during an outage.</summary>
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(500);

    private readonly SiloSearch _search = new(names, token, timeout > HostSettings.MaxSilence ? timeout : HostSettings.MaxSilence, time)
    {
        Spreads = true,
    };

    private readonly Lock _lock = new();
    private Task<SearchResult>? _shared;
    private long _startedAt;
    private volatile FoundSilo? _found;
    private volatile bool _hasFailed;

    /// <summary>The silo that was found last; null before that.</summary>
    public FoundSilo? Found => _found;

    /// <summary>Returns null if the seeds contain no names.</summary>
    public static NamedSilos? Of(IEnumerable<string> seeds, RpcToken token, TimeSpan timeout, TimeProvider time) =>
        SiloSeeds.Parse(seeds).Names is { Count: > 0 } names ? new(names, token, timeout, time) : null;

    /// <summary>True for <see cref="Found"/>, unless it has failed since the search.</summary>
    public bool IsFresh(string peer) => !_hasFailed && _found?.Peer == peer;

    /// <summary>Records that a silo did not serve a request.</summary>
    public void Fail(string peer)
    {
        if (_found?.Peer == peer)
            _hasFailed = true;
    }

    /// <summary>Searches with the transport of a client.</summary>
    public async Task<SearchResult> FindAsync(IClientTransport transport, CancellationToken cancellationToken)
    {
        try
        {
            await transport.StartClientAsync(cancellationToken).ConfigureAwait(false);
            var result = await _search.FindAsync(transport, cancellationToken).ConfigureAwait(false);
            if (result.Silo is { } silo)
                (_found, _hasFailed) = (silo, false);
            return result;
        }
        catch (Exception error) when (error is ObjectDisposedException or OperationCanceledException)
        {
            return new(null, "The client is stopping.", IsRefused: false);
        }
    }

    /// <summary>Returns the running or a recent search, or starts one. It continues when its callers stop waiting.</summary>
    public Task<SearchResult> JoinAsync(IClientTransport transport, CancellationToken stopping)
    {
        lock (_lock)
        {
            if (_shared is null || (_shared.IsCompleted && time.GetElapsedTime(_startedAt) >= Interval))
                (_shared, _startedAt) = (Task.Run(() => FindAsync(transport, stopping), CancellationToken.None), time.GetTimestamp());
            return _shared;
        }
    }
}
