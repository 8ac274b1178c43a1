using System.Buffers;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.TypeNames;
using Orleans.Serialization;
using Orleans.Storage;
using Nsj = Newtonsoft.Json;

namespace Orleans.Replication.Data;

/// <summary>
/// Converts stored values to JSON and back. This class knows no type, so it passes on only what is stored as JSON.
/// </summary>
/// <param name="isJson">Whether the provider's serializer writes JSON; null if unknown.</param>
internal class ValueFormat(bool? isJson)
{
    /// <summary>True if <see cref="CheckAsync"/> tells whether the grain can read a value.</summary>
    public virtual bool KnowsType => false;

    protected bool? IsJson => isJson;

    /// <returns>Empty JSON if the value has none. Exact, if <see cref="FromJson"/> returns the same bytes.</returns>
    public virtual (ReadOnlyMemory<byte> Json, bool IsExact) ToJson(ReadOnlyMemory<byte> stored)
    {
        // A few bytes of a binary format can look like a number.
        var text = stored.Span.Trim(" \t\r\n"u8);
        if (isJson == false || text.IsEmpty || text[0] == 'n' || (isJson is null && text[0] is not ((byte)'{' or (byte)'['))
            || !IsValid(text))
            return default;
        if (text.Length == stored.Length && !text.ContainsAny((byte)'\r', (byte)'\n'))
            return (stored, true);
        var oneLine = new ArrayBufferWriter<byte>();
        try
        {
            using var document = Parse(stored);
            using var writer = new Utf8JsonWriter(oneLine, LineWriter.Writing);
            document.WriteTo(writer);
        }
        catch (InvalidOperationException)
        {
            // A text has half of a surrogate pair.
            return default;
        }

        return (oneLine.WrittenMemory, false);
    }

    /// <exception cref="FormatException">The JSON cannot be converted.</exception>
    public virtual ReadOnlyMemory<byte> FromJson(ReadOnlyMemory<byte> json) => isJson != false
        ? json
        : throw new FormatException(
            "The provider does not store JSON, and this silo does not know the type of the state. Write 'base64'.");

    /// <exception cref="FormatException">The grain cannot read the value.</exception>
    public virtual ValueTask CheckAsync(ReadOnlyMemory<byte> stored, CancellationToken cancellationToken) =>
        isJson != true || IsValid(stored.Span)
        ? default
        : throw new FormatException("The provider stores JSON, but the bytes are something else.");

    /// <summary>Returns the path of a member of a readable value that the grain would skip; null if none is known.</summary>
    public virtual ValueTask<string?> FindIgnoredAsync(ReadOnlyMemory<byte> stored, CancellationToken cancellationToken) => default;

    /// <summary>False if stored bytes have JSON, and it differs.</summary>
    public bool Agrees(ReadOnlyMemory<byte> stored, ReadOnlyMemory<byte> json)
    {
        if (ToJson(stored).Json is not { IsEmpty: false } shown)
            return true;
        using JsonDocument one = Parse(shown), other = Parse(json);
        return JsonElement.DeepEquals(one.RootElement, other.RootElement);
    }

    private static JsonDocument Parse(ReadOnlyMemory<byte> json) =>
        JsonDocument.Parse(json, new() { MaxDepth = DataLine.Reading.MaxDepth });

    private static bool IsValid(ReadOnlySpan<byte> json)
    {
        try
        {
            // The line adds a level.
            var reader = new Utf8JsonReader(json, new JsonReaderOptions { MaxDepth = DataLine.Reading.MaxDepth - 1 });
            return Utf8.IsValid(json) && reader.Read() && reader.TrySkip() && !reader.Read();
        }
        catch (JsonException)
        {
            return false;
        }
    }
}

/// <summary>The format of values whose type and serializer this silo has.</summary>
internal sealed class ValueFormat<T>(IGrainStorageSerializer serializer, bool? isJson, IServiceProvider services) : ValueFormat(isJson)
{
    private readonly RenamedTypes? _renamed = services.GetService<RenamedTypes>();
    private readonly IgnoredMembers _ignored = new();

    public override bool KnowsType => true;

