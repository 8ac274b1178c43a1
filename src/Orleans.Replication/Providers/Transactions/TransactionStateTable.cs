using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Transactions;

/// <summary>
/// The transactional states of a group. Each state has a header, a record for the committed state, and a record for each prepared state. So a change writes only the changed records, and a commit moves
/// the prepared state without sending it again.
/// </summary>
internal sealed class TransactionStateTable() : ProviderTable<TransactionalChange>(TableName), IRemoteTable, IPipelinedTable
{
    /// <summary>The table's name.</summary>
    public const string TableName = "transactions";

    private const byte HeaderKind = 1;
    private const byte CommittedKind = 2;
    private const byte PreparedKind = 3;

    /// <summary>Gives every group this table.</summary>
    public static void Register(IServiceCollection services) =>
        GroupTables.Register(services, (_, _) => new TransactionStateTable());

    /// <summary>The key of the header, which is also the key of every command.</summary>
    /// <exception cref="ArgumentException">The names are too long.</exception>
    public static byte[] Header(string provider, GrainId grain, string stateName) => FieldWriter.Key().Text(provider).Grain(grain).Text(stateName).Byte(HeaderKind).ToKey();

    /// <summary>The key of the committed state.</summary>
    public static byte[] Committed(ReadOnlySpan<byte> header) => FieldWriter.Key().Rest(header[..^1]).Byte(CommittedKind).ToArray();

    /// <summary>The key of a prepared state. As the start of a range, it includes this sequence number and all higher ones.</summary>
    public static byte[] Prepared(ReadOnlySpan<byte> header, long sequence) => FieldWriter.Key().Rest(header[..^1]).Byte(PreparedKind).Int64(sequence).ToArray();

    /// <summary>The end of the key range of the prepared states, exclusive.</summary>
    public static byte[] EndOfPrepared(ReadOnlySpan<byte> header) => FieldWriter.Key().Rest(header[..^1]).Byte(PreparedKind + 1).ToArray();

    /// <inheritdoc/>
    public override void NameRecords(ReadOnlySpan<byte> key, ReadOnlyMemory<byte> payload, INeededRecords needed)
    {
        var reader = FieldReader.Record(payload);
        var command = Decode(ref reader);
        foreach (var prepared in command.Prepare)
            needed.Add(Prepared(key, prepared.Sequence));
        if (command.CommitUpTo is not { } commit)
            return;
        needed.Add(Prepared(key, commit));
        needed.Add(Committed(key));
    }

    /// <inheritdoc/>
    protected override TransactionalChange Decode(ref FieldReader payload) => TransactionalChange.Decode(ref payload);

    /// <inheritdoc/>
    protected override bool Validate(in TransactionalChange command, FieldReader key)
    {
        key.Skip();
        key.SkipGrain();
        key.Skip();
        return key.Left == 1 && key.Byte() == HeaderKind
            && (command.CommitUpTo ?? 0) >= 0 && (command.AbortAfter ?? 0) >= 0 && command.Prepare.All(prepared => prepared.Sequence > 0);
    }

    /// <inheritdoc/>
    protected override CommandOutcome Apply(in TransactionalChange command, in CommandContext context, IStateTransaction state)
    {
        var key = context.Key;
        var committed = state.TryGet(key, out var record) ? TransactionalHeader.Decode(record.Value).Committed : 0;

        // The order matters: an aborted sequence number can be prepared again in the same command, and a prepared state can be committed in the same command.
        if (command.AbortAfter is { } aborted)
            Remove(After(key, aborted), EndOfPrepared(key), state);
        foreach (var prepared in command.Prepare)
        {
            if (prepared.Sequence > committed)
                state.Put(Prepared(key, prepared.Sequence), prepared.Encode());
        }

        if (command.CommitUpTo is { } commit && commit > committed)
        {
            if (!state.TryGet(Prepared(key, commit), out var prepared))
                return CommandOutcome.Rejected();
            state.Put(Committed(key), FieldWriter.Record(prepared.Value.Length).Rest(PreparedState.Decode(prepared.Value).State.Span).ToArray());

            // Earlier prepared states are gone. A scan from the start would step over all their deletions.
            Remove(After(key, committed), After(key, commit), state);
            committed = commit;
        }

        state.Put(key, new TransactionalHeader(committed, command.Metadata).Encode());
        return CommandOutcome.Ok();
    }

