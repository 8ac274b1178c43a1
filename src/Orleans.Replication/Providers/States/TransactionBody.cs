using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Tables;

namespace Orleans.Replication.Providers.States;

/// <summary>The body of a <see cref="StateCommandKind.Transact"/> command: <c>number of conditions | conditions | number of steps | steps</c>.</summary>
/// <param name="Conditions">The conditions, which are checked before the steps.</param>
/// <param name="Steps">The steps, in the order in which they run.</param>
internal sealed record TransactionBody(IReadOnlyList<TransactionBody.Condition> Conditions, IReadOnlyList<TransactionBody.Step> Steps)
{
    private const long Exists = -1;

    /// <summary>
    /// Precedes the body of a step that <see cref="Step.Cancels"/>. In Orleans' format, it is an empty object of a class that
    /// does not exist: <c>tag | version | hash | length | name | end</c>. A leader before 0.5.0 takes it for an operation of a
    /// later build, and refuses the whole transaction. So the step needs no cluster version.
    /// </summary>
    private static readonly byte[] CancelMark = [0x30, 1, 0, 0, 0, 0, (30 << 1) | 1, .. "GroupTransaction.ApplyOrCancel"u8, 0xE0];

    private static readonly byte[] CancelMarkOfCollection = [(byte)CollectionRequest.Apply, .. CancelMark];

    /// <summary>A condition for one state: <c>key | version</c>.</summary>
    /// <param name="Key">The key of the state.</param>
    /// <param name="Version">The required version, or 0 if the state must not exist; null if the state must exist, with any version.</param>
    public readonly record struct Condition(ReadOnlyMemory<byte> Key, long? Version);

    /// <summary>A change of one state: <c>kind | key | body</c>. The kind and the body are the same as in a command that changes only this state.</summary>
    public readonly record struct Step(StateCommandKind Kind, ReadOnlyMemory<byte> Key, ReadOnlyMemory<byte> Body)
    {
        /// <summary>True for an operation that cancels the transaction if it returns false.</summary>
        public bool Cancels { get; init; }
    }

    /// <summary>Appends the body to a command.</summary>
    public void Write(FieldWriter writer)
    {
        writer.Count(Conditions.Count);
        foreach (var (key, version) in Conditions)
            writer.Bytes(key.Span).Int64(version ?? Exists);
        writer.Count(Steps.Count);
        foreach (var step in Steps)
        {
            writer.Byte((byte)step.Kind).Bytes(step.Key.Span)
                .Bytes(step.Cancels ? [.. MarkOf(step.Kind)!, .. step.Body.Span] : step.Body.Span);
        }
    }

    /// <summary>Decodes a body. The result shares the memory of <paramref name="body"/>.</summary>
    /// <exception cref="UnreadableStateException">The body is malformed, or was written by a newer version.</exception>
    public static TransactionBody Parse(ReadOnlyMemory<byte> body)
    {
        var reader = FieldReader.Body(body);
        var conditions = new Condition[reader.Count()];
        for (var i = 0; i < conditions.Length; i++)
        {
            var (key, version) = (reader.Bytes(), reader.Int64());
            conditions[i] = version >= Exists ? new(key, version == Exists ? null : version) : throw new UnreadableStateException("A condition of a transaction is malformed.");
        }

        var steps = new Step[reader.Count()];
        for (var i = 0; i < steps.Length; i++)
        {
            steps[i] = new((StateCommandKind)reader.Byte(), reader.Bytes(), reader.Bytes());
            if (steps[i].Kind is not (StateCommandKind.Apply or StateCommandKind.Write or StateCommandKind.Clear or StateCommandKind.Collection))
                throw new UnreadableStateException($"A transaction has a step of kind {(byte)steps[i].Kind}, which this silo does not know. Update this silo.");
            if (MarkOf(steps[i].Kind) is { } mark && steps[i].Body.Span.StartsWith(mark))
                steps[i] = steps[i] with { Body = steps[i].Body[mark.Length..], Cancels = true };
        }

        return reader.IsEnd ? new(conditions, steps) : throw new UnreadableStateException("A transaction is malformed: bytes follow its last step.");
    }

