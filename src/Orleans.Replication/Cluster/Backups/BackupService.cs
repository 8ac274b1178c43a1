using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft.Time;

namespace Orleans.Replication.Cluster.Backups;

internal sealed partial class BackupAnswer : IRpcResponse<BackupAnswer>
{
    public static string Service => "backup";
    public static int MaxBytes => 1 << 20;
}

/// <summary>Runs the steps of a backup for another silo of the cluster. The stream owns the holds and the pinned states.</summary>
internal sealed class BackupService(ILocalReplicas host, IServedShards shards, [SiloClock] TimeProvider time)
    : RpcService<BackupStep, BackupAnswer>
{
    /// <summary>Before the seal, a pinned state needs more memory with each write. After it, other silos may send for hours.</summary>
    private static readonly TimeSpan UnsealedTimeout = TimeSpan.FromMinutes(2);

    public override RpcCallers Callers { get; } = new() { Members = true };

    public override int MaxRequestBytes => 256 << 10;

    public override int MaxStreamsPerPeer => 16;

    public override async ValueTask<BackupAnswer?> AnswerAsync(RpcCall<BackupAnswer> call, BackupStep request, CancellationToken cancellationToken)
    {
        if (!host.GetGroup(ReplicationGroups.Default).IsMember(call.Peer))
            throw new RpcException(FailureKind.NotAllowed, "Only a member of the group 'default' may take a backup of the cluster.");
        var messages = new RpcStream(call.Stream.Transport);
        var source = new LocalBackupSource(host, shards, time);
        await using var releasing = source.ConfigureAwait(false);
        var chunks = new ChunkStream(response => SendAsync(new() { HasMore = true, Chunk = response.Chunk }));
        await using var closing = chunks.ConfigureAwait(false);
        for (var step = request; step is not null;)
        {
            var asking = source.AskAsync(step, chunks, cancellationToken);
            if (step.Kind != BackupStep.Types.Kind.Copy)
                await SignsOfLife.SendWhileAsync(asking, () => SendAsync(new() { HasMore = true }), time).ConfigureAwait(false);
            await SendAsync(await asking.ConfigureAwait(false)).ConfigureAwait(false);
            step = await ReadAsync(step.Kind >= BackupStep.Types.Kind.Seal ? Timeout.InfiniteTimeSpan : UnsealedTimeout).ConfigureAwait(false);
        }

        return null;

        // No time limit: the caller reads as fast as its destination accepts. A lost connection ends the stream.
        async ValueTask SendAsync(BackupAnswer answer)
        {
            try
            {
                if (!await messages.WriteAsync(RpcStream.Frame(answer), cancellationToken).ConfigureAwait(false))
                    throw new OperationCanceledException("The caller has gone.");
            }
            catch (IOException error)
            {
                throw new OperationCanceledException("The caller has gone.", error);
            }
        }

        async Task<BackupStep?> ReadAsync(TimeSpan limit)
        {
            using var timer = time.CreateTimer(_ => call.Stream.Abort(), null, limit, Timeout.InfiniteTimeSpan);
            try
            {
                return await messages.ReadAsync<BackupStep>(MaxRequestBytes, cancellationToken).ConfigureAwait(false);
            }
            catch (IOException error)
            {
                throw new OperationCanceledException("The caller has gone.", error);
            }
        }
    }
}

/// <summary>The caller's end of the <see cref="BackupService"/> of another silo.</summary>
internal sealed class RemoteBackupSource(string silo, ConnectionContext stream, TimeProvider time) : IBackupSource
{
    private static readonly TimeSpan MaxSilence = TimeSpan.FromSeconds(20);

    private readonly RpcStream _messages = new(stream.Transport);

    public string Silo => silo;

    /// <returns>Null if the silo does not answer in time, or refuses.</returns>
    public static async Task<RemoteBackupSource?> TryOpenAsync(
        ISiloTransport transport, string silo, TimeSpan limit, TimeProvider time, CancellationToken cancellationToken)
    {
        using var deadline = new Deadline(limit, time, cancellationToken, CancellationToken.None);
        try
        {
            var exchange = await transport.OpenAsync<BackupAnswer>(silo, deadline.Token).ConfigureAwait(false);
            var hello = new Hello { Version = Hello.CurrentVersion };
            return new(silo, await exchange.ConnectAsync(null, hello, new BackupStep(), deadline.Token).ConfigureAwait(false), time);
        }
        catch (Exception error) when (error is IOException or InvalidDataException or ObjectDisposedException or OperationCanceledException)
        {
            return null;
        }
    }

    /// <exception cref="ReplicationUnavailableException">The step has failed on the silo, or the silo is lost.</exception>
    public async Task<BackupAnswer> AskAsync(BackupStep step, Stream destination, CancellationToken cancellationToken)
    {
        for (var answer = await ReceiveAsync(step, cancellationToken).ConfigureAwait(false); ;
            answer = await ReceiveAsync(step: null, cancellationToken).ConfigureAwait(false))
        {
            if (answer.Failure is { } failure)
                throw new ReplicationUnavailableException($"Silo {silo}: {failure.Message}");
            if (!answer.HasMore)
                return answer;
            if (!answer.Chunk.IsEmpty)
                await destination.WriteAsync(answer.Chunk.Memory, cancellationToken).ConfigureAwait(false);
        }
    }

    public ValueTask DisposeAsync()
    {
        stream.Abort();
        return stream.DisposeAsync();
    }

    /// <summary>Sends a step, if there is one, and waits for the next answer.</summary>
    private async Task<BackupAnswer> ReceiveAsync(BackupStep? step, CancellationToken cancellationToken)
    {
        using var silence = new CancellationTokenSource(MaxSilence, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(silence.Token, cancellationToken);
        _messages.Progressed = () => silence.CancelAfter(MaxSilence);
        try
        {
            if (step is not null)
                await _messages.WriteAsync(RpcStream.Frame(step), either.Token).ConfigureAwait(false);
            return await _messages.ReadAsync<BackupAnswer>(BackupAnswer.MaxBytes, either.Token).ConfigureAwait(false)
                ?? throw new EndOfStreamException("It has ended the stream.");
        }
        catch (Exception error) when (error is IOException or InvalidDataException or ObjectDisposedException or OperationCanceledException)
        {
            cancellationToken.ThrowIfCancellationRequested();
            throw new ReplicationUnavailableException(
                $"Silo {silo} is lost. {(silence.IsCancellationRequested ? $"It was silent for {MaxSilence}." : error.Message)}");
        }
    }
}

/// <summary>Keeps a caller from giving up during long work.</summary>
internal static class SignsOfLife
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(500);

    /// <summary>Sends at an interval until the work has ended. Never returns before that, and does not throw its exception.</summary>
    public static async Task SendWhileAsync(Task work, Func<ValueTask> send, TimeProvider time)
    {
        try
        {
            while (true)
            {
                await work.WaitAsync(Interval, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                if (work.IsCompleted)
                    return;
                await send().ConfigureAwait(false);
            }
        }
        finally
        {
            await work.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }
}
