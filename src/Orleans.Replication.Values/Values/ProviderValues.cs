using Microsoft.Extensions.DependencyInjection;
using Newtonsoft.Json;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Internals;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.RoundTrips;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Replication.Serialization.TextJson;
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Serialization.Values;

/// <summary>
/// Writes and reads the application's values for one provider. It combines the serializer, renamed classes, recorded
/// types and the checks of a write. So grains, indexes, the tool and migrations see the same value. Thread-safe.
/// </summary>
/// <remarks>
/// A write throws an <see cref="ArgumentException"/> for a value that is nested too deeply, or that would not come
/// back. The argument <c>kind</c> begins its message: "The state". The argument <c>state</c> is the grain and the name
/// under which the members of a binary value are noted; default for none.
/// </remarks>
/// <param name="binary">See <see cref="ValueCodec"/>.</param>
/// <param name="checks">Null to decode only what is probably unreadable.</param>
/// <param name="renamed">Null outside a silo. Then former names and recorded types are not used.</param>
/// <param name="usesStreams">See <see cref="ValueCodec"/>.</param>
/// <param name="json">See <see cref="ValueCodec"/>.</param>
internal sealed class ProviderValues(
    IGrainStorageSerializer serializer, Serializer? binary, WriteChecks? checks, RenamedTypes? renamed = null,
    bool usesStreams = false, JsonSerializerSettings? json = null)
{
    private const string ToolKind = "The value";

    private readonly ValueCodec _codec = new(serializer, binary, usesStreams, json);

    /// <summary>For a serializer that belongs to no provider of this process.</summary>
    public ProviderValues(IGrainStorageSerializer serializer, RenamedTypes? renamed = null, bool usesStreams = false)
        : this(serializer, StorageSerializers.FindBinary(serializer), checks: null, renamed, usesStreams)
    {
    }

    public Type SerializerType => serializer.GetType();

    public bool IsOrleansBinary => serializer is OrleansGrainStorageSerializer;

    public bool IsOrleansJson => serializer is JsonGrainStorageSerializer;

    /// <summary>The settings of Orleans' JSON serializer; null for another serializer.</summary>
    public JsonSerializerSettings? JsonSettings => json;

    /// <summary>The options of Orleans' serializer for System.Text.Json; null for another serializer.</summary>
    public System.Text.Json.JsonSerializerOptions? TextJsonOptions { get; init; }

    private ReadBack ReadBack => field ??= new(_codec, CreateCheck, checks, renamed);

    /// <summary>Returns the object of a provider that this silo has.</summary>
    /// <param name="kind">The kind of provider (<see cref="DataNames"/>).</param>
    public static ProviderValues Of(IServiceProvider services, string kind, string name) =>
        services.GetRequiredKeyedService<ProviderValues>(DataNames.Of(kind, name));

    /// <summary>Returns a copy that finds former names elsewhere. A rehearsal needs it, because it has no cluster.</summary>
    public ProviderValues With(RenamedTypes other) =>
        new(serializer, binary, checks, other, usesStreams, json) { TextJsonOptions = TextJsonOptions };

    /// <summary>Returns the bytes to store. Decodes them first, unless the value is proven to come back.</summary>
    public ReadOnlyMemory<byte> Write<T>(T value, string kind, (GrainId Grain, string Name) state = default)
    {
        var written = Encode(value, kind);
        ReadBack.Check(value, written, kind);
        return AddTypes<T>(written.Bytes, start: 0, state);
    }

    /// <summary>Returns the bytes to store, and the value that a reader gets from them.</summary>
    public (ReadOnlyMemory<byte> Bytes, T? Read) WriteAndRead<T>(T value, string kind, (GrainId Grain, string Name) state)
    {
        var written = Encode(value, kind);
        var read = ReadBack.Read(value, written, kind);
        return (AddTypes<T>(written.Bytes, start: 0, state), read);
    }

    /// <summary>Like <see cref="Write"/>, for a provider that uses streams.</summary>
    /// <param name="header">The result starts with these bytes.</param>
    public async ValueTask<ReadOnlyMemory<byte>> WriteAsync<T>(
        T value, string kind, ReadOnlyMemory<byte> header, (GrainId Grain, string Name) state,
        CancellationToken cancellationToken)
    {
        if (binary is not null && IsOrleansBinary && renamed is not null)
            return WriteWithTypes(value, kind, header.Span, state);

        WrittenValue record;
        try
        {
            record = await _codec.EncodeAsync(value, kind, header, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (ReadBack.Explain(value, kind, error) is { } refusal)
        {
            throw refusal;
        }

        var written = record with { Bytes = record.Bytes[header.Length..] };
        await ReadBack.CheckAsync(value, written, kind, cancellationToken).ConfigureAwait(false);
        return AddTypes<T>(record.Bytes, header.Length, state);
    }

    /// <summary>Returns the first member by which the application could tell a copy from its value; null if there is none.</summary>
    /// <param name="adapt">Returns the rules for a copy that another reader has made, from those of this provider.</param>
    public ValueDifference? Compare(object? value, object? copy, Func<ComparisonRules, ComparisonRules> adapt) =>
        ReadBack.RoundTrips is { } check ? new ValueComparison(adapt(check.Format), new()).Find(value, copy) : null;

    /// <summary>Only serializes a value, to measure or compare it. The bytes are not checked, so do not store them.</summary>
    public ReadOnlyMemory<byte> BytesOf<T>(T value) => _codec.Serialize(value);

    /// <summary>Reads a stored value as its grain does. For the exceptions, see <see cref="RenamedTypes.ReadAsync"/>.</summary>
    public ValueTask<T?> ReadAsync<T>(
        ReadOnlyMemory<byte> bytes, (GrainId Grain, string Name) state = default,
        CancellationToken cancellationToken = default) =>
        ReadWithAsync((one, stop) => _codec.DecodeAsync<T>(one, stop), bytes, state, cancellationToken);

    /// <summary>
    /// Like <see cref="ReadAsync"/>, for the leader's thread. The result is incomplete only while a former name is looked
    /// up. The streaming methods of an application's serializer could wait; those of Orleans' JSON do not.
    /// </summary>
    public ValueTask<T?> ReadAtOnceAsync<T>(ReadOnlyMemory<byte> bytes, (GrainId Grain, string Name) state = default) =>
        IsOrleansJson ? ReadAsync<T>(bytes, state) : ReadWithoutStreamAsync<T>(bytes, state, CancellationToken.None);

    /// <summary>Asks the serializer itself. One that knows only the application's types is judged by its name.</summary>
    public bool WritesJson()
    {
        try
        {
            return BytesOf("a").Span.SequenceEqual("\"a\""u8);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return SerializerType.Name.Contains("Json", StringComparison.OrdinalIgnoreCase);
        }
    }

    /// <summary>Returns the bytes to store for an imported value. The caller checks that they can be read.</summary>
    public ReadOnlyMemory<byte> Import<T>(T? value) => AddTypes<T>(_codec.Encode(value, ToolKind).Bytes, start: 0, state: default);

    /// <summary>Reads a value that is not JSON. That needs no former names, so it never waits.</summary>
    public T? ReadBinary<T>(ReadOnlyMemory<byte> bytes)
    {
        Nesting.Check(serializer, bytes.Span, ToolKind);
        var value = _codec.Decode<T>(bytes);
        if (IsOrleansBinary)
            renamed?.Members.Check(typeof(T), new(bytes));
        return value;
    }

    /// <summary>Reads JSON and writes it again, both in the same form.</summary>
    /// <param name="withoutDefaults">See <see cref="IsReadWithoutDefaultsAsync"/>.</param>
    public async ValueTask<ReadOnlyMemory<byte>> RewriteAsync<T>(
        ReadOnlyMemory<byte> json, bool withoutDefaults, CancellationToken cancellationToken)
    {
        if (!withoutDefaults)
            return BytesOf(await ReadWithoutStreamAsync<T>(json, state: default, cancellationToken).ConfigureAwait(false));
        Invariant.Holds(IsOrleansJson && usesStreams, "Only grain storage with Orleans' JSON has a second form.");
        var value = await ReadWithAsync(_codec.DecodeWithoutDefaultsAsync<T>, json, state: default, cancellationToken)
            .ConfigureAwait(false);
        var written = await _codec.EncodeWithoutDefaultsAsync(value, ToolKind, cancellationToken).ConfigureAwait(false);
        return written.Bytes;
    }

    /// <summary>True if the application has <see cref="JsonDefaults"/>, but the grain reads JSON as if it had none.</summary>
    public async ValueTask<bool> IsReadWithoutDefaultsAsync<T>(ReadOnlyMemory<byte> json, CancellationToken cancellationToken)
    {
        if (!_codec.HasTwoForms)
            return false;
        try
        {
            var value = await ReadAsync<T>(json, state: default, cancellationToken).ConfigureAwait(false);
            var ofGrain = await _codec.EncodeWithoutDefaultsAsync(value, ToolKind, cancellationToken).ConfigureAwait(false);
            var plain = await RewriteAsync<T>(json, withoutDefaults: true, cancellationToken).ConfigureAwait(false);
            return plain.Span.SequenceEqual(ofGrain.Bytes.Span);
        }
        catch (Exception error) when (error is not (OutOfMemoryException or OperationCanceledException))
        {
            return false;
        }
    }

    private RoundTripCheck CreateCheck(WriteChecks shared) =>
        IsOrleansBinary ? shared.Binary
        : json is not null ? new(new JsonFormat(json), shared.Warnings)
        : TextJsonOptions is { } options ? new(new TextJsonFormat(new(options)), shared.Warnings)
        : new(new UnknownFormat(), shared.Warnings);

    private ValueTask<T?> ReadWithoutStreamAsync<T>(
        ReadOnlyMemory<byte> bytes, (GrainId Grain, string Name) state, CancellationToken cancellationToken) =>
        ReadWithAsync<T>((one, _) => new(_codec.Decode<T>(one)), bytes, state, cancellationToken);

    private ValueTask<T?> ReadWithAsync<T>(
        RenamedTypes.Reader<T> decode, ReadOnlyMemory<byte> bytes, (GrainId Grain, string Name) state,
        CancellationToken cancellationToken) =>
        renamed is null
            ? decode(bytes, cancellationToken)
            : renamed.ReadAsync(IsOrleansBinary, bytes, decode, state, cancellationToken);

    private ReadOnlyMemory<byte> AddTypes<T>(ReadOnlyMemory<byte> record, int start, (GrainId Grain, string Name) state) =>
        IsOrleansBinary && renamed is not null ? renamed.Members.Append<T>(record, start, state) : record;

    /// <summary>Like <see cref="AddTypes"/> after an encoding, with one copy of the value and one pass over its fields.</summary>
    private byte[] WriteWithTypes<T>(T value, string kind, ReadOnlySpan<byte> header, (GrainId Grain, string Name) state)
    {
        var (record, size) = _codec.BeginBinary(value, kind, header);
        var written = record.WrittenMemory[header.Length..];
        ReadBack.Check(value, new(written, IsSuspect: false), kind);
        return record.Rest(renamed!.Members.SuffixOf(typeof(T), written.Span, size.NamesTypes, RecordedTypes.KeyOf(state))).ToArray();
    }

    private WrittenValue Encode<T>(T value, string kind)
    {
        Invariant.Holds(!usesStreams, "A write must be checked in the way in which its grain reads.");
        try
        {
            return _codec.Encode(value, kind);
        }
        catch (Exception error) when (ReadBack.Explain(value, kind, error) is { } refusal)
        {
            throw refusal;
        }
    }
}
