using Newtonsoft.Json;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.RoundTrips;
using Orleans.Replication.Serialization.TextJson;
using Orleans.Replication.Serialization.TypeNames;

namespace Orleans.Replication.Serialization.Values;

/// <summary>
/// Refuses each write of one provider that would not come back as it is, for <see cref="ProviderValues"/>. Each method throws an
/// <see cref="ArgumentException"/> for such a value. Thread-safe.
/// </summary>
/// <param name="createCheck">Returns the check for the serializer's settings as they are now.</param>
/// <param name="checks">Null to decode only what is probably unreadable.</param>
internal sealed class ReadBack(ValueCodec codec, Func<WriteChecks, RoundTripCheck> createCheck, WriteChecks? checks, RenamedTypes? renamed)
{
    public RoundTripCheck? RoundTrips => checks is null || field is { Format.IsCurrent: true } ? field : field = createCheck(checks);

    /// <summary>Decodes and compares a value, unless it is proven to come back.</summary>
    public void Check<T>(T value, WrittenValue written, string kind)
    {
        if (IsDoubtful(value, written))
            Read(value, written, kind);
    }

    /// <summary>Like <see cref="Check"/>, for a provider that reads with streams.</summary>
    public async ValueTask CheckAsync<T>(T value, WrittenValue written, string kind, CancellationToken cancellationToken)
    {
        if (!IsDoubtful(value, written))
            return;
        T? copy;
        try
        {
            copy = await JsonWatch.Check(() => codec.DecodeAsync<T>(written.Bytes, cancellationToken).AsTask()).ConfigureAwait(false);
        }
        catch (Exception error) when (error is not (OutOfMemoryException or OperationCanceledException))
        {
            RefuseUnreadable(value, written, kind, error);
            return;
        }

        RequireSame(value, copy, kind);
    }

    /// <summary>Like <see cref="Check"/>, but always decodes. Returns the value that a reader gets.</summary>
    public T? Read<T>(T value, WrittenValue written, string kind)
    {
        T? copy;
        try
        {
            copy = JsonWatch.Check(() => codec.Decode<T>(written.Bytes));
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            RefuseUnreadable(value, written, kind, error);
            return value;
        }

        if (IsDoubtful(value, written))
            RequireSame(value, copy, kind);
        return copy;
    }

    /// <summary>Returns a refusal that names the member at which the serializer has failed; null to pass on its error.</summary>
    public ArgumentException? Explain<T>(T value, string kind, Exception error) =>
        error is NotSupportedException or InvalidOperationException && RoundTrips is { Format: TextJsonFormat } check
        && check.FindObstacle(value) is { } obstacle
            ? new($"{SubjectOf(value, kind)} cannot be stored, so nothing was written. {obstacle}")
            : null;

    private static string SubjectOf<T>(T value, string kind) => $"{kind} ({WriteChecks.ClassOf(value)})";

    private bool IsDoubtful<T>(T value, WrittenValue written) =>
        written.IsSuspect || (checks is { IsOn: true } && RoundTrips?.IsProven(value, written.Bytes.Length) != true);

    private void RequireSame<T>(T value, T? copy, string kind)
    {
        if (checks is { IsOn: true } && RoundTrips?.Compare(value, copy) is { } difference)
            throw RefusedWrite.Changed(SubjectOf(value, kind), difference);
    }

    /// <summary>
    /// Refuses a value that the serializer could not decode. But an application may still write the former name of a class,
    /// so that it can roll back. Only a provider's read finds that class, so such a value passes.
    /// </summary>
    private void RefuseUnreadable<T>(T value, WrittenValue written, string kind, Exception error)
    {
        if (error is JsonSerializationException && !written.IsSuspect && renamed?.HasFormerName(written.Bytes.Span) == true)
            return;

        // The serializer's own advice can lead to a loss. For a JsonElement, it is to allow a type that then comes back empty.
        throw RoundTrips?.FindObstacle(value) is { } obstacle
            ? RefusedWrite.Unreadable(SubjectOf(value, kind), obstacle)
            : RefusedWrite.Unreadable(SubjectOf(value, kind), error, RoundTrips?.Format.UsualCauses ?? "");
    }
}
