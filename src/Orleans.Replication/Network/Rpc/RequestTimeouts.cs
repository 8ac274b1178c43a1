using System.Collections.Concurrent;

namespace Orleans.Replication.Network.Rpc;

/// <summary>
/// The time limits of a request that is repeated again and again, one for each silo. A limit doubles when it has passed,
/// and follows the time of the last answer. So a slow silo is heard in the end, and a silo that hangs delays little at first.
/// </summary>
internal sealed class RequestTimeouts<TSilo>(TimeSpan shortest, TimeProvider time)
    where TSilo : notnull
{
    /// <summary>The longest limit, as a multiple of the shortest one.</summary>
    public const int MaxFactor = 16;

    /// <summary>An answer may take this many times as long as the last one.</summary>
    private const int Margin = 4;

    /// <summary>Only the silos that need more than the shortest limit.</summary>
    private readonly ConcurrentDictionary<TSilo, TimeSpan> _longer = new();

    private TimeSpan Longest => MaxFactor * shortest;

    /// <summary>Sends a request. Its token is cancelled when the limit has passed.</summary>
    /// <exception cref="TimeoutException">The limit has passed. The next request to this silo gets more time.</exception>
    public async Task<T> AskAsync<T>(TSilo silo, Func<CancellationToken, Task<T>> ask, CancellationToken cancellationToken)
    {
        var (limit, began) = (_longer.GetValueOrDefault(silo, shortest), time.GetTimestamp());
        using var deadline = new CancellationTokenSource(limit, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, cancellationToken);
        try
        {
            var answer = await ask(either.Token).ConfigureAwait(false);
            Set(silo, Margin * time.GetElapsedTime(began));
            return answer;
        }
        catch (OperationCanceledException error) when (!cancellationToken.IsCancellationRequested)
        {
            Set(silo, 2 * limit);
            throw new TimeoutException($"no answer within {limit.TotalSeconds:0.#} s", error);
        }
    }

    private void Set(TSilo silo, TimeSpan limit)
    {
        if (limit > shortest)
            _longer[silo] = limit < Longest ? limit : Longest;
        else
            _longer.TryRemove(silo, out _);
    }
}
