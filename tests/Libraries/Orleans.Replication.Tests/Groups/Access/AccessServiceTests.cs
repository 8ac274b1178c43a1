using System.Buffers;
using Google.Protobuf;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Groups.Messages;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Groups.Access;

/// <summary>The access service of a real silo, and callers that may or may not know the token.</summary>
[Trait("Takes", "medium")]
public sealed class AccessServiceTests : IAsyncLifetime
{
    private const string Token = "what clients and silos share";
    private static readonly byte[] Key = StateKey.Encode(GrainId.Create("door", "1"), "state");

    private readonly TestFolder _folder = new();
    private TestSilo _silo = null!;
    private Libp2pHost _stranger = null!;

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private Hello Hello => new()
    {
        Version = Hello.CurrentVersion,
        Speaks = Raft.Model.ClusterVersions.Newest,
        Token = RpcToken.Prove(Token, _stranger.PeerId.ToString(), _silo.Replication.PeerId),
        Cluster = "test",
        Group = ReplicationGroups.Default,
    };

    private static AccessRequest Read => new() { Read = new ReadRequest { Keys = { ByteString.CopyFrom(Key) }, Consistency = Consistency.Linearizable } };

    /// <inheritdoc/>
    public async ValueTask InitializeAsync()
    {
        _silo = await TestSilo.StartOneAsync(_folder.Sub("silo"), options => (options.AccessToken, options.MaxCommandBytes) = (Token, 64 << 10));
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
    public async Task A_caller_with_the_token_is_served_and_gets_the_addresses_of_the_members_on_request()
    {
        Assert.Empty((await AskAsync(Hello, Read)).Members);
        var request = Read;
        request.TellMembers = true;
        var response = await AskAsync(Hello, request);
        Assert.Equal([0L], response.Read.Records.Select(record => record.Version));
        Assert.Equal(_silo.Replication.GetAddresses(_silo.Replication.PeerId), response.Members);
    }

    [Fact]
    public async Task Every_invalid_hello_is_refused_with_the_reason()
    {
        foreach (var (kind, change) in new (FailureKind, Action<Hello>)[]
        {
            (FailureKind.NotAllowed, hello => hello.Token = Token),
            (FailureKind.NotAllowed, hello => (hello.Token, hello.Version, hello.Cluster, hello.Group) = (string.Empty, 2, "other", "other")),
            (FailureKind.WrongVersion, hello => hello.Version = 2),
            (FailureKind.OtherCluster, hello => hello.Cluster = "other"),
            (FailureKind.OtherCluster, hello => hello.Incarnation = "that of the cluster from which this one was restored"),
            (FailureKind.NoGroup, hello => hello.Group = "other"),
            (FailureKind.NoGroup, hello => hello.Group = string.Empty),
        })
        {
            var hello = Hello;
            change(hello);
            Assert.Equal(kind, (await AskAsync(hello, Read)).Failure?.Kind);
        }
    }

    [Fact]
    public async Task Every_invalid_request_is_refused_and_nothing_is_written()
    {
        var applied = _silo.Group.GetReader(StatesTable.TableName).TryGet(Key, out _);
        foreach (var (name, request) in WrongRequests())
        {
            // By the silo that is asked, or by the leader.
            var response = await AskAsync(Hello, request);
            Assert.True(response.Failure?.Kind is FailureKind.Invalid or FailureKind.Rejected || response.Propose?.Status == (int)Raft.CommandStatus.Rejected, $"{name}: {response}");
        }

        Assert.Equal(applied, _silo.Group.GetReader(StatesTable.TableName).TryGet(Key, out _));
        Assert.Null(_silo.Group.GetStatus().Fault);
    }

    [Fact]
    public async Task Invalid_frames_are_refused_with_an_error_code_and_end_only_their_stream()
    {
        var good = RpcStream.Frame(Hello);
        byte[][] frames =
        [
            [0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF],
            [3, 0xFF, 0xFF, 0xFF],
            [.. RpcStream.Frame(new Hello { Token = new string('x', 8 << 10) })],
            [.. good, 3, 0xFF, 0xFF, 0xFF],
            [.. good, 0xFF, 0xFF, 0xFF, 0x7F],
            [.. good, 10, 1, 2],
            good,
            [.. good, .. RpcStream.Frame(new AccessRequest { Propose = new ProposeRequest { Payload = ByteString.CopyFrom(new byte[100 << 10]) } })],
            [],
        ];
        foreach (var frame in frames)
        {
            await ConnectAsync();
            var stream = await _stranger.NewStreamAsync(SiloId, new ProtocolId(RpcExchange<AccessResponse>.Protocol), Cancelled);
            await using (stream)
            {
                await stream.Output.WriteAsync(frame, Cancelled);
                await stream.CloseWriteAsync(Cancelled);
                var response = await new RpcStream(stream).ReadAsync<AccessResponse>(AccessResponse.MaxBytes, Cancelled);
                Assert.True(response?.Failure.Kind == (frame.Length == 0 ? FailureKind.NotAllowed : FailureKind.Malformed), $"{Convert.ToHexString(frame.AsSpan(0, Math.Min(20, frame.Length)))}: {response}");
            }
        }

        Assert.NotNull((await AskAsync(Hello, Read)).Read);
    }

    [Fact]
    public async Task The_refusal_of_a_large_request_waits_for_a_caller_that_is_still_sending()
    {
        Assert.NotNull((await AskAsync(Hello, Read)).Read);
        var request = new AccessRequest { Propose = new() { Payload = ByteString.CopyFrom(new byte[200 << 10]) } };
        var protocol = new ProtocolId(RpcExchange<AccessResponse>.Protocol);
        await using var stream = await _stranger.NewStreamAsync(SiloId, protocol, Cancelled);
        foreach (var part in RpcStream.Frame(Hello, request).Chunk(150 << 10))
        {
            await stream.Output.WriteAsync(part, Cancelled);

            // Waits for the answer without taking it. The pause gives a reset time to arrive.
            var answer = await stream.Input.ReadAsync(Cancelled);
            stream.Input.AdvanceTo(answer.Buffer.Start);
            await Task.Delay(200, Cancelled);
        }

        await stream.CloseWriteAsync(Cancelled);
        var response = await new RpcStream(stream).ReadAsync<AccessResponse>(AccessResponse.MaxBytes, Cancelled);
        Assert.Equal(FailureKind.Malformed, response?.Failure.Kind);
    }

    [Fact]
    public async Task The_silo_stops_after_a_caller_has_ended_a_large_request_just_where_the_silo_stops_reading()
    {
        const int PayloadBytes = 100 << 10;
        const int DiscardedBytes = (8 << 10) + AccessProtocol.RequestOverheadBytes + (64 << 10);
        var request = new AccessRequest { Propose = new() { Payload = ByteString.CopyFrom(new byte[PayloadBytes]) } };
        var frame = RpcStream.Frame(Hello, request);
        var headBytes = frame.Length - request.CalculateSize();
        await ConnectAsync();
        var protocol = new ProtocolId(RpcExchange<AccessResponse>.Protocol);
        await using var stream = await _stranger.NewStreamAsync(SiloId, protocol, Cancelled);
        await stream.Output.WriteAsync(frame.AsMemory(0, headBytes + DiscardedBytes), Cancelled);
        var response = await new RpcStream(stream).ReadAsync<AccessResponse>(AccessResponse.MaxBytes, Cancelled);
        Assert.Equal(FailureKind.Malformed, response?.Failure.Kind);

        // The pause lets the silo read the last byte before the end arrives. The next answer shows that the end has arrived.
        await Task.Delay(200, Cancelled);
        await stream.Output.CompleteAsync();
        Assert.NotNull((await AskAsync(Hello, Read)).Read);

        await _silo.StopAsync();
    }

    [Theory]
    [InlineData("/orleans-replication/raft/1.0.0")]
    [InlineData("/orleans-replication/group/1.0.0")]
    [InlineData("/orleans-replication/admin/1.0.0")]
    [InlineData("/orleans-replication/join/1.0.0")]
    [Trait("Takes", "long")]
    public async Task A_caller_with_the_access_token_cannot_use_the_protocols_of_members(string protocol)
    {
        Assert.NotNull((await AskAsync(Hello, Read)).Read);
        var stream = await _stranger.NewStreamAsync(SiloId, new ProtocolId(protocol), Cancelled);
        await using (stream)
            await Assert.ThrowsAsync<UnsupportedProtocolException>(async () => await stream.Input.ReadAsync(Cancelled));
    }

    [Fact]
    public async Task The_access_service_does_not_exist_without_a_token()
    {
        await using var closed = await TestSilo.StartOneAsync(_folder.Sub("closed"));
        await using var stranger = await StartStrangerAsync();
        var address = Multiaddr.Parse(closed.Replication.GetAddresses(closed.Replication.PeerId)[0]);
        await Assert.ThrowsAnyAsync<Libp2pException>(async () =>
        {
            await stranger.ConnectAsync(address, Cancelled);
            await stranger.NewStreamAsync(address.PeerId!.Value, new ProtocolId(RpcExchange<AccessResponse>.Protocol), Cancelled);
        });
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_watch_sends_its_position_even_without_changes_and_ends_with_its_stream()
    {
        await ConnectAsync();
        var stream = await _stranger.NewStreamAsync(SiloId, new ProtocolId(RpcExchange<AccessResponse>.Protocol), Cancelled);
        await using (stream)
        {
            var responses = new RpcStream(stream);
            await stream.Output.WriteAsync(
                RpcStream.Frame(Hello, new AccessRequest { Watch = new WatchRequest { Key = ByteString.CopyFrom(Key), FromVersion = 7 } }),
                Cancelled);
            for (var i = 0; i < 2; i++)
            {
                var response = await responses.ReadAsync<AccessResponse>(AccessResponse.MaxBytes, Cancelled);
                Assert.Equal(7, response?.Position?.Version);
            }

            stream.Reset();
        }
    }

    private IEnumerable<(string Name, AccessRequest Request)> WrongRequests()
    {
        byte[] origin = Origin(_stranger.PeerId.ToString());
        yield return ("nothing", new AccessRequest());
        yield return ("no keys", new AccessRequest { Read = new ReadRequest { Consistency = Consistency.Stale } });
        yield return ("too many keys", new AccessRequest { Read = new ReadRequest { Consistency = Consistency.Stale, Keys = { Enumerable.Repeat(ByteString.CopyFrom(Key), AccessProtocol.MaxKeys + 1) } } });
        yield return ("no consistency", new AccessRequest { Read = new ReadRequest { Keys = { ByteString.CopyFrom(Key) } } });
        yield return ("version 0", new AccessRequest { ReadAt = new ReadAtRequest { Key = ByteString.CopyFrom(Key) } });
        yield return ("a watch from below", new AccessRequest { Watch = new WatchRequest { FromVersion = -1 } });
        yield return ("an empty command", Propose([]));
        yield return ("a cut command", Propose([1, 1, 0xFF]));
        yield return ("a later format", Propose([9, 1, 0, 0]));
        yield return ("no origin", Propose([1, 3]));
        yield return ("another's origin", Propose([1, 3, .. Origin(_silo.Replication.PeerId)]));
        yield return ("no key of a state", Propose([1, 3, .. origin], [1, 2, 3]));
        yield return ("an expected version below 0", new AccessRequest { Propose = new ProposeRequest { Key = ByteString.CopyFrom(Key), Payload = ByteString.CopyFrom([1, 3, .. origin]), ExpectedVersion = -1 } });
        yield return ("a state of a later format", Propose([1, 2, .. origin, 9, 1]));
        yield return ("an empty state", Propose([1, 2, .. origin]));
        yield return ("an operation that is none", Propose([1, 1, .. origin, 0xFF, 0xFF]));
        yield return ("a kind that there is not", Propose([1, 77, .. origin]));
        yield return ("a clearing with a body", Propose([1, 3, .. origin, 1]));
        yield return ("a transaction that is none", Propose([1, (byte)StateCommandKind.Transact, .. origin, 1, 2, 3], []));
        yield return ("a transaction of nothing", Propose([1, (byte)StateCommandKind.Transact, .. origin, 0, 0], []));
    }

    private static byte[] Origin(string peer)
    {
        var origin = OriginFormat.Encode(new(peer, null));
        return [(byte)origin.Length, .. origin];
    }

    private static AccessRequest Propose(byte[] payload, byte[]? key = null) =>
        new() { Propose = new ProposeRequest { Key = ByteString.CopyFrom(key ?? Key), Payload = ByteString.CopyFrom(payload) } };

    private PeerId SiloId => PeerId.Parse(_silo.Replication.PeerId, null);

    private async Task ConnectAsync() => await _stranger.ConnectAsync(Multiaddr.Parse(_silo.Replication.GetAddresses(_silo.Replication.PeerId)[0]), Cancelled);

    private async Task<AccessResponse> AskAsync(Hello hello, AccessRequest request)
    {
        await ConnectAsync();
        await using var stream = await _stranger.NewStreamAsync(SiloId, new ProtocolId(RpcExchange<AccessResponse>.Protocol), Cancelled);
        await stream.Output.WriteAsync(RpcStream.Frame(hello, request), Cancelled);
        return await new RpcStream(stream).ReadAsync<AccessResponse>(AccessResponse.MaxBytes, Cancelled) ?? throw new EndOfStreamException();
    }

    private static async Task<Libp2pHost> StartStrangerAsync()
    {
        var host = new Libp2pHost(new Libp2pOptions { IdentifyOnConnect = false });
        await host.StartAsync(Cancelled);
        return host;
    }
}
