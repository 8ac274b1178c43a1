using Google.Protobuf;
using Orleans.Replication.Groups.Messages;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Groups.Access;

/// <summary>
/// Serves watches from the replica of this silo. A watch of states sends every change; a watch of journals sends only the names of the changed journals. While nothing changes, a watch sends
/// keep-alive responses.
/// </summary>
internal sealed class AccessWatches(TimeProvider time)
{
    /// <summary>Serves a watch of states until the caller disconnects, or the replica is out of service.</summary>
    public async ValueTask RunAsync(RaftGroup group, WatchRequest request, Func<AccessResponse, ValueTask> send, CancellationToken cancellationToken)
    {
        if (request.HasFromVersion && request.FromVersion < 0)
            throw new ArgumentException($"A version cannot be negative; version {request.FromVersion} was requested.");

        // Throws when the replica is out of service, before the caller receives a first response.
        _ = group.GetReader(IStatesTable.TableName);
        var history = group.Tables.OfType<IStatesTable>().Single().History;
        var from = request.HasFromVersion ? request.FromVersion : history.Published;
        var changes = new LocalGroupClient(group).WatchStates(request.HasKey ? request.Key.ToByteArray() : null, new(from));
        await SendAsync(changes, from, hasKeys: !request.HasKey, send, cancellationToken).ConfigureAwait(false);
    }

    private async ValueTask SendAsync(
        IAsyncEnumerable<IReadOnlyList<RecordedChange>> source, long from, bool hasKeys, Func<AccessResponse, ValueTask> send, CancellationToken cancellationToken)
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var changes = source.GetAsyncEnumerator(stop.Token);
        var next = Task.FromResult(true);
        try
        {
            for (var last = from; ; last = changes.Current[^1].Version)
            {
                next = changes.MoveNextAsync().AsTask();
                if (last == from)
                    await send(Sign(last)).ConfigureAwait(false);
                while (!await CompletesInTimeAsync(next, cancellationToken).ConfigureAwait(false))
                    await send(Sign(last)).ConfigureAwait(false);
                if (!await next.ConfigureAwait(false))
                    return;
                await SendAsync(changes.Current, hasKeys, send).ConfigureAwait(false);
            }
        }
        finally
        {
            // An enumerator must not be disposed while MoveNextAsync is running.
            await stop.CancelAsync().ConfigureAwait(false);
            await ((Task)next).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await changes.DisposeAsync().ConfigureAwait(false);
        }
    }

    private static async ValueTask SendAsync(IReadOnlyList<RecordedChange> changes, bool hasKeys, Func<AccessResponse, ValueTask> send)
    {
        for (var i = 0; i < changes.Count; i++)
        {
            var more = i + 1 < changes.Count && changes[i + 1].Version == changes[i].Version;
            await send(new AccessResponse { Change = ChangeFormat.Encode(changes[i], hasKeys, more) }).ConfigureAwait(false);
        }
    }

    private static AccessResponse Sign(long version) => new() { Position = new WatchPosition { Version = version } };

    /// <summary>Serves a watch of journals until the caller disconnects, or the replica is out of service.</summary>
    public async ValueTask RunAsync(RaftGroup group, WatchTableRequest request, Func<AccessResponse, ValueTask> send, CancellationToken cancellationToken)
    {
        if (request.Table != IJournalTable.TableName)
            throw new ArgumentException($"Table '{request.Table}' cannot be watched. Only '{IJournalTable.TableName}' can.");
        var table = group.Tables.OfType<IJournalTable>().Single();
        using var watch = group.WatchTable(IJournalTable.TableName);

        // Collections report their changes to the same feed.
        using var collections = group.Tables.OfType<ICollectionsTable>().Any() ? group.WatchTable(ICollectionsTable.TableName) : null;
        await SendAsync(table, collections is null ? [watch] : [watch, collections], send, cancellationToken).ConfigureAwait(false);
    }

    private async ValueTask SendAsync(
        IJournalTable table, IRecordWatch[] watches, Func<AccessResponse, ValueTask> send, CancellationToken cancellationToken)
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var changed = new ChangedJournals();
        using var collecting = table.Feed.Collect(changed);
        var waits = Array.ConvertAll(watches, watch => watch.WaitAsync(stop.Token).AsTask());
        var next = Task.WhenAny(waits);
        try
        {
            // The caller may have missed earlier changes.
            changed.AddAny(table.LastCommand);
            while (true)
            {
                await send(Encode(changed)).ConfigureAwait(false);
                if (!await CompletesInTimeAsync(next, cancellationToken).ConfigureAwait(false))
                    continue;
                var ended = await next.ConfigureAwait(false);
                await ended.ConfigureAwait(false);
                var at = Array.IndexOf(waits, ended);
                waits[at] = watches[at].WaitAsync(stop.Token).AsTask();
                next = Task.WhenAny(waits);
            }
        }
        finally
        {
            await stop.CancelAsync().ConfigureAwait(false);
            await Task.WhenAll(waits).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private static AccessResponse Encode(ChangedJournals changed)
    {
        var (journals, any) = changed.Take();
        var records = journals.Select(change =>
            new Messages.RecordChange { Key = UnsafeByteOperations.UnsafeWrap(change.Key), Version = change.Value });
        return new AccessResponse { TableChanges = new TableChanges { Any = any, Records = { records } } };
    }

    /// <summary>Waits for the next change.</summary>
    /// <returns>False when a keep-alive is due before the next change.</returns>
    private async ValueTask<bool> CompletesInTimeAsync(Task next, CancellationToken cancellationToken)
    {
        await next.WaitAsync(AccessProtocol.SignOfLife, time, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancellationToken.ThrowIfCancellationRequested();
        if (!next.IsCompleted)
            return false;
        await next.ConfigureAwait(false);
        return true;
    }
}
