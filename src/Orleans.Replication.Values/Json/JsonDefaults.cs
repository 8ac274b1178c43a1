using System.Runtime.ExceptionServices;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// Orleans' JSON serializer follows an application's <see cref="JsonConvert.DefaultSettings"/>, but ignores them with
/// streams. They can rename members, so a state that is read in the other way loses those. New states always follow
/// the defaults. A stored state may be of either kind, and its names show which.
/// </summary>
/// <remarks>
/// Usually, each stored name has a member, and one reading decides. Otherwise, both readings are serialized again, to count
/// their names. That runs getters, which may throw or change their object. So it uses copies, and ignores their errors.
/// </remarks>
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
        if (TryReadWhole(json, stored, out T? value))
            return value;
        ExceptionDispatchInfo? failure = null;
        try
        {
            value = json.Deserialize<T>(stored);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            failure = ExceptionDispatchInfo.Capture(error);
        }

        try
        {
            // An error must not turn into a state with missing members.
            var lost = failure is null ? CountLost(json, stored) : 1;
            if (lost > 0 && await CountLostWithoutDefaultsAsync().ConfigureAwait(false) < lost)
                return await ReadWithoutDefaultsAsync().ConfigureAwait(false);
        }
        catch (Exception error) when (error is not (OutOfMemoryException or OperationCanceledException))
        {
            // Nothing shows that the state was written without the defaults.
        }

        failure?.Throw();
        return value;

        static int CountLost(JsonGrainStorageSerializer json, BinaryData stored)
        {
            var copy = new Copy(json.Deserialize<T>(stored), typeof(T));
            return copy.CountLost(stored, json.Serialize(copy));
        }

        ValueTask<T?> ReadWithoutDefaultsAsync() =>
            JsonContracts.WithoutDefaults(() => json.DeserializeAsync<T>(stored.ToStream(), cancellationToken));

        async Task<int> CountLostWithoutDefaultsAsync()
        {
            using var written = new MemoryStream();
            var copy = new Copy(await ReadWithoutDefaultsAsync().ConfigureAwait(false), typeof(T));
            await JsonContracts.WithoutDefaults(() => json.SerializeAsync(copy, written, cancellationToken))
                .ConfigureAwait(false);
            return copy.CountLost(stored, new(written.ToArray()));
        }
    }

    /// <summary>Reads a state with the defaults, if that certainly finds a member for each stored name.</summary>
    private static bool TryReadWhole<T>(JsonGrainStorageSerializer json, BinaryData stored, out T? value)
    {
        value = default;

        // A converter gets a number that is parsed already, and may have lost digits.
        if (stored.ToMemory().Span is not [(byte)'{' or (byte)'[', ..])
            return false;
        try
        {
            if (json.Deserialize<Whole<T>>(stored) is not { IsCertain: true } whole)
                return false;
            value = (T?)whole.Value;
            return true;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return false;
        }
    }

    /// <summary>A reading that fails at a name without a member.</summary>
    /// <remarks>Only a converter gets the provider's serializer with its settings. It is a new one for each state.</remarks>
    private abstract class Whole
    {
        public object? Value { get; set; }

        public bool IsCertain { get; set; }
    }

    [JsonConverter(typeof(WholeReader))]
    private sealed class Whole<T> : Whole;

    private sealed class WholeReader : JsonConverter
    {
        public override bool CanConvert(Type objectType) => true;

        public override object ReadJson(JsonReader reader, Type objectType, object? existingValue, JsonSerializer serializer)
        {
            var whole = (Whole)Activator.CreateInstance(objectType)!;
            var doubts = new Doubts(serializer.ContractResolver, JsonConvert.DefaultSettings?.Invoke()?.Converters ?? []);
            serializer.MissingMemberHandling = MissingMemberHandling.Error;
            serializer.Converters.Insert(0, doubts);
            serializer.Error += (_, _) => doubts.HasAny = true;
            whole.Value = serializer.Deserialize(reader, objectType.GenericTypeArguments[0]);
            whole.IsCertain = !doubts.HasAny && serializer.ContractResolver is not JsonContracts { ErrorHandler: not null };
            return whole;
        }

        public override void WriteJson(JsonWriter writer, object? value, JsonSerializer serializer) =>
            throw new NotSupportedException();
    }

    /// <summary>Converts nothing, but is asked about each type. It notes those that can skip a name without an error.</summary>
    private sealed class Doubts(IContractResolver contracts, IList<JsonConverter> defaults) : JsonConverter
    {
        public bool HasAny { get; set; }

        public override bool CanConvert(Type objectType)
        {
            HasAny = HasAny || contracts.ResolveContract(objectType) switch
            {
                JsonPrimitiveContract => false,
                JsonObjectContract { MissingMemberHandling: MissingMemberHandling.Ignore } or { OnErrorCallbacks.Count: > 0 } => true,
                _ => defaults.Any(converter => converter.CanConvert(objectType)),
            };
            return false;
        }

        public override object ReadJson(JsonReader reader, Type objectType, object? existingValue, JsonSerializer serializer) =>
            throw new NotSupportedException();

        public override void WriteJson(JsonWriter writer, object? value, JsonSerializer serializer) =>
            throw new NotSupportedException();
    }

    /// <summary>A reading that is serialized only for its names. A member whose getter throws counts as found.</summary>
    [JsonConverter(typeof(CopyWriter))]
    private sealed class Copy(object? value, Type type)
    {
        private readonly HashSet<string> _failed = [];

        public void Write(JsonWriter writer, JsonSerializer serializer)
        {
            (serializer.DefaultValueHandling, serializer.NullValueHandling) =
                (DefaultValueHandling.Include, NullValueHandling.Include);
            serializer.Error += (_, failure) =>
            {
                _failed.Add($"{failure.ErrorContext.Member}");
                failure.ErrorContext.Handled = true;
            };
            serializer.Serialize(writer, value, type);
        }

        public int CountLost(BinaryData stored, BinaryData written) =>
            NamesIn(stored).Except(NamesIn(written).Concat(_failed)).Count();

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

    private sealed class CopyWriter : JsonConverter<Copy>
    {
        public override void WriteJson(JsonWriter writer, Copy? value, JsonSerializer serializer) =>
            value!.Write(writer, serializer);

        public override Copy ReadJson(
            JsonReader reader, Type objectType, Copy? existingValue, bool hasExistingValue, JsonSerializer serializer) =>
            throw new NotSupportedException();
    }
}
