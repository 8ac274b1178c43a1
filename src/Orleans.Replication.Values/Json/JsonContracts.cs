using System.Collections.Concurrent;
using Microsoft.Extensions.Options;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Internals;
using Orleans.Replication.Serialization.Classes;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// Makes Orleans' JSON settings keep the values that they would lose. Writes use the <see cref="WritingContracts"/>, and
/// each read is a <see cref="JsonCorrection"/>. Thread-safe.
/// </summary>
/// <remarks>
/// A resolver of the application decides the stored names. So it is never hidden, even if it is set later. Converters
/// cast the resolver to the base class, to ask for a stored name.
/// </remarks>
internal sealed class JsonContracts : DefaultContractResolver
{
    /// <summary>Each level of removed members within each other needs one rewrite (<see cref="SkippedObjects"/>).</summary>
    private const int MaxRewrites = 8;

    [ThreadStatic]
    private static bool _ignoresDefaults;

    private readonly SharedObjects _shared = new();
    private readonly JsonSerializerSettings _given;
    private readonly JsonInternals _internals;
    private readonly JsonAdvice _advice;
    private readonly Form _former;
    private readonly Form _whole;
    private readonly Form _newest;
    private readonly KnownTypeNames? _typeNames;
    private Tuple<Delegate, IContractResolver?>? _defaults;
    private StockContracts? _stock;

    private JsonContracts(JsonSerializerSettings given, JsonInternals internals, JsonAdvice advice, Func<bool> mayUseNewest)
    {
        _given = given;
        _internals = internals;
        _advice = advice;
        if (given.SerializationBinder is OrleansJsonSerializationBinder binder && binder.GetType() == typeof(OrleansJsonSerializationBinder))
            _typeNames = new(binder);
        _former = CreateForm(new(given));
        _whole = CreateForm(new(given) { Form = ExactMark.Whole });
        _newest = CreateForm(new(given) { Form = ExactMark.Newest, MayUseNewest = mayUseNewest });
    }

    /// <inheritdoc cref="JsonProbe.MayUseNewest"/>
    public Func<bool> MayUseNewest => _newest.Probe.MayUseNewest;

    /// <summary>The contracts that may have written a record. Most records do not show which of them it was.</summary>
    public IContractResolver[] Writers => [_newest.Writing, _former.Writing];

    /// <summary>The application's handler of errors. A serializer does not show it.</summary>
    public EventHandler<Newtonsoft.Json.Serialization.ErrorEventArgs>? ErrorHandler =>
        (_ignoresDefaults ? null : JsonConvert.DefaultSettings?.Invoke()?.Error) + _given.Error;

    public Func<IReferenceResolver?>? ReferenceProvider => _given.ReferenceResolverProvider;

    private IContractResolver? Own => OwnOf(_given) ?? FindDefault();

    /// <summary>Returns a copy of Orleans' JSON serializer with these contracts. Returns any other one as it is.</summary>
    /// <param name="mayUseNewest">See <see cref="MayUseNewest"/>. Null if no other release reads the records.</param>
    public static IGrainStorageSerializer AddTo(
        IGrainStorageSerializer serializer, InternalParts parts, JsonAdvice advice, Func<bool>? mayUseNewest = null)
    {
        if (StorageSerializers.FindJson(parts, serializer) is not { } given || Create(given, parts, advice, mayUseNewest) is not { } contracts)
            return serializer;

        // The list is shared, because an application may add a converter after the start.
        var settings = new JsonSerializerSettings(given) { ContractResolver = contracts, Converters = given.Converters };
        return new JsonGrainStorageSerializer(
            new(Options.Create(new OrleansJsonSerializerOptions { JsonSerializerSettings = settings })));
    }

    /// <returns>Null if the settings have a resolver already.</returns>
    public static JsonContracts? Create(JsonSerializerSettings given, InternalParts parts, JsonAdvice advice, Func<bool>? mayUseNewest)
    {
        if ((given.ContractResolver ?? JsonConvert.DefaultSettings?.Invoke()?.ContractResolver) is not { } own)
            return new(given, new(parts), advice, mayUseNewest ?? (static () => true));
        if (own is not JsonContracts && given.DefaultValueHandling == DefaultValueHandling.Ignore)
            advice.OwnResolver(own.GetType());
        return null;
    }

    /// <summary>Returns the application's resolver in some settings; null if they have none.</summary>
    public static IContractResolver? OwnOf(JsonSerializerSettings? settings) =>
        settings?.ContractResolver is JsonContracts ? null : settings?.ContractResolver;

    /// <summary>Returns the application's resolver that a serializer with these settings uses now; null if there is none.</summary>
    public static IContractResolver? FindOwn(JsonSerializerSettings settings) => settings.ContractResolver is JsonContracts contracts
        ? contracts.Own
        : settings.ContractResolver ?? OwnOf(JsonConvert.DefaultSettings?.Invoke());

