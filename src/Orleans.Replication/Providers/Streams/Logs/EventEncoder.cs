using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.RoundTrips;
using Orleans.Serialization;
using Orleans.Serialization.Session;

namespace Orleans.Replication.Providers.Streams.Logs;

/// <summary>Serializes the parts of an <see cref="EventBatch"/>, and refuses what a subscriber would not get as it is.</summary>
internal static class EventEncoder
{
    /// <param name="values">The application's objects in the part.</param>
    /// <param name="checks">Null to decode only what is deeply nested.</param>
    /// <exception cref="ArgumentException">The part would not come back.</exception>
    public static byte[] Encode<T>(T part, IEnumerable<object?> values, string kind, Serializer serializer, WriteChecks? checks)
    {
        var writer = FieldWriter.Key();
        Nesting.SerializeGuarded(serializer, part, writer, kind);
        var bytes = writer.ToArray();

        // Events have no limit of levels. Deep ones must only fit on the stack. Each level has two bytes or more.
        var isDeep = bytes.Length > 2 * Nesting.MaxDepth && Nesting.DepthOf(bytes) > Nesting.MaxDepth;
        var sessions = serializer.SessionPool;
        if (isDeep || (checks is { IsOn: true } && !checks.Binary.IsProven(part, bytes.Length)))
        {
            var subject = $"{kind} ({string.Join(", ", values.Select(WriteChecks.ClassOf).Distinct())})";
            var copy = Decode<T>(bytes, isDeep, sessions, subject);
            if (checks?.CompareBinary(part, copy) is { } difference)
                throw RefusedWrite.Changed(subject, difference);
        }

        return bytes;
    }

    private static T? Decode<T>(byte[] bytes, bool isDeep, SerializerSessionPool sessions, string subject)
    {
        try
        {
            return isDeep
                ? BinaryDecoder.DecodeGuarded(sessions, sessions.CodecProvider.GetCodec<T>(), bytes)
                : BinaryDecoder.Decode<T>(sessions, bytes);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            throw RefusedWrite.Unreadable(subject, error);
        }
    }
}
