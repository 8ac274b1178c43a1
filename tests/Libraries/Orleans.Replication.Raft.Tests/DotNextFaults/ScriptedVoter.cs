using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.DotNextFaults;

/// <summary>A voter that votes for every candidate, and answers to log entries as a test defines. It has no log and no election timer.</summary>
internal sealed class ScriptedVoter : IAsyncDisposable
{
    private readonly IConnectionListener _listener;
    private readonly CancellationTokenSource _stopping = new();
    private readonly Task _accepting;
    private readonly List<Task> _serving = [];
    private volatile Func<RaftRequest, RaftResponse?> _script;
    private int _answers;

    /// <param name="network">The test's network.</param>
    /// <param name="id">The voter's id.</param>
    /// <param name="script">Returns the answer to entries and snapshots; null for no answer.</param>
    public ScriptedVoter(TestNetwork network, string id, Func<RaftRequest, RaftResponse?> script)
    {
        _script = script;
        _listener = network.Listen(id, "raft");
        _accepting = AcceptAsync();
    }

    /// <summary>The length of its promise to a leader.</summary>
    public static TimeSpan Promise { get; } = TimeSpan.FromMilliseconds(300);

    /// <summary>The number of entries, heartbeats and snapshot parts that it has answered.</summary>
    public int Answers => Volatile.Read(ref _answers);

    public void Become(Func<RaftRequest, RaftResponse?> script) => _script = script;

    /// <summary>Accepts everything.</summary>
    public static RaftResponse? Accept(RaftRequest request) => request.KindCase switch
    {
        RaftRequest.KindOneofCase.Append => new RaftResponse
        {
            Term = request.Append.Term,
            Result = 2,

            // A heartbeat names no entry.
            LastIndex = request.Append is { PreviousIndex: 0, Entries.Count: 0 } ? long.MaxValue : request.Append.PreviousIndex + request.Append.Entries.Count,
            CommitIndex = request.Append.CommitIndex,
            PromiseTicks = Promise.Ticks,
        },
        _ => TakeSnapshot(request),
    };

    /// <summary>Refuses entries, because the previous entry is missing.</summary>
    public static RaftResponse? Lack(RaftRequest request) => new() { Term = request.Append.Term };

    /// <summary>Refuses entries, because the previous entry is missing, but accepts snapshots.</summary>
    public static RaftResponse? LackAllButSnapshots(RaftRequest request) =>
        request.Append is { PreviousIndex: 0, Entries.Count: 0 } ? new() { Term = request.Append.Term, Result = 2, LastIndex = long.MaxValue }
        : request.KindCase == RaftRequest.KindOneofCase.Append ? Lack(request) : TakeSnapshot(request);

    public static RaftResponse? Ignore(RaftRequest request) => null;

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _listener.DisposeAsync();
        await _accepting;
        await Task.WhenAll(_serving).ContinueWith(_ => { }, TaskScheduler.Default);
        _stopping.Dispose();
    }

    private static RaftResponse TakeSnapshot(RaftRequest request) => request.KindCase switch
    {
        RaftRequest.KindOneofCase.SnapshotBegin => new() { Term = request.SnapshotBegin.Term, Result = 1 },
        RaftRequest.KindOneofCase.SnapshotChunk => new() { Term = request.SnapshotChunk.Term, Result = 1 },
        _ => new() { Term = request.SnapshotEnd.Term, Result = 2 },
    };

    private async Task AcceptAsync()
    {
        try
        {
            while (await _listener.AcceptAsync(_stopping.Token) is { } connection)
                _serving.Add(ServeAsync(connection));
        }
        catch (OperationCanceledException)
        {
        }
    }

    private async Task ServeAsync(ConnectionContext connection)
    {
        await using (connection)
        {
            using var stopping = _stopping.Token.Register(connection.Abort);
            var messages = new MessageStream(connection.Transport, 64 << 20);
            await messages.ReadAsync(Hello.Parser, _stopping.Token);
            while (await messages.ReadAsync(ChannelRequest.Parser, _stopping.Token) is { } request)
            {
                if (request.Raft is null || Answer(request.Raft) is not { } response)
                    continue;
                messages.Write(new ChannelResponse { Id = request.Id, Raft = response, Speaks = ClusterVersions.Newest });
                await messages.FlushAsync(_stopping.Token);
            }
        }
    }

    private RaftResponse? Answer(RaftRequest request)
    {
        switch (request.KindCase)
        {
            case RaftRequest.KindOneofCase.Vote:
                return new RaftResponse { Term = request.Vote.Term, Result = 1 };
            case RaftRequest.KindOneofCase.PreVote:
                return new RaftResponse { Term = request.PreVote.Term, Result = 1 };
            default:
                var response = _script(request);
                if (response is not null)
                    Interlocked.Increment(ref _answers);
                return response;
        }
    }
}