    /// <summary>Calls the serializer with a stream, for which it ignores <see cref="JsonConvert.DefaultSettings"/>.</summary>
    public static T WithoutDefaults<T>(Func<T> call)
    {
        (var outer, _ignoresDefaults) = (_ignoresDefaults, true);
        try
        {
            return call();
        }
        finally
        {
            _ignoresDefaults = outer;
        }
    }

    /// <summary>Reads a record as a serializer with these settings does, but without a copy of its text.</summary>
    /// <returns>False if the caller must use that serializer.</returns>
    public static bool TryRead<T>(JsonSerializerSettings? settings, ReadOnlyMemory<byte> bytes, out T? value)
    {
        value = default;
        if (settings?.ContractResolver is not JsonContracts { Own: null } contracts
            || bytes.Span is not [(byte)'{', .., (byte)'}'])
            return false;
        using var record = new JsonRecord(bytes, typeof(T), () =>
        {
            var serializer = JsonSerializer.CreateDefault(settings);
            serializer.CheckAdditionalContent = true;
            if (contracts._typeNames is { } known && known.IsOf(serializer.SerializationBinder))
                serializer.SerializationBinder = known;
            return serializer;
        });
        value = (T?)contracts.Read(record).Value;
        return true;
    }

    /// <summary>Prepares these contracts for the target of a migration out. Call it before their first use.</summary>
    public JsonContracts WithStockContracts()
    {
        _stock = new(_shared, _newest.Probe);
        return this;
    }

    public override JsonContract ResolveContract(Type type) => (Own ?? _stock?.Enter() ?? (IContractResolver)_newest.Writing).ResolveContract(type);

    public JsonReading Read(JsonRecord record)
    {
        var form = record.Form switch { ExactMark.Newest => _newest, ExactMark.Whole => _whole, _ => _former };
        var contracts = form.Idle.TryDequeue(out var idle) ? idle : new(form.Probe, _shared, this);
        try
        {
            return Read(record, contracts, form.Probe, MaxRewrites);
        }
        finally
        {
            form.Idle.Enqueue(contracts);
        }
    }

    private Form CreateForm(JsonProbe probe) =>
        new(probe, new(probe, new(probe, _shared, _advice), _advice, contract => TakeOverReads(contract, probe)));

    private JsonReading Read(JsonRecord record, ReadingContracts contracts, JsonProbe probe, int rewrites)
    {
        var reading = new JsonCorrection(record, contracts, probe, _advice).Read();
        if (SkippedObjects.Find(record, reading, probe) is not { } skipped)
            return reading;
        using var marked = record.With(skipped.MarkReferences());
        var asked = contracts.Read(marked, reading.Turned, reading).LackingIds;
        using var whole = record.With(skipped.CopyTo(asked));

        // A converter that ignores ids leaves its references open after each rewrite, so their number has a limit.
        return rewrites > 1 ? Read(whole, contracts, probe, rewrites - 1) : new JsonCorrection(whole, contracts, probe, _advice).Read();
    }

    private IContractResolver? FindDefault()
    {
        if (JsonConvert.DefaultSettings is not { } defaults || _ignoresDefaults)
            return null;
        if (_defaults is not { } known || !ReferenceEquals(known.Item1, defaults))
            _defaults = known = new(defaults, OwnOf(defaults()));
        return known.Item2;
    }

    private void TakeOverReads(JsonContract contract, JsonProbe probe)
    {
        if (contract is JsonLinqContract)
            _internals.SetLastConverter(contract, TokenWriter.Instance);

        // Our own converters only prepare the serializer for the value inside.
        if (contract is not JsonContainerContract { InternalConverter: null }
            || contract.Converter?.GetType().Assembly == typeof(JsonContracts).Assembly)
            return;
        var own = contract.Converter ?? FindReadingConverter(contract.UnderlyingType);
        var stacks = probe.StoresAll ? StackOrder.For(contract.UnderlyingType) : null;
        if (own is null)
            _internals.SetLastConverter(contract, new RecordConverter(this, _shared, _internals, stacks));
        else if (own.GetType().IsOfApplication)
            contract.Converter = new RecordConverter(this, _shared, _internals, own);
    }

    /// <summary>
    /// Returns the converter of the settings for a type, unless it writes. A converter that writes may call a serializer
    /// that lacks it. As a part of the contract, it would be called again.
    /// </summary>
    private JsonConverter? FindReadingConverter(Type type) =>
        _given.Converters.FirstOrDefault(one => one.CanConvert(type)) is { CanWrite: false } found ? found : null;

    /// <summary>The contracts for one form of records (<see cref="ExactMark"/>).</summary>
    private sealed record Form(JsonProbe Probe, WritingContracts Writing)
    {
        /// <summary>It has as many as there have been reads at the same time.</summary>
        public ConcurrentQueue<ReadingContracts> Idle { get; } = [];
    }
}
