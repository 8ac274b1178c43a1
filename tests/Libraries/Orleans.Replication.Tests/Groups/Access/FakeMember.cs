using Orleans.Replication.Groups.Messages;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Tests.Groups.Access;

/// <summary>A peer that takes requests as a silo does, and then does something else with them.</summary>
internal sealed class FakeMember : IAsyncDisposable
{
    private readonly Libp2pHost _host = new(new Libp2pOptions { ListenAddresses = { Multiaddr.Parse("/ip4/127.0.0.1/tcp/0") }, IdentifyOnConnect = false });
    private int _taken;

    private FakeMember()
    {
    }

    /// <summary>How many requests it has taken.</summary>
    public int Taken => Volatile.Read(ref _taken);

    /// <summary>Its answer to a request for a session; 0 for none.</summary>
    public ulong Session { get; set; }

    /// <summary>Where it is.</summary>
    public string Address => _host.ListenAddresses[0].WithPeerId(_host.PeerId).ToString();

    /// <summary>Starts one.</summary>
    /// <param name="answer">What becomes of a request; null for a peer that does not serve the protocol.</param>
    public static async Task<FakeMember> StartAsync(Func<AccessRequest, Libp2pStream, CancellationToken, Task>? answer)
    {
        var fake = new FakeMember();
        if (answer is not null)
        {
            fake._host.SetStreamHandler(new ProtocolId(RpcExchange<AccessResponse>.Protocol), async (stream, cancellationToken) =>
            {
                var requests = new RpcStream(stream);
                await requests.ReadAsync<Hello>(AccessResponse.MaxBytes, cancellationToken);
                var request = await requests.ReadAsync<AccessRequest>(AccessResponse.MaxBytes, cancellationToken);
                if (request!.OpenSession)
                {
                    await SendAsync(stream, new AccessResponse { Session = fake.Session }, cancellationToken);
                    return;
                }

                Interlocked.Increment(ref fake._taken);
                await answer(request, stream, cancellationToken);
            });
        }

        await fake._host.StartAsync(TestContext.Current.CancellationToken);
        return fake;
    }

    /// <summary>The connection is lost after the request was taken.</summary>
    public static Task<FakeMember> LosingAsync() => StartAsync((_, stream, _) =>
    {
        stream.Reset();
        return Task.CompletedTask;
    });

    /// <summary>It takes requests, and says nothing.</summary>
    public static Task<FakeMember> HangingAsync() => StartAsync((_, _, cancellationToken) => Task.Delay(Timeout.InfiniteTimeSpan, cancellationToken));

    /// <summary>It answers with one failure.</summary>
    public static Task<FakeMember> RefusingAsync(FailureKind kind) => StartAsync((_, stream, cancellationToken) =>
        SendAsync(stream, new AccessResponse { Failure = new Failure { Kind = kind, Message = $"{kind}, it says." } }, cancellationToken));

    /// <summary>Sends the only response to a request.</summary>
    public static async Task SendAsync(Libp2pStream stream, AccessResponse response, CancellationToken cancellationToken)
    {
        await stream.Output.WriteAsync(RpcStream.Frame(response), cancellationToken);
        await stream.CloseWriteAsync(cancellationToken);
        await new RpcStream(stream).WaitForEndAsync(AccessResponse.MaxBytes, cancellationToken);
    }

    /// <inheritdoc/>
    public ValueTask DisposeAsync() => _host.DisposeAsync();
}
