using System.Collections.Concurrent;
using System.Net;
using Orleans.Replication.Libp2p.Swarm;

namespace Orleans.Replication.Cluster.Discovery;

/// <summary>
/// Looks up the host names of silos, again for each round of the discovery. A slow look-up continues after its round, and later
/// rounds use its answer until they have a newer one. Otherwise all names would have to be answered in time in the same round.
/// </summary>
internal sealed class SiloLookups
{
    /// <summary>The time to wait for a newer answer, if the last look-up of the name has succeeded.</summary>
    private static readonly TimeSpan RefreshTimeout = TimeSpan.FromSeconds(1);

    private readonly ConcurrentDictionary<string, IPAddress[]> _answers = new();
    private readonly SharedLookups<string, IPAddress[]> _lookups;
    private readonly TimeProvider _time;

    public SiloLookups(Func<string, Task<IPAddress[]>> lookUp, TimeProvider time)
    {
        _time = time;
        _lookups = new(async host =>
        {
            try
            {
                return _answers[host] = await lookUp(host).ConfigureAwait(false);
            }
            catch
            {
                _answers.TryRemove(host, out _);
                throw;
            }
        });
    }

    /// <summary>Returns the newest addresses of a host.</summary>
    /// <param name="host">The name.</param>
    /// <param name="timeout">The time to wait if there is no earlier answer.</param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    /// <exception cref="TimeoutException">There is no answer yet. The look-up continues.</exception>
    /// <exception cref="System.Net.Sockets.SocketException">The look-up has failed.</exception>
    public async Task<IPAddress[]> GetAsync(string host, TimeSpan timeout, CancellationToken cancellationToken)
    {
        var limit = _answers.ContainsKey(host) ? RefreshTimeout : timeout;
        try
        {
            return await _lookups.JoinAsync(host).WaitAsync(limit, _time, cancellationToken).ConfigureAwait(false);
        }
        catch (TimeoutException)
        {
            return _answers.GetValueOrDefault(host) ?? throw new TimeoutException("the name server has not answered yet");
        }
    }
}
