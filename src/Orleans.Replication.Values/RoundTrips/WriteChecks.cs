using Microsoft.Extensions.Logging;
using Orleans.Serialization.Serializers;

namespace Orleans.Replication.Serialization.RoundTrips;

/// <summary>What all kinds of data in a process share to check their writes. Thread-safe.</summary>
/// <param name="isOn">See the option <c>DecodeEveryWrite</c>.</param>
internal sealed class WriteChecks(bool isOn, ICodecProvider codecs, ILogger logger)
{
    public bool IsOn => isOn;

    public LostMembers Warnings { get; } = new(logger);

    public RoundTripCheck Binary => field ??= new(new BinaryFormat(codecs), Warnings);

    public static Type ClassOf<T>(T value) => value?.GetType() ?? typeof(T);

    /// <summary>Compares a binary value with its decoded copy. Returns null if they are equal, or if the checks are off.</summary>
    public ValueDifference? CompareBinary(object? value, object? copy) => isOn ? Binary.Compare(value, copy) : null;
}

/// <summary>The refusals of a value that its serializer writes, but does not give back.</summary>
internal static class RefusedWrite
{
    /// <remarks>It has no inner exception, because Orleans cannot send those of all serializers to a caller.</remarks>
    public static ArgumentException Unreadable(string subject, Exception error, string causes = "") => new(
        $"{subject} could not be read again, so nothing was written. The serializer reports: "
        + $"{string.Join(' ', MessagesOf(error).Distinct())} {causes}".TrimEnd());

    public static ArgumentException Unreadable(string subject, ValueDifference obstacle) =>
        new($"{subject} could not be read again, so nothing was written. {obstacle}");

    public static ArgumentException Changed(string subject, ValueDifference difference) =>
        new($"{subject} would not come back as it is, so nothing was written. {difference}");

    private static IEnumerable<string> MessagesOf(Exception error) =>
        error.InnerException is { } inner ? MessagesOf(inner).Prepend(error.Message) : [error.Message];
}