    /// <inheritdoc/>
    /// <remarks>A command without new prepared states completes a transaction whose states are already on disk.</remarks>
    protected override bool RunsOnFullDisk(in TransactionalChange command) => command.Prepare.Count == 0;

    /// <summary>The lowest key after the key of a prepared state.</summary>
    private static byte[] After(ReadOnlySpan<byte> key, long sequence) => sequence < long.MaxValue ? Prepared(key, sequence + 1) : EndOfPrepared(key);

    private static void Remove(byte[] first, byte[] end, IStateTransaction state)
    {
        // The scan must be complete before records are deleted.
        foreach (var (key, _) in state.ScanRange(first, end).ToList())
            state.Delete(key.Span);
    }
}

/// <summary>
/// A change of a transactional state. The change first removes the aborted states, then adds the prepared ones, then commits. It is rejected if the state to commit was not prepared.
/// </summary>
/// <param name="Metadata">The metadata of the transaction protocol after the change.</param>
/// <param name="Prepare">The states to prepare.</param>
/// <param name="CommitUpTo">Commits the prepared state with this sequence number, and removes earlier prepared states; null to commit nothing.</param>
/// <param name="AbortAfter">Removes the prepared states with higher sequence numbers; null to remove none.</param>
internal sealed record TransactionalChange(ReadOnlyMemory<byte> Metadata, IReadOnlyList<PreparedState> Prepare, long? CommitUpTo, long? AbortAfter)
{
    private const long Nothing = -1;

    /// <summary>Encodes the command.</summary>
    public ReadOnlyMemory<byte> Encode()
    {
        var writer = FieldWriter.Record(Metadata.Length + Prepare.Sum(prepared => prepared.State.Length)).Bytes(Metadata.Span).Int64(CommitUpTo ?? Nothing).Int64(AbortAfter ?? Nothing).Count(Prepare.Count);
        foreach (var prepared in Prepare)
            writer.Int64(prepared.Sequence).Bytes(prepared.Transaction.Span).Bytes(prepared.State.Span);
        return writer.WrittenMemory;
    }

    /// <summary>Decodes the command.</summary>
    public static TransactionalChange Decode(ref FieldReader reader)
    {
        var (metadata, commit, abort) = (reader.Bytes(), reader.Int64(), reader.Int64());
        var prepare = new PreparedState[reader.Count()];
        for (var i = 0; i < prepare.Length; i++)
            prepare[i] = new(reader.Int64(), reader.Bytes(), reader.Bytes());
        return new(metadata, prepare, commit == Nothing ? null : commit, abort == Nothing ? null : abort);
    }
}

/// <summary>A prepared state.</summary>
/// <param name="Sequence">The sequence number, which is also in the key of the record.</param>
/// <param name="Transaction">The transaction that prepared the state (<see cref="PreparedTransaction"/>).</param>
/// <param name="State">The state, serialized by the provider's serializer.</param>
internal sealed record PreparedState(long Sequence, ReadOnlyMemory<byte> Transaction, ReadOnlyMemory<byte> State)
{
    /// <summary>Encodes the record.</summary>
    public byte[] Encode() => FieldWriter.Record(Transaction.Length + State.Length).Int64(Sequence).Bytes(Transaction.Span).Rest(State.Span).ToArray();

    /// <summary>Decodes the record.</summary>
    /// <exception cref="UnreadableStateException">The record has another format.</exception>
    public static PreparedState Decode(ReadOnlyMemory<byte> record)
    {
        var reader = FieldReader.Record(record);
        return new(reader.Int64(), reader.Bytes(), reader.Rest());
    }
}

/// <summary>The header record of a transactional state. Its version is the etag.</summary>
/// <param name="Committed">The sequence number of the committed state; 0 if there is none.</param>
/// <param name="Metadata">The metadata of the transaction protocol.</param>
internal readonly record struct TransactionalHeader(long Committed, ReadOnlyMemory<byte> Metadata)
{
    /// <summary>Encodes the record.</summary>
    public byte[] Encode() => FieldWriter.Record().Int64(Committed).Rest(Metadata.Span).ToArray();

    /// <summary>Decodes the record.</summary>
    /// <exception cref="UnreadableStateException">The record has another format.</exception>
    public static TransactionalHeader Decode(ReadOnlyMemory<byte> record)
    {
        var reader = FieldReader.Record(record);
        return new(reader.Int64(), reader.Rest());
    }
}
