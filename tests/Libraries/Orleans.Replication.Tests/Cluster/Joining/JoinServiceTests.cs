using Orleans.Replication.Cluster.Joining;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Cluster.Joining;

/// <summary>The join service of a real silo, and callers that may or may not know the token.</summary>
[Trait("Takes", "medium")]
public sealed class JoinServiceTests : IAsyncLifetime
{
    private const string Token = "what those share who may join";

    private readonly TestFolder _folder = new();
    private TestSilo _silo = null!;
    private Libp2pHost _stranger = null!;

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private Hello Hello => new()
    {
        Version = Hello.CurrentVersion,
        Token = RpcToken.Prove(Token, _stranger.PeerId.ToString(), _silo.Replication.PeerId),
        Cluster = "test",
        Group = ReplicationGroups.Default,
        Speaks = Raft.Model.ClusterVersions.Newest,
    };

    private JoinRequest Good => new() { Addresses = { $"/ip4/127.0.0.1/tcp/4001/p2p/{_stranger.PeerId}" } };

    /// <inheritdoc/>
    public async ValueTask InitializeAsync()
    {
        _silo = await TestSilo.StartOneAsync(_folder.Sub("silo"), options => options.JoinToken = Token);
        _stranger = await StartStrangerAsync();
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await _stranger.DisposeAsync();
        await _silo.DisposeAsync();
        _folder.Dispose();
    }

    [Fact]
    public async Task A_silo_with_the_token_is_listed_as_waiting_and_is_not_a_member()
    {
        Assert.Null(await AskAsync(Hello, Good));
        var waiting = Assert.Single(_silo.Group.GetStatus().Waiting);
        Assert.Equal((_stranger.PeerId.ToString(), Good.Addresses[0]), (waiting.Peer.Id, waiting.Peer.EndPoint.ToString()));
        Assert.Single(_silo.Group.GetStatus().Members);
    }

    [Fact]
    public async Task A_voter_is_trusted_only_after_it_has_proven_the_token_and_does_not_ask_to_join()
    {
        var (peers, id) = (_silo.Group.Replica!.Peers, _stranger.PeerId.ToString());
        var (hello, wrong) = (Hello, Hello);
        (hello.Group, wrong.Token) = (string.Empty, "its own claim");
        Assert.NotNull(await AskAsync(wrong, new() { Introduces = true }));
        Assert.False(peers.Trusts(id));

        Assert.Null(await AskAsync(hello, new() { Introduces = true }));
        Assert.True(peers.Trusts(id));
        Assert.Empty(_silo.Group.GetStatus().Waiting);
    }

    [Fact]
    public async Task Every_other_request_is_refused_and_no_silo_is_listed_as_waiting()
    {
        using var other = PeerIdentity.Generate();
        await _silo.Group.Replica!.Upgrading.WaitAsync(TimeSpan.FromMinutes(1), TestContext.Current.CancellationToken);
        foreach (var (kind, change) in new (FailureKind, Action<Hello, JoinRequest>)[]
        {
            (FailureKind.NotAllowed, (hello, _) => hello.Token = Token),
            (FailureKind.NotAllowed, (hello, _) => (hello.Token, hello.Cluster) = (string.Empty, "other")),
            (FailureKind.WrongVersion, (hello, _) => hello.Version = 2),
            (FailureKind.WrongVersion, (hello, _) => hello.Speaks = 0),
            (FailureKind.OtherCluster, (hello, _) => hello.Cluster = "other"),
            (FailureKind.NoGroup, (hello, _) => hello.Group = "other"),
            (FailureKind.NoGroup, (hello, _) => hello.Group = string.Empty),
            (FailureKind.Invalid, (_, request) => request.Addresses.Clear()),
            (FailureKind.Invalid, (_, request) => request.Addresses[0] = $"/ip4/127.0.0.1/tcp/4001/p2p/{other.PeerId}"),
            (FailureKind.Invalid, (_, request) => request.Addresses[0] = "garbage"),
            (FailureKind.Invalid, (_, request) => request.Addresses[0] = _stranger.PeerId.ToString()),
            (FailureKind.Invalid, (_, request) => request.Addresses.Add(Enumerable.Repeat(request.Addresses[0], SiloEndPoint.MaxAddresses))),
        })
        {
            var (hello, request) = (Hello, Good);
            change(hello, request);
            Assert.Equal(kind, (await AskAsync(hello, request))?.Kind);
        }

        Assert.Empty(_silo.Group.GetStatus().Waiting);
    }

    [Theory]
    [InlineData("/orleans-replication/raft/1.0.0")]
    [InlineData("/orleans-replication/group/1.0.0")]
    public async Task A_waiting_silo_cannot_use_the_protocols_of_members(string protocol)
    {
        Assert.Null(await AskAsync(Hello, Good));
        var stream = await _stranger.NewStreamAsync(SiloId, new ProtocolId(protocol), Cancelled);
        await using (stream)
            await Assert.ThrowsAsync<UnsupportedProtocolException>(async () => await stream.Input.ReadAsync(Cancelled));
    }

    [Fact]
    public async Task Malformed_or_too_long_requests_end_only_their_stream()
    {
        foreach (var bytes in new[] { [0xFF, 0xFF, 0xFF], RpcStream.Frame(Hello, new JoinRequest { Addresses = { new string('x', 16 << 10) } }) })
        {
            await ConnectAsync();
            var stream = await _stranger.NewStreamAsync(SiloId, new ProtocolId(RpcExchange<JoinReply>.Protocol), Cancelled);
            await using (stream)
            {
                await stream.Output.WriteAsync(bytes, Cancelled);
                await stream.CloseWriteAsync(Cancelled);
                Assert.Equal(FailureKind.Malformed, (await new RpcStream(stream).ReadAsync<JoinReply>(JoinReply.MaxBytes, Cancelled))?.Failure?.Kind);
            }
        }

        Assert.Null(await AskAsync(Hello, Good));
    }

    [Fact]
    public async Task The_join_service_does_not_exist_without_a_token()
    {
        await using var closed = await TestSilo.StartOneAsync(_folder.Sub("closed"));
        await using var stranger = await StartStrangerAsync();
        var address = Multiaddr.Parse(closed.Replication.GetAddresses(closed.Replication.PeerId)[0]);
        await Assert.ThrowsAnyAsync<Libp2pException>(async () =>
        {
            await stranger.ConnectAsync(address, Cancelled);
            await stranger.NewStreamAsync(address.PeerId!.Value, new ProtocolId(RpcExchange<JoinReply>.Protocol), Cancelled);
        });
    }

    private PeerId SiloId => PeerId.Parse(_silo.Replication.PeerId, null);

    private async Task ConnectAsync() => await _stranger.ConnectAsync(Multiaddr.Parse(_silo.Replication.GetAddresses(_silo.Replication.PeerId)[0]), Cancelled);

    /// <returns>Why the request was refused; null when it was not.</returns>
    private async Task<Failure?> AskAsync(Hello hello, JoinRequest request)
    {
        await ConnectAsync();
        await using var stream = await _stranger.NewStreamAsync(SiloId, new ProtocolId(RpcExchange<JoinReply>.Protocol), Cancelled);
        await stream.Output.WriteAsync(RpcStream.Frame(hello, request), Cancelled);
        return (await new RpcStream(stream).ReadAsync<JoinReply>(JoinReply.MaxBytes, Cancelled))!.Failure;
    }

    private static async Task<Libp2pHost> StartStrangerAsync()
    {
        var host = new Libp2pHost(new Libp2pOptions { IdentifyOnConnect = false });
        await host.StartAsync(Cancelled);
        return host;
    }
}
