using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Tests.Samples;

namespace Orleans.Replication.Nemesis.Mixed;

/// <summary>Random faults of silos in network namespaces: crashes, pauses and partitions. Every kind comes once before one comes again.</summary>
/// <param name="network">The namespaces, in the order of the silos.</param>
/// <param name="silos">The silos.</param>
/// <param name="random">Chooses the faults.</param>
internal sealed class RandomFaults(NetworkNamespaces network, IReadOnlyList<KeyValueSilo> silos, Random random)
{
    private static readonly Fault[] All =
    [
        new("killOne", 1, (_, _, silo) => silo.Kill()),
        new("killLeader", 1, (_, _, silo) => silo.Kill(), AtLeader: true),
        new("killTwo", 2, (_, _, silo) => silo.Kill()),
        new("killAll", int.MaxValue, (_, _, silo) => silo.Kill()),
        new("stopOne", 1, (_, _, silo) => silo.Pause()),
        new("stopLeader", 1, (_, _, silo) => silo.Pause(), AtLeader: true),
        new("isolateOne", 1, (network, i, _) => network.SetLink(i, sends: false, receives: false)),
        new("isolateLeader", 1, (network, i, _) => network.SetLink(i, sends: false, receives: false), AtLeader: true),
        new("dropSent", 1, (network, i, _) => network.SetLink(i, sends: false, receives: true)),
        new("dropReceived", 1, (network, i, _) => network.SetLink(i, sends: true, receives: false)),
    ];

    private readonly SortedDictionary<string, int> _counts = [];
    private Queue<Fault> _next = new();

    /// <summary>How often each fault came.</summary>
    public IReadOnlyDictionary<string, int> Counts => _counts;

    /// <summary>Brings about a fault for some seconds, and connects all silos again. The caller starts or resumes their processes.</summary>
    /// <param name="leader">The silo that leads the group <c>default</c>.</param>
    /// <param name="log">Is given what happens.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <returns>The name of the fault.</returns>
    public async Task<string> BreakAsync(KeyValueSilo leader, Action<string> log, CancellationToken cancellationToken)
    {
        var fault = Next();
        var duration = TimeSpan.FromMilliseconds(random.Next(500, 6000));
        var order = Enumerable.Range(0, silos.Count).ToArray();
        random.Shuffle(order);
        var broken = (fault.AtLeader ? order.Where(i => silos[i] == leader) : order.Take(fault.SiloCount)).ToArray();
        log($"{fault.Name} for {duration.TotalSeconds:F1} s: {string.Join(", ", broken)}; {leader} leads");

        Parallel.ForEach(broken, i => fault.Begin(network, i, silos[i]));
        await Task.Delay(duration, cancellationToken);
        for (var i = 0; i < silos.Count; i++)
            network.SetLink(i, sends: true, receives: true);
        _counts[fault.Name] = _counts.GetValueOrDefault(fault.Name) + 1;
        return fault.Name;
    }

    private Fault Next()
    {
        if (_next.Count == 0)
        {
            var all = All.ToArray();
            random.Shuffle(all);
            _next = new(all);
        }

        return _next.Dequeue();
    }

    private sealed record Fault(string Name, int SiloCount, Action<NetworkNamespaces, int, KeyValueSilo> Begin, bool AtLeader = false);
}
