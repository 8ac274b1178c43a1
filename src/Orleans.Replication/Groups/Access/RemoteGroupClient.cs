using System.Runtime.CompilerServices;
using Google.Protobuf;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups.Messages;
using Orleans.Replication.Groups.ReadLeases;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Groups.Access;

/// <summary>Uses a group through a silo that has a replica. Each call sends one request, and holds its whole answer in memory.</summary>
/// <param name="access">Sends the requests.</param>
/// <param name="group">The name of the group.</param>
/// <param name="time">The clock.</param>
/// <param name="loops">Runs the watch of the journals.</param>
/// <param name="feed">Receives the changes of the journals. Null for a feed that only this client uses.</param>
internal sealed class RemoteGroupClient(
    AccessClient access, string group, [SiloClock] TimeProvider time, LifecycleLoops loops, ILoggerFactory loggers,
    JournalFeed? feed = null)
    : IGroupClient, IAsyncDisposable
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(100);

    private readonly RemoteJournals _journals =
        new(access, group, feed ?? new(), time, loops, loggers.CreateLogger(LogCategories.RemoteJournals));

    private volatile bool _isUnanswered;

    /// <summary>The acknowledged writes of this process.</summary>
    public OwnChanges Own { get; init; } = new();

    /// <inheritdoc/>
    public string Name => group;

    /// <inheritdoc/>
    public string PeerId => access.PeerId;

    /// <inheritdoc/>
    public bool HasReplica => false;

    /// <inheritdoc/>
    public TimeSpan WriteTimeout => access.RequestTimeout;

    /// <inheritdoc/>
    /// <remarks>False when the last completed call got no answer.</remarks>
    public bool HasLeader => !_isUnanswered;

    /// <inheritdoc/>
    public string? Fault => null;

    /// <inheritdoc/>
    /// <remarks>As reported by the first silo that answered. A silo does not change its cluster while it runs.</remarks>
    public string? Incarnation => access.IncarnationOf(group);

    /// <inheritdoc/>
    public string Members => $"a silo with a replica, found through {string.Join(", ", access.Seeds)}. {access.Problem ?? "No silo has answered yet."}";

    /// <inheritdoc/>
    public async Task WaitForLeaderAsync(CancellationToken cancellationToken)
    {
        while (true)
        {
            try
            {
                // Reads no records. Only checks that a silo answers.
                using var answered = await ReadAsync(AccessClient.ProbedTable, [], cancellationToken).ConfigureAwait(false);
                return;
            }
            catch (ReplicationUnavailableException)
            {
                await Task.Delay(RetryDelay, time, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    /// <inheritdoc/>
    public async ValueTask<CommandResult> ProposeAsync(Command command, CancellationToken cancellationToken)
    {
        if (command.ExpectedVersion < 0)
            throw new ArgumentException($"The expected version is {command.ExpectedVersion}, but a version cannot be negative.", nameof(command));
        var request = new ProposeRequest
        {
            Table = command.Table == IStatesTable.TableName ? string.Empty : command.Table,
            Key = UnsafeByteOperations.UnsafeWrap(command.Key),
            Payload = UnsafeByteOperations.UnsafeWrap(command.Payload),
            AddsNoData = command.AddsNoData,
            Ticket = UnsafeByteOperations.UnsafeWrap(command.Ticket),
        };
        if (command.ExpectedVersion is { } expected)
            request.ExpectedVersion = expected;
        await Own.WatchesStarted.WaitAsync(cancellationToken).ConfigureAwait(false);
        var response = await NoteAsync(access.ProposeAsync(group, request, cancellationToken, command.Waited))
            .ConfigureAwait(false);
        if (response.Propose is not
            { Status: (>= (int)CommandStatus.Ok and <= (int)CommandStatus.Rejected) or (int)Postponed.Status } reply)
            throw new ReplicationOutcomeUnknownException(
                "The silo answered a write with a response that this version does not know. The write may have been applied.");
        Own.Add(new(Math.Max(reply.GroupVersion, reply.Version)));
        return new CommandResult((CommandStatus)reply.Status, reply.Version, reply.Payload.Memory);
    }

    /// <inheritdoc/>
    public async ValueTask<StateRecord?> FindAsync(string table, ReadOnlyMemory<byte> key, CancellationToken cancellationToken)
    {
        using var found = await ReadAsync(table, [RecordRange.Key(key)], cancellationToken).ConfigureAwait(false);
        return found.TryGet(key.Span, out var record) ? record : null;
    }

    /// <inheritdoc/>
    public async ValueTask<IStateSnapshot> ReadAsync(string table, IReadOnlyList<RecordRange> ranges, CancellationToken cancellationToken)
    {
        var request = new ScanRequest { Table = table, Ranges = { ranges.Select(Encode) } };
        return FetchedRecords.Of(ranges, await NoteAsync(access.ScanAsync(group, request, cancellationToken)).ConfigureAwait(false));
    }

    /// <inheritdoc/>
    /// <remarks>Always reads linearizably: another silo may answer this time, and its replica may be behind the first one.</remarks>
    public ValueTask<IStateSnapshot> ReadAgainAsync(string table, IReadOnlyList<RecordRange> ranges, CancellationToken cancellationToken) => ReadAsync(table, ranges, cancellationToken);

    /// <inheritdoc/>
    public async IAsyncEnumerable<RecordPage> ScanAsync(RecordScan scan, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var request = new ScanRequest
        {
            Table = scan.Table,
            Ranges = { scan.Ranges.Select(Encode) },
            Paged = new() { ValuesAfter = scan.ValuesAfter, SmallBytes = scan.SmallBytes, PastFences = scan.PastFences },
        };
        request.Paged.WaitSeconds = scan.WaitSeconds;
        using var watch = scan.WaitSeconds > 0 ? access.EnterWatch() : null;
        if (scan.Subject is var (provider, table, key))
        {
            (request.Paged.SubjectProvider, request.Paged.SubjectTable) = (provider, table);
            request.Paged.SubjectKey = UnsafeByteOperations.UnsafeWrap(key);
        }

        await foreach (var reply in access.StreamAsync(group, request, cancellationToken).ConfigureAwait(false))
            yield return AccessScans.Decode(reply);
    }

    /// <inheritdoc/>
    public async ValueTask<ReadOnlyMemory<byte>> QueryAsync(CollectionQuery query, CancellationToken cancellationToken)
    {
        var request = new QueryRequest
        {
            Read = ReadOf(query.Header, query.Consistency, query.MaxStaleness),
            Payload = UnsafeByteOperations.UnsafeWrap(query.Payload),
        };
        var response = await AskAsync(new AccessRequest { Query = request }, cancellationToken).ConfigureAwait(false);
        return response.KindCase == AccessResponse.KindOneofCase.Answer ? response.Answer.Memory : throw Unexpected();
    }

    /// <inheritdoc/>
    public IDisposable WatchJournal(ReadOnlySpan<byte> journal, Action<long> changed) => _journals.Subscribe(journal, changed);

    /// <inheritdoc/>
    public bool TryReadReplica(byte[] state, out StateRecord record)
    {
        record = default;
        return false;
    }

    /// <inheritdoc/>
    public async ValueTask<StateRecord> ReadStateAsync(byte[] state, ReadConsistency consistency, TimeSpan? maxStaleness, CancellationToken cancellationToken)
    {
        var read = ReadOf(state, consistency, maxStaleness);
        var response = await AskAsync(new AccessRequest { Read = read }, cancellationToken).ConfigureAwait(false);
        return response.Read is { Records: [var record] } ? new(record.Value.Memory, record.Version) : throw Unexpected();
    }

    /// <inheritdoc/>
    public async ValueTask<LeasedRecord> ReadLeasedAsync(byte[] state, StateRecord known, CancellationToken cancellationToken)
    {
        var read = ReadOf(state, ReadConsistency.Linearizable, maxStaleness: null);
        read.LeasedVersion = known.Version;
        var response = await AskAsync(new AccessRequest { Read = read }, cancellationToken).ConfigureAwait(false);
        return response.Read is { Records: [var record] } reply
            ? new(record.Version == known.Version ? known : new(record.Value.Memory, record.Version), reply.Lease.Memory)
            : throw Unexpected();
    }

    /// <inheritdoc/>
    public async ValueTask<RecordedChange> ReadStateAtAsync(byte[] state, GroupVersion version, CancellationToken cancellationToken)
    {
        var request = new AccessRequest { ReadAt = new ReadAtRequest { Key = UnsafeByteOperations.UnsafeWrap(state), Version = version.Number } };
        var response = await AskAsync(request, cancellationToken).ConfigureAwait(false);
        try
        {
            return ChangeFormat.Decode(response.Change ?? throw Unexpected());
        }
        catch (InvalidDataException error)
        {
            throw new ReplicationConfigurationException(error.Message, error.InnerException);
        }
    }

    /// <inheritdoc/>
    public IAsyncEnumerable<IReadOnlyList<RecordedChange>> WatchStates(byte[]? state, GroupVersion? fromVersion) =>
        CreateWatch(state).RunAsync(fromVersion, CancellationToken.None);

    /// <summary>Creates a watch that also reports where it has started.</summary>
    public RemoteWatch CreateWatch(byte[]? state) => new(access, group, state, Own, time);

    /// <inheritdoc/>
    public ValueTask DisposeAsync() => _journals.DisposeAsync();

    private static ReplicationUnavailableException Unexpected() => new("The silo answered a read with a response that this version does not know.");


    private static ReadRequest ReadOf(byte[] key, ReadConsistency consistency, TimeSpan? maxStaleness)
    {
        var read = new ReadRequest
        {
            Keys = { UnsafeByteOperations.UnsafeWrap(key) },
            Consistency = consistency switch
            {
                ReadConsistency.Linearizable => Consistency.Linearizable,
                ReadConsistency.Lease => Consistency.Lease,
                ReadConsistency.Stale => Consistency.Stale,
                _ => throw new ArgumentOutOfRangeException(nameof(consistency), consistency, "Unknown consistency."),
            },
        };
        if (maxStaleness is { } limit)
            read.MaxStalenessTicks = limit.Ticks;
        return read;
    }

    private static KeyRange Encode(RecordRange range)
    {
        var encoded = new KeyRange { First = UnsafeByteOperations.UnsafeWrap(range.First), MaxRecords = (uint)range.MaxRecords };
        encoded.Descending = range.IsDescending;
        if (range.End is { } end)
            encoded.End = UnsafeByteOperations.UnsafeWrap(end);
        if (range.Counting is var (skippedBytes, separator))
            encoded.Counting = new() { SkippedBytes = (uint)skippedBytes, Separator = UnsafeByteOperations.UnsafeWrap(separator) };
        return encoded;
    }

    private ValueTask<AccessResponse> AskAsync(AccessRequest request, CancellationToken cancellationToken) => NoteAsync(access.AskAsync(group, request, cancellationToken));

    private async ValueTask<T> NoteAsync<T>(ValueTask<T> access)
    {
        try
        {
            var answer = await access.ConfigureAwait(false);
            _isUnanswered = false;
            return answer;
        }
        catch (Exception error) when (error is ReplicationUnavailableException or OperationCanceledException)
        {
            _isUnanswered = true;
            throw;
        }
    }
}
