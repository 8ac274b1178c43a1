using Consensus;
using Orleans.Replication.Raft;

const int Updates = 1_000;
const int MoreUpdates = 100;

using var limit = new CancellationTokenSource(TimeSpan.FromMinutes(2));
var folder = Directory.CreateTempSubdirectory("consensus-sample-");
Peer[] peers = [.. Transports.Create().Select(transport => new Peer(transport))];
try
{
    await Task.WhenAll(peers.Select((peer, i) => peer.ListenAsync([.. peers.Select(p => p.Id)], Path.Combine(folder.FullName, $"peer{i}"), limit.Token)));
    await Task.WhenAll(peers.Select(peer => peer.JoinAsync(peers, limit.Token)));
    var agreed = await AgreeAsync(peers, first: 1, last: Updates);

    // Two of three are a majority: they elect another leader, and continue.
    var leader = peers.First(peer => peer.IsLeader);
    await leader.KillAsync();
    Console.WriteLine($"{leader}: killed while it was the leader");
    agreed &= await AgreeAsync([.. peers.Where(peer => peer != leader)], first: Updates + 1, last: Updates + MoreUpdates);
    return agreed ? 0 : 1;
}
catch (Exception error) when (error is RaftException or IOException or OperationCanceledException)
{
    Console.Error.WriteLine($"The peers did not agree: {error.Message}");
    return 1;
}
finally
{
    foreach (var peer in peers)
        await peer.DisposeAsync();
    folder.Delete(recursive: true);
}

// The peers enter the numbers from first to last, and compare their states.
async Task<bool> AgreeAsync(Peer[] peers, long first, long last)
{
    // All submit at the same time, whichever leads: the log is what puts their updates in order.
    await Task.WhenAll(peers.Select(async (peer, i) =>
    {
        for (var amount = first + i; amount <= last; amount += peers.Length)
            await peer.Ledger.CommitOpAsync(new Enter(amount), limit.Token);
    }));

    var heads = await Task.WhenAll(peers.Select(async peer => (Peer: peer, Head: await peer.Ledger.GetLogHeadAsync(limit.Token))));
    foreach (var (peer, head) in heads)
        Console.WriteLine($"{peer}: revision {head.Revision}, {head.State.Updates} updates, sum {head.State.Sum}, digest {head.State.Digest:x16}");

    var expectedSum = last * (last + 1) / 2;
    var agreed = heads.Select(head => head.Head.State).Distinct().ToArray() is [var state] && state.Updates == last && state.Sum == expectedSum;
    Console.WriteLine(agreed ? $"{peers.Length} equal states after {last} updates." : $"The states differ, or are not those of {last} updates with the sum {expectedSum}.");
    return agreed;
}