    /// <summary>Orleans' settings know grain references and ids. The changes keep each member, and refuse unknown ones.</summary>
    private Nsj.JsonSerializerSettings Settings => field ??=
        new(services.GetRequiredService<IOptions<OrleansJsonSerializerOptions>>().Value.JsonSerializerSettings)
        {
            Formatting = Nsj.Formatting.None,
            TypeNameHandling = Nsj.TypeNameHandling.Auto,
            DefaultValueHandling = Nsj.DefaultValueHandling.Include,
            NullValueHandling = Nsj.NullValueHandling.Include,
            MissingMemberHandling = Nsj.MissingMemberHandling.Error,
            DateParseHandling = Nsj.DateParseHandling.None,
        };

    /// <summary>A new one for each value, so that its <c>$id</c> numbers start at 1.</summary>
    private Nsj.JsonSerializer Converter => Nsj.JsonSerializer.Create(Settings);

    public override (ReadOnlyMemory<byte> Json, bool IsExact) ToJson(ReadOnlyMemory<byte> stored)
    {
        if (IsJson == true)
            return base.ToJson(stored);
        ReadOnlyMemory<byte> json = default;
        try
        {
            Nesting.Check(serializer, stored.Span, "The value");
            if (serializer.Deserialize<T>(new BinaryData(stored)) is not { } value)
                return default;
            using var text = new StringWriter();
            using (var writer = new ShallowWriter(text))
                Converter.Serialize(writer, value, typeof(T));
            json = Encoding.UTF8.GetBytes(text.ToString());
            return (json, FromJson(json).Span.SequenceEqual(stored.Span));
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // The record is unreadable, or its type does not fit JSON. The line has its bytes.
            return (json, false);
        }
    }

    public override ReadOnlyMemory<byte> FromJson(ReadOnlyMemory<byte> json)
    {
        if (IsJson == true)
            return json;
        try
        {
            using var reader = new Nsj.JsonTextReader(new StringReader(Encoding.UTF8.GetString(json.Span)));
            return Nesting.Serialize(serializer, Converter.Deserialize<T>(reader), "The value").ToMemory();
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            throw new FormatException($"The value is not a {typeof(T)}: {error.Message}", error);
        }
    }

    public override async ValueTask CheckAsync(ReadOnlyMemory<byte> stored, CancellationToken cancellationToken)
    {
        try
        {
            await ReadAsync(stored, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (error is not (OutOfMemoryException or OperationCanceledException or ReplicationUnavailableException))
        {
            throw new FormatException($"The grain could not read the value as {typeof(T)}: {error.Message}", error);
        }
    }

    /// <remarks>For other formats, <see cref="FromJson"/> has refused unknown members.</remarks>
    public override async ValueTask<string?> FindIgnoredAsync(ReadOnlyMemory<byte> stored, CancellationToken cancellationToken)
    {
        return IsJson == true ? await _ignored.FindAsync(stored, RewriteAsync).ConfigureAwait(false) : null;

        async ValueTask<ReadOnlyMemory<byte>> RewriteAsync(ReadOnlyMemory<byte> json)
        {
            try
            {
                var value = await ReadAsync(json, cancellationToken).ConfigureAwait(false);
                return Nesting.Serialize(serializer, value, "The value").ToMemory();
            }
            catch (Exception error) when (error is not (OutOfMemoryException or OperationCanceledException))
            {
                return default;
            }
        }
    }

    private async ValueTask<T?> ReadAsync(ReadOnlyMemory<byte> stored, CancellationToken cancellationToken)
    {
        Nesting.Check(serializer, stored.Span, "The value");
        return _renamed is null
            ? serializer.Deserialize<T>(new BinaryData(stored))
            : await _renamed.ReadAsync<T>(serializer, stored, cancellationToken: cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Stops at a property that returns a new object of its own type, before the stack overflows.</summary>
    private sealed class ShallowWriter(TextWriter text) : Nsj.JsonTextWriter(text)
    {
        private const int MaxDepth = 128;

        public override void WriteStartObject()
        {
            ArgumentOutOfRangeException.ThrowIfGreaterThan(Top, MaxDepth);
            base.WriteStartObject();
        }

        public override void WriteStartArray()
        {
            ArgumentOutOfRangeException.ThrowIfGreaterThan(Top, MaxDepth);
            base.WriteStartArray();
        }
    }
}
