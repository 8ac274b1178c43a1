using System.Runtime.CompilerServices;
using Google.Protobuf;
using Orleans.Replication.Groups.Messages;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Groups.Access;

/// <summary>Watches one state, or all states of a group, on a silo that has a replica. When that silo is lost, the watch continues on another silo from the same version.</summary>
internal sealed class RemoteWatch(AccessClient access, string group, byte[]? key, OwnChanges own, TimeProvider time)
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100);

    /// <summary>The version after which the watch has started; null before a silo has answered.</summary>
    public GroupVersion? Start { get; private set; }

    /// <summary>Returns the changes like <see cref="StateWatch"/>, but each list contains the changes of one version.</summary>
    /// <exception cref="ReplicationException">No silo can continue the watch.</exception>
    public async IAsyncEnumerable<IReadOnlyList<RecordedChange>> RunAsync(
        GroupVersion? fromVersion, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        // The silo that serves the watch may be behind the one that has answered a write.
        var acknowledged = own.Last;
        using var starting = fromVersion is null ? own.BeginWatch() : null;
        using var room = access.EnterWatch();
        var from = fromVersion;
        while (true)
        {
            var (exchange, first) = await BeginAsync(from, cancellationToken).ConfigureAwait(false);
            await using (exchange.ConfigureAwait(false))
            {
                from ??= first.Position is { } position ? GroupVersion.Max(new(position.Version), acknowledged) : null;
                Start ??= from;
                starting?.Dispose();
                var begun = from;
                while (await NextAsync(exchange, cancellationToken).ConfigureAwait(false) is { } changes)
                {
                    if (fromVersion is null && changes[^1].Version <= acknowledged.Number)
                        continue;
                    yield return changes;
                    from = new(changes[^1].Version);
                }

                // Avoids a busy loop with a silo that accepts watches and ends them immediately.
                if (from == begun)
                    await Task.Delay(Pause, time, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    private ValueTask<(RpcExchange<AccessResponse> Exchange, AccessResponse First)> BeginAsync(
        GroupVersion? from, CancellationToken cancellationToken)
    {
        var request = new WatchRequest();
        if (key is not null)
            request.Key = UnsafeByteOperations.UnsafeWrap(key);
        if (from is { } after)
            request.FromVersion = after.Number;
        return access.BeginWatchAsync(group, new AccessRequest { Watch = request }, cancellationToken);
    }

    /// <summary>Waits for the changes of the next version.</summary>
    /// <returns>Null when the silo no longer serves the watch.</returns>
    /// <exception cref="ReplicationConfigurationException">The silo cannot read its states.</exception>
    private async ValueTask<IReadOnlyList<RecordedChange>?> NextAsync(RpcExchange<AccessResponse> exchange, CancellationToken cancellationToken)
    {
        var changes = new List<RecordedChange>();
        try
        {
            while (true)
            {
                var response = await access.NextOfWatchAsync(exchange, group, cancellationToken).ConfigureAwait(false);
                switch (response.KindCase)
                {
                    case AccessResponse.KindOneofCase.Change:
                        changes.Add(ChangeFormat.Decode(response.Change));
                        if (!response.Change.More)
                            return changes;
                        break;
                    case AccessResponse.KindOneofCase.Position:
                        break;
                    case AccessResponse.KindOneofCase.Failure when response.Failure.Kind is FailureKind.Unreadable or FailureKind.Invalid:
                        throw AccessFailures.ToError(response.Failure, new AccessRequest());
                    default:
                        access.Fail(group, exchange.Peer);
                        return null;
                }
            }
        }
        catch (Exception error) when (error is IOException or InvalidDataException or TimeoutException)
        {
            access.Fail(group, exchange.Peer);
            return null;
        }
    }
}
