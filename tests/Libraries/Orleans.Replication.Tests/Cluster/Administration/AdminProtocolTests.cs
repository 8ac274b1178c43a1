using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Cluster.Administration;

/// <summary>The administration service of a real silo, and callers that may or may not know the token.</summary>
public sealed class AdminProtocolTests
{
    private const string Token = "a token of a test, long enough";

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    /// <summary>A silo that let go of the stream at once reset it, and the tool said that the connection was lost.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    [Trait("Takes", "medium")]
    public async Task An_answer_reaches_a_caller_that_reads_it_late(bool isAllowed)
    {
        using var folder = new TestFolder();
        await using var silo = await TestSilo.StartOneAsync(folder.Sub("silo"), options => options.AdminToken = Token);
        var at = Multiaddr.Parse(silo.Replication.GetAddresses(silo.Replication.PeerId)[0]);
        using var identity = PeerIdentity.Generate();
        await using var caller = new Libp2pHost(new Libp2pOptions { Identity = identity, Gater = new PeerAllowList(at.PeerId!.Value) });
        await caller.StartAsync(Cancelled);
        await caller.ConnectAsync(at, Cancelled);

        var late = await AskAsync(caller, at.PeerId.Value, isAllowed ? Token : "another token of a test");
        for (var i = 0; i < 5; i++)
        {
            // On the same connection: behind these answers, everything about the first stream has come as well.
            await using var other = await AskAsync(caller, at.PeerId.Value, Token);
            Assert.Equal(AdminResponse.KindOneofCase.Status, await ReadAsync(other));
        }

        await using (late)
            Assert.Equal(isAllowed ? AdminResponse.KindOneofCase.Status : AdminResponse.KindOneofCase.Failure, await ReadAsync(late));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Unauthenticated_callers_are_displaced_and_do_not_keep_operators_out()
    {
        using var folder = new TestFolder();
        await using var silo = await TestSilo.StartOneAsync(folder.Sub("silo"), options => options.AdminToken = Token);
        var at = Multiaddr.Parse(silo.Replication.GetAddresses(silo.Replication.PeerId)[0]);
        var silent = new List<Libp2pHost>();
        for (var i = 0; i <= ConnectionPolicy.MaxUnauthenticated; i++)
        {
            silent.Add(await StartCallerAsync(at));
            for (var j = 0; j < 4; j++)
                await (await silent[i].NewStreamAsync(at.PeerId!.Value, new ProtocolId(RpcExchange<AdminResponse>.Protocol), Cancelled)).Output.WriteAsync(new byte[] { 1 }, Cancelled);
        }

        await Wait.UntilAsync("the oldest is disconnected", () => Task.FromResult(silent[0].Connections.Count == 0));
        await using var caller = await StartCallerAsync(at);
        await using (var stream = await AskAsync(caller, at.PeerId!.Value, Token))
            Assert.Equal(AdminResponse.KindOneofCase.Status, await ReadAsync(stream));
        foreach (var host in silent)
            await host.DisposeAsync();
    }

    private static async Task<Libp2pHost> StartCallerAsync(Multiaddr silo)
    {
        var caller = new Libp2pHost(new Libp2pOptions { IdentifyOnConnect = false });
        await caller.StartAsync(Cancelled);
        await caller.ConnectAsync(silo, Cancelled);
        return caller;
    }

    private static async Task<Libp2pStream> AskAsync(Libp2pHost caller, PeerId silo, string token)
    {
        var stream = await caller.NewStreamAsync(silo, new ProtocolId(RpcExchange<AdminResponse>.Protocol), Cancelled);
        await stream.Output.WriteAsync(RpcStream.Frame(new Hello
        {
            Version = Hello.CurrentVersion,
            Speaks = Raft.Model.ClusterVersions.Newest,
            Token = RpcToken.Prove(token, caller.PeerId.ToString(), silo.ToString()),
        }, new AdminRequest { Status = new StatusRequest() }), Cancelled);
        return stream;
    }

    private static async Task<AdminResponse.KindOneofCase?> ReadAsync(Libp2pStream stream) =>
        (await new RpcStream(stream).ReadAsync<AdminResponse>(AdminResponse.MaxBytes, Cancelled))?.KindCase;
}