    private static byte[]? MarkOf(StateCommandKind kind) => kind switch
    {
        StateCommandKind.Apply => CancelMark,
        StateCommandKind.Collection => CancelMarkOfCollection,
        _ => null,
    };
}

/// <summary>The answer to a transaction: <c>format | kind | fields</c>.</summary>
internal sealed record TransactionAnswer
{
    private const byte CommittedKind = 1;
    private const byte ConflictsKind = 2;
    private const byte RejectedKind = 3;
    private const byte CancelledKind = 4;

    /// <summary>The new version of the changed states; 0 if the transaction was not committed.</summary>
    public long Version { get; private init; }

    /// <summary>The result of each step; empty if the step is not an operation.</summary>
    public IReadOnlyList<ReadOnlyMemory<byte>> Results { get; private init; } = [];

    /// <summary>The conditions that were not met: the index of each condition, and the actual version of the state.</summary>
    public IReadOnlyList<(int Condition, long Version)> Conflicts { get; private init; } = [];

    /// <summary>The index of the step whose operation was rejected, and its <see cref="Groups.States.Rejection"/>.</summary>
    public (int Step, ReadOnlyMemory<byte> Rejection)? Rejected { get; private init; }

    /// <summary>The index of the step whose operation has cancelled the transaction.</summary>
    public int? CancelledBy { get; private init; }

    /// <summary>Encodes the answer when a step has cancelled the transaction. Nothing was written.</summary>
    public static CommandOutcome Cancelled(int step) =>
        CommandOutcome.Rejected(FieldWriter.Record().Byte(CancelledKind).Int64(step).ToArray());

    /// <summary>Encodes the answer to a committed transaction.</summary>
    public static CommandOutcome Committed(long version, IReadOnlyList<ReadOnlyMemory<byte>> results)
    {
        var answer = FieldWriter.Record().Byte(CommittedKind).Int64(version).Count(results.Count);
        foreach (var result in results)
            answer.Bytes(result.Span);
        return CommandOutcome.Ok(answer.ToArray());
    }

    /// <summary>Encodes the answer when conditions are not met. Nothing was written.</summary>
    public static CommandOutcome Conflicting(IReadOnlyList<(int Condition, long Version)> conflicts)
    {
        var answer = FieldWriter.Record().Byte(ConflictsKind).Count(conflicts.Count);
        foreach (var (condition, version) in conflicts)
            answer.Int64(condition).Int64(version);
        return CommandOutcome.Rejected(answer.ToArray());
    }

    /// <summary>Encodes the answer when an operation was rejected. Nothing was written.</summary>
    public static CommandOutcome Refused(int step, ReadOnlyMemory<byte> rejection) =>
        CommandOutcome.Rejected(FieldWriter.Record().Byte(RejectedKind).Int64(step).Bytes(rejection.Span).ToArray());

    /// <summary>Decodes an answer.</summary>
    /// <exception cref="UnreadableStateException">The answer was written by another version.</exception>
    public static TransactionAnswer Parse(ReadOnlyMemory<byte> answer)
    {
        var reader = FieldReader.Record(answer);
        switch (reader.Byte())
        {
            case CommittedKind:
                var version = reader.Int64();
                var results = new ReadOnlyMemory<byte>[reader.Count()];
                for (var i = 0; i < results.Length; i++)
                    results[i] = reader.Bytes();
                return new() { Version = version, Results = results };
            case ConflictsKind:
                var conflicts = new (int, long)[reader.Count()];
                for (var i = 0; i < conflicts.Length; i++)
                    conflicts[i] = ((int)reader.Int64(), reader.Int64());
                return new() { Conflicts = conflicts };
            case RejectedKind:
                return new() { Rejected = ((int)reader.Int64(), reader.Bytes()) };
            case CancelledKind:
                return new() { CancelledBy = (int)reader.Int64() };
            default:
                throw new UnreadableStateException("The answer to a transaction has a format that this silo does not know.");
        }
    }
}
