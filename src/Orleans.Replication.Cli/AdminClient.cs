using Google.Protobuf;
using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Rpc;

namespace Orleans.Replication.Cli;

/// <summary>Sends requests to one running silo over libp2p. <see cref="SiloDial"/> finds and verifies it.</summary>
internal sealed class AdminClient(Tool tool, DialSettings settings, ISiloLink link, string defaultGroup) : IAsyncDisposable
{
    /// <summary>Maximum time for each response of the silo.</summary>
    public TimeSpan Timeout => settings.Timeout;

    /// <summary>The group of the requests; empty for all groups.</summary>
    public string Group => defaultGroup;

    /// <summary>The peer id of the silo.</summary>
    public PeerId Silo => link.Silo;

    /// <inheritdoc cref="SiloDial.ConnectAsync"/>
    public static async Task<AdminClient> ConnectAsync(
        Tool tool, DialSettings settings, string group, CancellationToken cancellationToken) =>
        new(tool, settings, await tool.Dial(settings, cancellationToken).ConfigureAwait(false), group);

    /// <summary>Connects to another silo, with the same identity file, token and time limit.</summary>
    /// <exception cref="AdminException">The silo cannot be reached.</exception>
    public Task<AdminClient> ConnectToAsync(Multiaddr at, CancellationToken cancellationToken) =>
        ConnectAsync(tool, settings with { At = SiloSeeds.Parse([at.ToString()]) }, Group, cancellationToken);

    /// <summary>Connects to a member at the first of its addresses that answers.</summary>
    /// <exception cref="AdminException">The silo cannot be reached.</exception>
    public async Task<AdminClient> ConnectToAsync(MemberStatus silo, CancellationToken cancellationToken)
    {
        AdminException? last = null;
        foreach (var text in silo.Addresses)
        {
            try
            {
                if (Multiaddr.TryParse(text, null, out var address) && address.PeerId is not null)
                    return await ConnectToAsync(address, cancellationToken).ConfigureAwait(false);
            }
            catch (AdminException error)
            {
                last = error;
            }
        }

        throw last ?? new AdminException(ExitCodes.Unavailable, "Its address is unknown.");
    }

    /// <summary>Sends a request, and waits for the response.</summary>
    /// <exception cref="AdminException">The silo refused or failed, or the connection was lost.</exception>
    public Task<AdminResponse> AskAsync(AdminRequest request, CancellationToken cancellationToken) => AskAsync(request, Group, null, cancellationToken);

    /// <summary>Sends a request for a group, and writes the received bytes to <paramref name="destination"/>.</summary>
    /// <exception cref="AdminException">The silo refused or failed, or the connection was lost.</exception>
    public Task<AdminResponse> AskAsync(AdminRequest request, string group, Stream? destination, CancellationToken cancellationToken)
    {
        return ExchangeAsync<AdminResponse>(request, group, NotServed(), ReadChunksAsync, cancellationToken);

        async Task<AdminResponse> ReadChunksAsync(
            RpcExchange<AdminResponse> exchange, AdminResponse response, CancellationTokenSource deadline)
        {
            while (response.KindCase == AdminResponse.KindOneofCase.Chunk)
            {
                // The time limit applies to each response, and not to the destination.
                deadline.CancelAfter(System.Threading.Timeout.InfiniteTimeSpan);
                if (destination is not null)
                    await destination.WriteAsync(response.Chunk.Memory, cancellationToken).ConfigureAwait(false);
                deadline.CancelAfter(Timeout);
                response = await exchange.NextAsync(deadline.Token).ConfigureAwait(false);
            }

            return response;
        }
    }

    /// <summary>Sends a request to another service of the silo, and waits for its only response.</summary>
    /// <param name="notServed">The message if the silo does not offer that service to this peer.</param>
    /// <exception cref="AdminException">The silo refused or failed, or the connection was lost.</exception>
    public Task<TResponse> AskOnceAsync<TResponse>(IMessage request, string notServed, CancellationToken cancellationToken)
        where TResponse : class, IRpcResponse<TResponse>, new() =>
        ExchangeAsync<TResponse>(request, group: "", notServed, (_, response, _) => Task.FromResult(response), cancellationToken);

    public ValueTask DisposeAsync() => link.DisposeAsync();

    /// <param name="readRest">Receives the first response, and returns the last one.</param>
    private async Task<TResponse> ExchangeAsync<TResponse>(
        IMessage request, string group, string notServed,
        Func<RpcExchange<TResponse>, TResponse, CancellationTokenSource, Task<TResponse>> readRest, CancellationToken cancellationToken)
        where TResponse : class, IRpcResponse<TResponse>, new()
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        try
        {
            deadline.CancelAfter(Timeout);
            var stream = await OpenAsync(deadline.Token).ConfigureAwait(false);
            var exchange = new RpcExchange<TResponse>(link.Self.ToString(), Silo.ToString(), stream, OpenAsync);
            await using var closing = exchange.ConfigureAwait(false);
            exchange.Progressed = () => deadline.CancelAfter(Timeout);
            var hello = new Hello { Version = Hello.CurrentVersion, Group = group };
            var first = await exchange.AskAsync(settings.Token, hello, request, deadline.Token).ConfigureAwait(false);
            var response = await readRest(exchange, first, deadline).ConfigureAwait(false);
            return response.Failure is { } failure ? throw Failed(failure) : response;
        }
        catch (ServiceRefusedException error)
        {
            throw new AdminException(ExitCodes.NotDone, notServed, error);
        }
        catch (OperationCanceledException error) when (!cancellationToken.IsCancellationRequested)
        {
            throw new AdminException(
                ExitCodes.Unavailable,
                $"Silo {Silo} did not answer within {Timeout.TotalSeconds} s (--timeout). The request may still have an effect.",
                error);
        }
        catch (Exception error) when (error is IOException or InvalidDataException)
        {
            throw new AdminException(
                ExitCodes.Unavailable,
                $"The connection with silo {Silo} was lost: {error.Message} The request may still have an effect.",
                error);
        }

        ValueTask<ConnectionContext> OpenAsync(CancellationToken token) => link.OpenAsync(RpcExchange<TResponse>.Protocol, token);
    }

    private string NotServed() =>
        $"Silo {Silo} does not accept admin requests from peer {link.Self}. Add this peer id to the silo's "
        + "Administrators (--identity selects your peer id), or set the silo's AdminToken.";

    private static AdminException Failed(Failure failure) => new(
        failure.Kind switch
        {
            FailureKind.Invalid or FailureKind.NoGroup or FailureKind.Unreadable => ExitCodes.WrongArguments,
            FailureKind.Unavailable or FailureKind.Busy or FailureKind.DiskFull => ExitCodes.Unavailable,
            _ => ExitCodes.NotDone,
        },
        failure.Message);
}

/// <summary>The silo did not complete the request.</summary>
internal sealed class AdminException(int exitCode, string message, Exception? innerException = null) : Exception(message, innerException)
{
    public int ExitCode => exitCode;
}
