using System.Net;
using System.Net.Sockets;
using Consensus;
using Orleans.Replication.Raft;

const int Updates = 1_000;
const int MoreUpdates = 100;

using var limit = new CancellationTokenSource(TimeSpan.FromMinutes(2));
var root = Directory.CreateTempSubdirectory("consensus-sample-");
Dictionary<Libp2pRaftPeer, OpLogConsensus<Ledger, Enter>> peers = [];

// Each process of a real group does this once.
async Task StartAsync(string folder, string listen, string[] voters)
{
    var ledger = new OpLogConsensus<Ledger, Enter>("ledger", initial: new(0, 0, 1));
    var peer = await Libp2pRaftPeer.StartAsync(folder, listen, voters, [ledger.Table]);
    ledger.Attach(peer.Group);
    peers.Add(peer, ledger);
}

try
{
    var founders = FindFreePorts(3)
        .Select(port => (Folder: Path.Combine(root.FullName, $"{port}"), Listen: $"/ip4/127.0.0.1/tcp/{port}")).ToList();
    string[] addresses = [.. founders.Select(founder => $"{founder.Listen}/p2p/{Libp2pRaftPeer.IdOf(founder.Folder)}")];
    foreach (var founder in founders)
        await StartAsync(founder.Folder, founder.Listen, addresses);
    await Task.WhenAll(peers.Keys.Select(peer => peer.Group.WaitForLeaderAsync(limit.Token)));
    var agreed = await AgreeAsync(first: 1, last: Updates);

    // The leader's connections end first, as in a crash. Two of three are a majority: they elect another one.
    var leader = peers.Keys.First(peer => peer.Group.GetStatus().Role == RaftRole.Leader);
    await leader.Host.StopAsync();
    await leader.DisposeAsync();
    peers.Remove(leader);
    Console.WriteLine($"{leader.Group.LocalId}: killed while it was the leader");
    agreed &= await AgreeAsync(first: Updates + 1, last: Updates + MoreUpdates);
    return agreed ? 0 : 1;
}
catch (Exception error) when (error is RaftException or IOException or OperationCanceledException)
{
    Console.Error.WriteLine($"The peers did not agree: {error.Message}");
    return 1;
}
finally
{
    foreach (var peer in peers.Keys)
        await peer.DisposeAsync();
    root.Delete(recursive: true);
}

// The peers enter the numbers from first to last, and compare their states.
async Task<bool> AgreeAsync(long first, long last)
{
    // All submit at the same time, whichever leads. The log puts their updates in order.
    await Task.WhenAll(peers.Values.Select(async (ledger, i) =>
    {
        for (var amount = first + i; amount <= last; amount += peers.Count)
            await ledger.CommitOpAsync(new Enter(amount), limit.Token);
    }));

    HashSet<Ledger> states = [];
    foreach (var (peer, ledger) in peers)
    {
        var head = await ledger.GetLogHeadAsync(limit.Token);
        var (updates, sum, digest) = head.State;
        Console.WriteLine($"{peer.Group.LocalId}: revision {head.Revision}, {updates} updates, sum {sum}, digest {digest:x16}");
        states.Add(head.State);
    }

    var expectedSum = last * (last + 1) / 2;
    var agreed = states.Count == 1 && states.All(state => state.Updates == last && state.Sum == expectedSum);
    Console.WriteLine(agreed
        ? $"{peers.Count} equal states after {last} updates."
        : $"The states differ, or are not those of {last} updates with the sum {expectedSum}.");
    return agreed;
}

static int[] FindFreePorts(int count)
{
    var listeners = Enumerable.Range(0, count).Select(_ => new TcpListener(IPAddress.Loopback, 0)).ToList();
    listeners.ForEach(listener => listener.Start());
    int[] ports = [.. listeners.Select(listener => ((IPEndPoint)listener.LocalEndpoint).Port)];
    listeners.ForEach(listener => listener.Dispose());
    return ports;
}
