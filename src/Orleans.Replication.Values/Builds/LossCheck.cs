using System.Buffers;
using System.Text;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.States;

namespace Orleans.Replication.Serialization.Builds;

/// <summary>
/// Follows one operation on a leader whose build differs from the caller's. If a value of the caller gets lost, it refuses the
/// operation. If the caller accepts that, it reports the loss instead: <c>result | reason | 0xFE</c>. Not thread-safe.
/// </summary>
/// <param name="nameOperation">Returns the name for an error.</param>
internal sealed class LossCheck(BuildDifferences differences, bool mayLose, Func<string> nameOperation)
{
    /// <summary>No serialized object ends with this byte, and no text has it. So most answers need no further look.</summary>
    private const byte Marker = 0xFE;

    private string? _lost;

    /// <summary>What was dropped from the records that the operation has read. It is still stored.</summary>
    private string? _dropped;

    /// <summary>True if a write of what the operation has read would lose a value of the caller's build.</summary>
    public bool WouldDrop => _dropped is not null;

    /// <summary>Returns the loss that follows the result in a leader's answer; null for none.</summary>
    public static string? ReportIn(ReadOnlySpan<byte> answer) =>
        answer is [.., Marker] && Nesting.Measure(answer).Length is var end && end < answer.Length
            ? Encoding.UTF8.GetString(answer[end..^1])
            : null;

    /// <summary>Checks the operation itself, before it runs.</summary>
    /// <exception cref="OperationNotYetAvailableException">It must not run.</exception>
    public void Begin(ReadOnlyMemory<byte> operation)
    {
        if (differences.Conflict is { } conflict)
            throw new OperationNotYetAvailableException(nameOperation(), conflict);
        Lose(differences.Doubt ?? differences.FindLossInOperation(operation));
    }

    /// <summary>Notes the record of a state or an item that the operation has read.</summary>
    public void Read(in ReadOnlySequence<byte> record) =>
        _dropped ??= differences.Doubt ?? differences.FindLossInState(StateFormat.Body(record));

    /// <summary>Returns the answer for the caller.</summary>
    /// <param name="result">The serialized result.</param>
    /// <param name="writes">True if the operation stores a value. That may be a copy of any value that it has read.</param>
    /// <exception cref="OperationNotYetAvailableException">Its changes must be discarded.</exception>
    public ReadOnlyMemory<byte> End(ReadOnlyMemory<byte> result, bool writes)
    {
        Lose(_lost ?? (writes ? _dropped : null) ?? differences.FindGap(result, isStateWhole: _dropped is null));
        return _lost is null ? result : (byte[])[.. result.Span, .. Encoding.UTF8.GetBytes(_lost), Marker];
    }

    private void Lose(string? reason) =>
        _lost = reason is null || mayLose ? reason : throw new OperationNotYetAvailableException(nameOperation(), reason);
}
