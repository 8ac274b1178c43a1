using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Model;

/// <summary>
/// How the refusal of a unique index travels. A leader's answer has a code and one text, so the text is <c>index: sentence</c>.
/// The answer of a silo to a client has a field for the index.
/// </summary>
internal static class DuplicateRefusal
{
    /// <summary>No name of an index has it.</summary>
    private const string Separator = ": ";

    public static CommandRefusal Of(string index, string? advice) =>
        new($"{index}{Separator}Another state has this key of the unique index '{index}'. {advice}".TrimEnd(), (int)RefusalCode.Duplicate);

    /// <summary>Creates the exception for a command that the leader has refused.</summary>
    public static ReplicationException ToError(Raft.CommandFailedException failed) =>
        failed.Code == (int)RefusalCode.Duplicate && failed.Reason.Split(Separator, 2) is [var index, var sentence]
            ? ToError(failed.Message.Replace(failed.Reason, sentence, StringComparison.Ordinal), failed.Code, index)
            : ToError(failed.Message, failed.Code, index: "");

    /// <summary>Creates the exception for a rejected request, whatever its reason is.</summary>
    /// <param name="index">Empty if the answer names none.</param>
    public static ReplicationException ToError(string message, int code, string index) =>
        index.Length > 0
            ? new DuplicateKeyException(message, index).WithCode((int)RefusalCode.Duplicate)
            : new OperationRejectedException(message).WithCode(code);
}
