using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Tables;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams.Reading;

/// <summary>Reads and saves the positions of a provider's queues.</summary>
internal sealed class StreamPositions(string provider, int queues, RaftGroup group)
{
    /// <summary>
    /// Returns the version up to which the events of a queue were delivered, from this replica. After a change of the number of queues, this is the lowest position of the previous queues. Null if no
    /// position was saved.
    /// </summary>
    /// <exception cref="RaftException">The replica is out of service.</exception>
    public long? Find(QueueId queue)
    {
        using var snapshot = group.OpenSnapshot(StreamPositionTable.TableName);
        if (snapshot.TryGet(KeyOf(queue), out var own))
            return StreamPositionTable.Decode(own.Value);
        long? least = null;
        foreach (var (_, other) in snapshot.Scan(StreamPositionTable.Provider(provider)))
            least = Math.Min(least ?? long.MaxValue, StreamPositionTable.Decode(other.Value));
        return least;
    }

    /// <summary>Saves the current version for each queue without a position. From then on, no change is missed, even if an agent starts to read much later.</summary>
    /// <exception cref="RaftException">Some queues may still have no position.</exception>
    public async Task BeginAsync(IEnumerable<QueueId> all, CancellationToken cancellationToken)
    {
        // Positions are never deleted. So a position in this replica is valid, and the leader is not asked.
        var missing = all.Where(queue => Find(queue) is null).ToList();
        if (missing.Count == 0)
            return;
        await group.ReadBarrierAsync(cancellationToken).ConfigureAwait(false);
        var now = group.Tables.OfType<IStatesTable>().Single().History.Published;
        foreach (var queue in missing.Where(queue => Find(queue) is null))
            await SaveAsync(queue, now, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Saves the position of a queue, unless the stored position is higher.</summary>
    /// <exception cref="RaftException">The position may not have been saved.</exception>
    public ValueTask<CommandResult> SaveAsync(QueueId queue, long version, CancellationToken cancellationToken) =>
        group.ProposeAsync(new Command(StreamPositionTable.TableName, KeyOf(queue), StreamPositionTable.Encode(version)), cancellationToken);

    private byte[] KeyOf(QueueId queue) => StreamPositionTable.Queue(provider, queues, queue.GetNumericId());
}

/// <summary>The positions of the queues of stream providers, as versions. A position never decreases, so nothing is lost when two agents briefly have the same queue.</summary>
internal sealed class StreamPositionTable() : ProviderTable<long>(TableName), IPipelinedTable
{
    /// <summary>The table's name.</summary>
    public const string TableName = "stream-positions";

    /// <summary>Gives every group this table.</summary>
    public static void Register(IServiceCollection services) =>
        GroupTables.Register(services, (_, _) => new StreamPositionTable());

    /// <summary>The prefix of the keys of a provider's queues.</summary>
    public static byte[] Provider(string provider) => FieldWriter.Key().Text(provider).ToKey();

    /// <summary>The key of a queue.</summary>
    /// <param name="provider">The provider's name.</param>
    /// <param name="queues">The provider's number of queues.</param>
    /// <param name="queue">The number of this queue.</param>
    public static byte[] Queue(string provider, int queues, uint queue) => FieldWriter.Key().Text(provider).UInt32((uint)queues).UInt32(queue).ToKey();

    /// <summary>Encodes a position, as the record and as the command that writes it.</summary>
    public static byte[] Encode(long version) => FieldWriter.Record().Int64(version).ToArray();

    /// <summary>Decodes a record.</summary>
    /// <exception cref="UnreadableStateException">The record has another format.</exception>
    public static long Decode(ReadOnlyMemory<byte> record) => FieldReader.Record(record).Int64();

    /// <inheritdoc/>
    protected override long Decode(ref FieldReader payload) => payload.Int64();

    /// <inheritdoc/>
    protected override bool Validate(in long command, FieldReader key)
    {
        key.Skip();
        key.UInt32();
        key.UInt32();
        return key.IsEnd && command >= 0;
    }

    /// <inheritdoc/>
    protected override CommandOutcome Apply(in long command, in CommandContext context, IStateTransaction state)
    {
        if (!state.TryGet(context.Key, out var current) || Decode(current.Value) < command)
            state.Put(context.Key, context.Payload.Span);
        return CommandOutcome.Ok();
    }

    /// <inheritdoc/>
    /// <remarks>The table is small: one number for each queue. Without saved positions, many events would be delivered again.</remarks>
    protected override bool RunsOnFullDisk(in long command) => true;
}
