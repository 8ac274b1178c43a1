using System.Collections;
using System.Globalization;
using System.Text;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Internals;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// Gives our reading to code that only has the JSON settings: the target of a migration out, or an application that calls
/// the serializer of a provider's options. It copies the outermost object, because a correction must read it again.
/// </summary>
/// <param name="own">The application's converter whose place this one takes, or a <see cref="StackOrder"/>. It writes.</param>
internal sealed class RecordConverter(JsonContracts contracts, SharedObjects shared, JsonInternals internals, JsonConverter? own)
    : JsonConverter
{
    /// <summary>Newtonsoft.Json asks this before each object and collection. So the write can end here if the stack is nearly full.</summary>
    public override bool CanWrite => !JsonWatch.MayGoDeeper() || own is { CanWrite: true };

    public override bool CanConvert(Type objectType) => true;

    public override void WriteJson(JsonWriter writer, object? value, JsonSerializer serializer)
    {
        if (JsonWatch.IsCut)
            writer.WriteNull();
        else
            own!.WriteJson(writer, value, serializer);
    }

    public override object? ReadJson(JsonReader reader, Type objectType, object? existingValue, JsonSerializer serializer)
    {
        if (reader.TokenType is not (JsonToken.StartObject or JsonToken.StartArray))
        {
            var plain = Copy(serializer, reader);
            plain.ContractResolver = JsonProbe.Plain;
            return plain.Deserialize(reader, objectType);
        }

        if (existingValue is not (null or ValueType) && !shared.Contains(existingValue)
            && (existingValue is not IEnumerable || JsonProbe.IsFillable(existingValue)))
        {
            return own is { CanRead: true }
                ? own.ReadJson(reader, objectType, existingValue, serializer)
                : Fill(existingValue, reader, serializer);
        }

        using var record = new JsonRecord(Encoding.UTF8.GetBytes(TextOf(reader)), objectType, () => Copy(serializer, reader));
        var reading = contracts.Read(record);
        foreach (var (id, value) in reader.Depth > 0 ? reading.Ids : [])
            serializer.ReferenceResolver!.AddReference(serializer, id, value);
        return reading.Value;
    }

    /// <summary>The caller fills an object of its own, as <c>PopulateObject</c> does. That can be done only once.</summary>
    private object? Fill(object existing, JsonReader reader, JsonSerializer serializer)
    {
        if (JsonProbe.IsList(existing))
            ((IList)existing).Clear();
        var holder = new Holder { Value = existing };
        using var text = new JsonTextReader(new StringReader($$"""{"{{nameof(Holder.Value)}}":{{TextOf(reader)}}}"""))
        {
            DateParseHandling = reader.DateParseHandling,
            DateTimeZoneHandling = reader.DateTimeZoneHandling,
            FloatParseHandling = reader.FloatParseHandling,
            MaxDepth = reader.MaxDepth,
        };
        serializer.Populate(text, holder);
        return holder.Value;
    }

    /// <summary>Copies the object or list at which the reader stands. Dates and numbers keep their text.</summary>
    private string TextOf(JsonReader reader)
    {
        var dates = reader.DateParseHandling;
        var floats = reader.FloatParseHandling;
        var depth = reader.Depth;
        reader.DateParseHandling = DateParseHandling.None;
        reader.FloatParseHandling = FloatParseHandling.Double;
        using var text = new StringWriter(CultureInfo.InvariantCulture);
        using var writer = new JsonTextWriter(text);
        writer.WriteToken(reader, writeChildren: false);
        do
        {
            if (!reader.Read())
                throw new JsonSerializationException($"The JSON ends inside an object. Path '{reader.Path}'.");
            if (reader is JsonTextReader { TokenType: JsonToken.Float } stored)
                writer.WriteRawValue(internals.DigitsOf(stored));
            else
                writer.WriteToken(reader.TokenType, reader.Value);
        }
        while (reader.Depth > depth);
        reader.DateParseHandling = dates;
        reader.FloatParseHandling = floats;
        return text.ToString();
    }

    /// <summary>The caller's serializer may serve other threads, so it must not be changed.</summary>
    private JsonSerializer Copy(JsonSerializer from, JsonReader reader)
    {
        var copy = JsonSerializer.Create(new()
        {
            ConstructorHandling = from.ConstructorHandling,
            Context = from.Context,
            ContractResolver = contracts,
            Converters = from.Converters,
            Culture = from.Culture,
            DateFormatHandling = from.DateFormatHandling,
            DateParseHandling = reader.DateParseHandling,
            DateTimeZoneHandling = reader.DateTimeZoneHandling,
            DefaultValueHandling = from.DefaultValueHandling,
            Error = contracts.ErrorHandler,
            FloatParseHandling = reader.FloatParseHandling,
            MaxDepth = reader.MaxDepth,
            MetadataPropertyHandling = from.MetadataPropertyHandling,
            MissingMemberHandling = from.MissingMemberHandling,
            NullValueHandling = from.NullValueHandling,
            ObjectCreationHandling = from.ObjectCreationHandling,
            PreserveReferencesHandling = from.PreserveReferencesHandling,
            ReferenceResolverProvider = contracts.ReferenceProvider,
            SerializationBinder = from.SerializationBinder,
            TraceWriter = from.TraceWriter,
            TypeNameAssemblyFormatHandling = from.TypeNameAssemblyFormatHandling,
            TypeNameHandling = from.TypeNameHandling,
        });
        if (reader.DateFormatString is { } format)
            copy.DateFormatString = format;
        copy.ReferenceResolver = new OuterReferences(copy.ReferenceResolver!, from);
        return copy;
    }

    /// <summary>Also finds the objects that the caller has read before this one.</summary>
    private sealed class OuterReferences(IReferenceResolver inner, JsonSerializer outer) : IReferenceResolver
    {
        public object ResolveReference(object context, string reference) =>
            inner.ResolveReference(context, reference) ?? outer.ReferenceResolver!.ResolveReference(outer, reference);

        public void AddReference(object context, string reference, object value) => inner.AddReference(context, reference, value);

        public string GetReference(object context, object value) => inner.GetReference(context, value);

        public bool IsReferenced(object context, object value) => inner.IsReferenced(context, value);
    }

    private sealed class Holder
    {
        [JsonConverter(typeof(NoConverter))]
        public object? Value { get; set; }
    }

    /// <summary>Hides other converters from one member.</summary>
    private sealed class NoConverter : JsonConverter
    {
        public override bool CanRead => false;

        public override bool CanConvert(Type objectType) => true;

        public override object ReadJson(JsonReader reader, Type objectType, object? existingValue, JsonSerializer serializer) =>
            throw new NotSupportedException();

        public override void WriteJson(JsonWriter writer, object? value, JsonSerializer serializer) =>
            throw new NotSupportedException();
    }
}
