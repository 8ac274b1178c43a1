using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Wire;

/// <summary>The server side of real connections, with a scripted behavior for each connection.</summary>
internal sealed class ScriptedPeer : IAsyncDisposable
{
    public const string Id = "peer";
    private const string Protocol = "scripted";

    private readonly IConnectionListener _listener;
    private readonly Func<int, ScriptedConnection, Task> _serve;
    private readonly CancellationTokenSource _stopping = new();
    private readonly Task _accepting;
    private readonly List<Task> _serving = [];
    private int _connections;

    /// <param name="network">The test's network.</param>
    /// <param name="serve">Handles a connection. The first connection has the number 1. A connection ends when this method returns.</param>
    public ScriptedPeer(TestNetwork network, Func<int, ScriptedConnection, Task> serve)
    {
        Network = network;
        _serve = serve;
        _listener = network.Listen(Id, Protocol);
        _accepting = AcceptAsync();
    }

    public TestNetwork Network { get; }

    /// <summary>The number of connections so far.</summary>
    public int Connections => Volatile.Read(ref _connections);

    public static RaftPeer Peer => TestMember.Peer(Id);

    public IConnectionFactory Dialler => Network.Dialler("me", Protocol);

    /// <summary>Creates the connections of a member "me".</summary>
    public static PeerConnections Connect(IConnectionFactory dialler, TimeProvider? time = null) => new(
        new()
        {
            ClusterId = "test",
            Local = TestMember.Peer("me"),
            DataDirectory = "unused",
            RaftConnections = dialler,
            RaftListener = null!,
            GroupConnections = dialler,
            GroupListener = null!,
            IdentifyPeer = TestNetwork.Identify,
        },
        time ?? TimeProvider.System);

    /// <summary>Creates a channel to the peer, with a connection of its own.</summary>
    public static PeerChannel Channel(IConnectionFactory dialler) => Connect(dialler).CreateChannel(Peer, Purpose.Replication, () => new());

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _listener.DisposeAsync();
        await _accepting;
        await Task.WhenAll(_serving).ContinueWith(_ => { }, TaskScheduler.Default);
        _stopping.Dispose();
    }

    private async Task AcceptAsync()
    {
        try
        {
            while (await _listener.AcceptAsync(_stopping.Token) is { } connection)
                _serving.Add(ServeAsync(Interlocked.Increment(ref _connections), connection));
        }
        catch (OperationCanceledException)
        {
        }
    }

    private async Task ServeAsync(int number, ConnectionContext connection)
    {
        await using (connection)
        {
            using var stopping = _stopping.Token.Register(connection.Abort);
            var messages = new MessageStream(connection.Transport, 64 << 20);
            await messages.ReadAsync(Hello.Parser, _stopping.Token);
            await _serve(number, new ScriptedConnection(messages, _stopping.Token));
        }
    }
}

/// <summary>One connection, after its Hello.</summary>
internal sealed class ScriptedConnection(MessageStream messages, CancellationToken stopping)
{
    /// <summary>Cancelled at the end of the test.</summary>
    public CancellationToken Stopping => stopping;

    /// <summary>Decides whether the peer reports that it works on a request. Otherwise it refuses the question, like older software.</summary>
    public Func<bool> IsWorking { get; set; } = () => false;

    /// <summary>Returns the next request of a channel, and answers probes. Returns null at the end of the connection.</summary>
    public async Task<ChannelRequest?> ReadAsync()
    {
        while (await messages.ReadAsync(ChannelRequest.Parser, stopping) is { } request)
        {
            if (request.HasAsk && IsWorking())
                await AnswerAsync(request, new() { Working = true });
            else if (request.Channel == 0)
                await AnswerAsync(request, Handshake.Refuse(ServedChannel.IsClosed));
            else if (!request.Close)
                return request;
        }

        return null;
    }

    /// <summary>Answers with the term of a vote, or with the name in a transfer.</summary>
    public Task EchoAsync(ChannelRequest request) =>
        AnswerAsync(request, request.Raft is { } raft ? new() { Raft = new() { Term = raft.Vote.Term } } : new() { Group = new() { Reason = request.Group.Transfer?.To ?? "" } });

    public async Task AnswerAsync(ChannelRequest request, ChannelResponse response)
    {
        response.Id = request.Id;
        messages.Write(response);
        await messages.FlushAsync(stopping);
    }
}
