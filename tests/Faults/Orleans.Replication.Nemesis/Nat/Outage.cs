using System.Diagnostics;
using Orleans.Replication.Nemesis.Processes;

namespace Orleans.Replication.Nemesis.Nat;

/// <summary>What happens to a router during an outage.</summary>
internal enum RouterChange
{
    None,
    NewAddress,
    ForgottenMappings,
}

/// <summary>A time in which one home has no internet.</summary>
/// <param name="Home">1 or 2.</param>
/// <param name="Seconds">The length of the outage.</param>
/// <param name="Change">What happens to the router at its beginning.</param>
internal sealed record Outage(int Home, int Seconds, RouterChange Change)
{
    /// <summary>An attempt that fails may also have a connection for a moment.</summary>
    private static readonly TimeSpan MinLifetime = TimeSpan.FromSeconds(2);

    /// <summary>Outages from 1 to 60 s, most of them short, at both homes and with each change.</summary>
    public static IEnumerable<Outage> Series(int count) => Enumerable.Range(0, count).Select(i =>
        new Outage(1 + (i % 2), 1 + (int)(59 * Math.Pow(i / Math.Max(1.0, count - 1), 2)), (RouterChange)(i % 3)));

    /// <summary>Waits until a direct connection of the homes carries data and lasts. Returns the time until its first data.</summary>
    public static async Task<TimeSpan> WaitUntilDirectAsync(
        NatNetwork network, CancellationToken cancellationToken, TimeSpan? lifetime = null)
    {
        var waited = Stopwatch.StartNew();
        var before = network.ReadDirectTraffic();
        Dictionary<string, TimeSpan> firstData = [];
        TimeSpan? found = null;
        await Eventually.HoldsAsync(
            async token =>
            {
                await Task.Delay(500, token);
                var now = network.ReadDirectTraffic();
                firstData = firstData.Where(known => now.ContainsKey(known.Key)).ToDictionary();
                foreach (var (ports, _) in now.Where(connection => before.GetValueOrDefault(connection.Key) != connection.Value))
                {
                    if (!firstData.TryAdd(ports, waited.Elapsed) && waited.Elapsed - firstData[ports] >= (lifetime ?? MinLifetime))
                        found = firstData[ports];
                }

                before = now;
                return found is not null;
            },
            "a direct connection of the homes",
            cancellationToken,
            Eventually.StartLimit);
        return found!.Value;
    }

    /// <summary>Returns the time from the end of the outage until the homes are connected directly.</summary>
    public async Task<TimeSpan> RunAsync(NatNetwork network, CancellationToken cancellationToken)
    {
        network.SetOnline(Home, isOnline: false);
        if (Change == RouterChange.NewAddress)
            network.ChangeAddress(Home);
        if (Change == RouterChange.ForgottenMappings)
            network.ForgetMappings(Home);
        await Task.Delay(TimeSpan.FromSeconds(Seconds), cancellationToken);
        network.SetOnline(Home, isOnline: true);
        return await WaitUntilDirectAsync(network, cancellationToken);
    }
}
