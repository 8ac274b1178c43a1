using System.Runtime.ExceptionServices;
using Newtonsoft.Json;
using Orleans.Storage;

namespace Orleans.Replication.Providers.Storage;

/// <summary>
/// Orleans' JSON serializer follows an application's <see cref="JsonConvert.DefaultSettings"/>, but ignores them with
/// streams. They can rename members, so a state that is read in the other way loses those. New states always follow
/// the defaults. A stored state may be of either kind, and its names show which.
/// </summary>
internal static class JsonDefaults
{
    public static bool ApplyTo(IGrainStorageSerializer serializer) =>
        serializer is JsonGrainStorageSerializer && JsonConvert.DefaultSettings is not null;

    /// <summary>Reads a state with the defaults, unless more of its members are found without them.</summary>
    public static async ValueTask<T?> ReadAsync<T>(
        JsonGrainStorageSerializer json, ReadOnlyMemory<byte> state, CancellationToken cancellationToken)
    {
        using var text = new StreamReader(new BinaryData(state).ToStream());
        var stored = new BinaryData(await text.ReadToEndAsync(cancellationToken).ConfigureAwait(false));
        var (value, lost, failure) = (default(T), int.MaxValue, default(Exception));
        try
        {
            value = json.Deserialize<T>(stored);
            if ((lost = CountLost(stored, json.Serialize(value))) == 0)
                return value;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            failure = error;
        }

        try
        {
            using var written = new MemoryStream();
            var plain = await json.DeserializeAsync<T>(stored.ToStream(), cancellationToken).ConfigureAwait(false);
            await json.SerializeAsync(plain, written, cancellationToken).ConfigureAwait(false);

            // An error must not turn into a state with missing members.
            if (CountLost(stored, new(written.ToArray())) < (failure is null ? lost : 1))
                return plain;
        }
        catch (Exception error) when (error is not (OutOfMemoryException or OperationCanceledException))
        {
            // The state was written with the defaults.
        }

        if (failure is not null)
            ExceptionDispatchInfo.Throw(failure);
        return value;
    }

    private static int CountLost(BinaryData stored, BinaryData written) =>
        stored.ToMemory().Span.SequenceEqual(written) ? 0 : NamesIn(stored).Except(NamesIn(written)).Count();

    private static IEnumerable<string> NamesIn(BinaryData json)
    {
        using var reader = new JsonTextReader(new StreamReader(json.ToStream())) { MaxDepth = null };
        while (reader.Read())
        {
            if (reader.TokenType == JsonToken.PropertyName)
                yield return (string)reader.Value!;
        }
    }
}
