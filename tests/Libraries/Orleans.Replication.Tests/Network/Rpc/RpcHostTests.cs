using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Replication.Cluster.Joining;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Tests.Groups;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Network.Rpc;

/// <summary>What every service has in common: real libp2p hosts, and a service made of one function.</summary>
public sealed class RpcHostTests
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Theory]
    [InlineData(false, (int)FailureKind.Unavailable)]
    [InlineData(true, (int)FailureKind.OutcomeUnknown)]
    public async Task An_unexpected_error_after_a_change_has_started_leaves_the_outcome_unknown(bool hasBegun, int expected)
    {
        await using var server = await Server.StartAsync((call, _) =>
        {
            call.MayHaveChanged = hasBegun;
            throw new NotSupportedException("A bug.");
        });
        Assert.Equal((FailureKind)expected, (await server.AskAsync()).Failure?.Kind);
    }

    [Fact]
    public async Task A_caller_that_cancels_ends_its_request()
    {
        var begun = new TaskCompletionSource();
        var ended = new TaskCompletionSource();
        await using var server = await Server.StartAsync(async (_, gone) =>
        {
            begun.SetResult();
            await Task.Delay(Timeout.InfiniteTimeSpan, gone).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            ended.SetResult();
            return null;
        });
        using var patience = new CancellationTokenSource();
        var asking = server.AskAsync(cancellationToken: patience.Token);
        await begun.Task.WaitAsync(Cancelled);
        await patience.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => asking);
        await ended.Task.WaitAsync(Cancelled);
    }

    [Fact]
    public async Task A_request_is_refused_while_other_requests_use_too_much_memory()
    {
        var begun = new TaskCompletionSource();
        var release = new TaskCompletionSource();
        await using var server = await Server.StartAsync(async (_, _) =>
        {
            begun.TrySetResult();
            await release.Task;
            return new JoinReply();
        });
        var first = server.AskAsync(Server.HeldBytes * 2 / 3);
        await begun.Task.WaitAsync(Cancelled);
        Assert.Equal(FailureKind.Busy, (await server.AskAsync(Server.HeldBytes * 2 / 3)).Failure?.Kind);
        release.SetResult();
        Assert.Null((await first).Failure);
        await Wait.UntilAsync("the bytes are free again", async () => (await server.AskAsync(Server.HeldBytes * 2 / 3)).Failure is null);
    }

    [Fact]
    public async Task A_peer_with_too_many_open_requests_gets_no_answer_to_the_next_one()
    {
        var begun = 0;
        var release = new TaskCompletionSource();
        await using var server = await Server.StartAsync(async (_, gone) =>
        {
            Interlocked.Increment(ref begun);
            await release.Task.WaitAsync(gone);
            return new JoinReply();
        });
        var open = Enumerable.Range(0, Server.StreamsPerPeer).Select(_ => server.AskAsync()).ToList();
        await Wait.UntilAsync("the limit is reached", () => Task.FromResult(Volatile.Read(ref begun) == Server.StreamsPerPeer));
        await Assert.ThrowsAnyAsync<IOException>(() => server.AskAsync().WaitAsync(TimeSpan.FromSeconds(30), Cancelled));
        release.SetResult();
        Assert.All(await Task.WhenAll(open), reply => Assert.Null(reply.Failure));
        await Wait.UntilAsync("there is room again", async () => await Record.ExceptionAsync(() => server.AskAsync()) is null);
    }

    /// <summary>A host with one service, which is for everyone, and a caller.</summary>
    private sealed class Server(Func<RpcCall<JoinReply>, CancellationToken, ValueTask<JoinReply?>> answer) : RpcService<JoinRequest, JoinReply>, IAsyncDisposable
    {
        public const int HeldBytes = 8 << 10;
        public const int StreamsPerPeer = 3;

        private readonly TestGroup _notStarted = new(1);
        private readonly Libp2pHost _silo = new(new Libp2pOptions { ListenAddresses = { Multiaddr.Parse("/ip4/127.0.0.1/tcp/0") }, IdentifyOnConnect = false });
        private readonly Libp2pHost _caller = new(new Libp2pOptions { IdentifyOnConnect = false });
        private RpcHost? _host;

        public override RpcCallers Callers { get; } = new() { Everyone = true };
        public override long MaxHeldBytes => HeldBytes;
        public override int MaxStreamsPerPeer => StreamsPerPeer;

        public static async Task<Server> StartAsync(Func<RpcCall<JoinReply>, CancellationToken, ValueTask<JoinReply?>> answer)
        {
            var server = new Server(answer);
            server._host = new RpcHost([server], server._notStarted.Members[0], _ => false, new Libp2pTransport(server._silo),
                TimeProvider.System, NullLogger.Instance);
            await server._silo.StartAsync(Cancelled);
            await server._caller.StartAsync(Cancelled);
            await server._caller.ConnectAsync(server._silo.ListenAddresses[0].WithPeerId(server._silo.PeerId), Cancelled);
            return server;
        }

        public async Task<JoinReply> AskAsync(int bytes = 1, CancellationToken cancellationToken = default)
        {
            await using var exchange = await new Libp2pTransport(_caller).OpenAsync<JoinReply>(_silo.PeerId.ToString(), Cancelled);
            return await exchange.AskAsync(null, new Hello { Version = Hello.CurrentVersion }, new JoinRequest { Addresses = { new string('x', bytes) } }, cancellationToken);
        }

        public override ValueTask<JoinReply?> AnswerAsync(RpcCall<JoinReply> call, JoinRequest request, CancellationToken cancellationToken) => answer(call, cancellationToken);

        public async ValueTask DisposeAsync()
        {
            await _caller.DisposeAsync();
            await _silo.DisposeAsync();
            _host?.Dispose();
            await _notStarted.DisposeAsync();
        }
    }
}
