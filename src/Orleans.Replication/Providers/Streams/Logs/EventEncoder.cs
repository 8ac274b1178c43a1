using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.States;
using Orleans.Replication.Serialization.Values;
using Orleans.Serialization;

namespace Orleans.Replication.Providers.Streams.Logs;

/// <summary>Serializes the parts of an <see cref="EventBatch"/>, and refuses what no subscriber could read.</summary>
internal static class EventEncoder
{
    /// <param name="values">The application's objects in the part.</param>
    /// <param name="checks">Null to decode only what is deeply nested.</param>
    /// <exception cref="ArgumentException">The part cannot be read again.</exception>
    public static byte[] Encode<T>(T part, IEnumerable<object?> values, string kind, Serializer serializer, WriteChecks? checks)
    {
        var writer = FieldWriter.Key();
        Nesting.SerializeGuarded(serializer, part, writer, kind);
        var bytes = writer.ToArray();

        // Events have no limit of levels. Deep ones must only fit on the stack. Each level has two bytes or more.
        var isDeep = bytes.Length > 2 * Nesting.MaxDepth && Nesting.DepthOf(bytes) > Nesting.MaxDepth;
        if (!isDeep && !values.Any(value => checks?.IsDue(WriteChecks.ClassOf(value)) == true))
            return bytes;
        var classes = values.Select(WriteChecks.ClassOf).Distinct().ToList();
        try
        {
            var sessions = serializer.SessionPool;
            var read = isDeep
                ? BinaryDecoder.DecodeGuarded(sessions, sessions.CodecProvider.GetCodec<T>(), bytes)
                : BinaryDecoder.Decode<T>(sessions, bytes);
            classes.ForEach(type => checks?.Pass(type));
            checks?.Compare(part, bytes, read);
            return bytes;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            classes.ForEach(type => checks?.Fail(type));
            throw UnreadableWrite.ToError($"{kind} ({string.Join(", ", classes)})", error);
        }
    }
}
