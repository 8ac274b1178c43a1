using Orleans.Replication.Libp2p;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Raft.Tests.Consensus;
using Orleans.Replication.Testing.Silos;

namespace Orleans.Replication.Raft.Tests.Peers;

/// <summary>The life of a group that uses only <see cref="Libp2pRaftPeer"/>. Peers 0 to 2 are its founders.</summary>
public sealed class Libp2pRaftPeerTests : IAsyncDisposable
{
    private readonly DirectoryInfo _root = Directory.CreateTempSubdirectory("raft-peers-");
    private readonly Dictionary<int, Libp2pRaftPeer> _peers = [];
    private readonly Dictionary<int, OpLogConsensus<Counter, CounterOperation>> _counters = [];
    private readonly string[] _listen = [.. Enumerable.Range(0, 5).Select(_ => NewAddress())];
    private string[] _voters;
    private long _acknowledged;

    public Libp2pRaftPeerTests() => _voters = [AddressOf(0), AddressOf(1), AddressOf(2)];

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Added_peers_meet_and_outlive_the_founders()
    {
        await StartAsync(0, 1, 2, 3, 4);
        await AgreeAsync(0, 1, 2);
        await AssertShutOutAsync(3, members: [0, 1, 2]);
        Assert.Contains("AddVoterAsync", await Eventually.GetAsync("the advice", () => _peers[3].Group.GetStatus().WaitsFor));

        // The added peers list only the founders, and one founder misses both additions.
        await StopAsync(2);
        await AddAsync(3, on: 0);
        await AddAsync(4, on: 1);
        await LeadAsync(3);
        await AgreeAsync(3, 4, 0);
        await StartAsync(2);
        await AgreeAsync(2, 4);

        await RemoveAsync(0, members: [3, 2, 4]);
        await RemoveAsync(1, members: [3, 2, 4]);
        await StopAsync(0, 1, 2, 3, 4);
        await StartAsync(3, 4);
        await AgreeAsync(3, 4);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task One_peer_and_then_all_get_new_addresses()
    {
        await StartAsync(0, 1, 2);
        await AgreeAsync(0, 1, 2);
        await StopAsync(2);
        _listen[2] = NewAddress();
        await StartAsync(2);
        await AgreeAsync(2, 0);
        var moved = Libp2pRaftPeer.Member(AddressOf(2));
        await RepeatAsync(stop => _peers[0].Group.ReplaceAddressAsync(moved, stop));
        await Eventually.TrueAsync("the new address", () => _peers[1].Group.Peers.Contains(moved));

        await StopAsync(0, 1, 2);
        for (var i = 0; i < 3; i++)
            _listen[i] = NewAddress();
        _voters = [AddressOf(0), AddressOf(1), AddressOf(2)];
        await StartAsync(0, 1, 2);
        await AgreeAsync(0, 1, 2);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Two_peers_behind_a_relay_join_and_one_leads()
    {
        await using var relay = new Libp2pHost(new()
        {
            KeyFile = Path.Combine(_root.FullName, "relay.key"),
            RelayServer = new() { AllowPeer = _ => true },
            ListenAddresses = { Multiaddr.Parse("/ip4/127.0.0.1/tcp/0") },
        });
        await relay.StartAsync(Cancelled);
        _listen[3] = $"{relay.ListenAddresses[0]}/p2p/{relay.PeerId}/p2p-circuit";
        _listen[4] = _listen[3];
        await StartAsync(0, 1, 2, 3, 4);
        await AddAsync(3, on: 0);
        await AddAsync(4, on: 0);
        await LeadAsync(3);
        await AgreeAsync(4, 3, 0);
        Assert.Contains(_peers[3].Host.Connections, one => one.IsRelayed && one.RemotePeer == _peers[4].Host.PeerId);
    }

    [Theory]
    [InlineData("localhost:4001", "localhost:4001")]
    [InlineData("/ip4/127.0.0.1/tcp/4001", "IdOf")]
    [InlineData("/p2p/ID", "TCP port")]
    [InlineData("/ip4/127.0.0.1/p2p/ID", "TCP port")]
    public async Task A_malformed_address_is_named(string address, string expected)
    {
        _voters[1] = address.Replace("ID", $"{Libp2pRaftPeer.IdOf(FolderOf(1))}", StringComparison.Ordinal);
        Assert.Contains(expected, (await Assert.ThrowsAsync<FormatException>(() => StartAsync(0))).Message);
    }

    [Fact]
    public async Task A_failed_start_releases_its_port_and_its_folder()
    {
        _voters = [AddressOf(0)];
        await StartAsync(0);

        var port = await Assert.ThrowsAsync<Libp2pException>(() => TryAsync(1, _listen[0]));
        Assert.Contains(_listen[0].Split('/')[^1], port.Message);
        var folder = await Assert.ThrowsAsync<RaftStorageException>(() => TryAsync(0, _listen[1]));
        Assert.Contains(FolderOf(0), folder.Message);
        await Assert.ThrowsAsync<ArgumentException>(() => TryAsync(1, AddressOf(2)));
        await Assert.ThrowsAnyAsync<ArgumentException>(() => TryAsync(1, _listen[1], options => options.MaxQueuedProposals = 0));

        await StartAsync(1);
        await AgreeAsync(0);

        Task TryAsync(int peer, string listen, Action<RaftOptions>? configure = null) => Libp2pRaftPeer.StartAsync(
            FolderOf(peer), listen, _voters, [new StateConsensus<Counter>("counter").Table], null, configure, Cancelled);
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync([.. _peers.Keys]);
        _root.Delete(recursive: true);
    }

    private static string NewAddress() => $"/ip4/127.0.0.1/tcp/{FreePorts.Take(1)[0]}";

    /// <summary>Repeats a call that an election or a pending change can refuse.</summary>
    private static async Task RepeatAsync(Func<CancellationToken, Task> call)
    {
        using var limit = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        while (true)
        {
            try
            {
                await call(limit.Token);
                return;
            }
            catch (RaftException) when (!limit.IsCancellationRequested)
            {
                await Task.Delay(TimeSpan.FromMilliseconds(100), Cancelled);
            }
        }
    }

    private string FolderOf(int peer) => Path.Combine(_root.FullName, $"peer{peer}");

    private string AddressOf(int peer) => $"{_listen[peer]}/p2p/{Libp2pRaftPeer.IdOf(FolderOf(peer))}";

    private async Task StartAsync(params int[] peers)
    {
        foreach (var i in peers)
        {
            _counters[i] = new("counter", new(0));
            _peers[i] = await Libp2pRaftPeer.StartAsync(
                FolderOf(i), _listen[i], _voters, [_counters[i].Table], cancellationToken: Cancelled);
            _counters[i].Attach(_peers[i].Group);
        }
    }

    private Task StopAsync(params int[] peers) => Task.WhenAll(peers.Select(i => _peers[i].DisposeAsync().AsTask()));

    private Task AddAsync(int peer, int on) =>
        RepeatAsync(stop => _peers[on].Group.AddVoterAsync(Libp2pRaftPeer.Member(AddressOf(peer)), stop));

    private Task LeadAsync(int peer) =>
        RepeatAsync(stop => _peers[peer].Group.TransferLeadershipAsync(_peers[peer].Group.LocalId, stop));

    /// <summary>The first peer commits on top of all earlier commits, and all read it.</summary>
    private Task AgreeAsync(params int[] peers) => RepeatAsync(async stop =>
    {
        var made = await _counters[peers[0]].CommitOpAsync(new Add(1), stop);
        Assert.True(made.State.Value > _acknowledged, "A commit was lost.");
        _acknowledged = made.State.Value;
        foreach (var i in peers)
            Assert.Equal(made.State, (await _counters[i].GetLogHeadAsync(stop)).State);
    });

    private async Task RemoveAsync(int peer, int[] members)
    {
        var subscriber = _counters[peer].Subscribe(null, Cancelled).CountAsync(Cancelled).AsTask();
        await RepeatAsync(stop => _peers[members[0]].Group.RemoveAsync(_peers[peer].Group.LocalId, stop));
        await AssertShutOutAsync(peer, members);
        Assert.Equal(RaftRole.Removed, _peers[peer].Group.GetStatus().Role);
        await Eventually.TrueAsync("the end of the subscription", () => subscriber.IsCompleted);
        Assert.Contains("was removed", (await Assert.ThrowsAsync<GroupUnavailableException>(() => subscriber)).Message);
    }

    private async Task AssertShutOutAsync(int peer, int[] members)
    {
        var host = _peers[peer].Host;
        foreach (var member in members.Select(i => _peers[i].Host))
        {
            await Eventually.TrueAsync($"the end of peer {peer}'s connection", () => !member.IsConnected(host.PeerId));
            await Assert.ThrowsAnyAsync<IOException>(async () => await host.PingAsync(member.PeerId, Cancelled));
        }
    }
}
