using System.Reflection;
using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Serialization.Builds;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.Kept;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Replication.Serialization.TextJson;
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Replication.Serialization.Values;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Serialization.Configuration;
using Orleans.Serialization.Session;
using Orleans.Storage;

namespace Orleans.Replication.Testing.Tests.Contracts;

/// <summary>
/// The real serializers of the builds <c>Before</c>, <c>After</c> and <c>Later</c>, without <c>StrictGrains</c>. As in
/// <see cref="Builds"/>, these three words count as the same in the name of a class. Not thread-safe.
/// </summary>
public sealed class RunningBuilds : IDisposable, IShapeNameStore, ILogger
{
    public static readonly string[] Names = ["Before", "After", "Later"];

    private readonly Dictionary<string, ServiceProvider> _binary;
    private readonly List<(string GrainType, string Note)> _notes = [];
    private JsonRecords? _textJson;

    public RunningBuilds() => _binary = Names.ToDictionary(name => name, CreateBinary);

    public Builds Contracts { get; } = new();

    public List<string> Warnings { get; } = [];

    /// <summary>The text of the last record that <see cref="RollBackAsync{TStored, TFormer}"/> has saved.</summary>
    public string LastRecord { get; private set; } = "";

    /// <summary>How often a read has asked the cluster for the contracts.</summary>
    public int Questions { get; private set; }

    bool IShapeNameStore.IsRemote => false;

    public void Dispose()
    {
        Contracts.Dispose();
        foreach (var services in _binary.Values)
            services.Dispose();
    }

    /// <summary>Stores a value of one build, reads it with the class of another one, and writes that again.</summary>
    /// <returns>The error instead of a value, if the read or the second write is refused. Null if the first write is refused.</returns>
    public Task<object?> ReadAsync(string format, object value, Type reader) => (Task<object?>)typeof(RunningBuilds)
        .GetMethod(nameof(ReadAsAsync), BindingFlags.Instance | BindingFlags.NonPublic)!
        .MakeGenericMethod(value.GetType(), reader).Invoke(this, [format, value])!;

    /// <summary>Returns what a leader finds in an operation of another build.</summary>
    /// <param name="isSent">True if the operation carries a value of the class. Otherwise the class is that of its state.</param>
    public string Operate(Type caller, Type leader, bool isSent)
    {
        var calling = _binary[caller.Name];
        var value = SampleValues.Create(caller);
        var layout = calling.GetRequiredService<BuildCheck>().LayoutOf(isSent ? value : 0, TypesOf(caller))!;
        using var request = FieldWriter.Key();
        BuildCheck.Request(layout, mayLose: false, request);
        var (found, _) = _binary[leader.Name].GetRequiredService<BuildCheck>()
            .Compare(operation: null, TypesOf(leader), request.Rest(layout.Bytes).ToArray());
        var bytes = calling.GetRequiredService<Serializer>().SerializeToArray(value);
        return found switch
        {
            null => "runs",
            { Conflict: not null } => "conflict",
            { Doubt: not null } => "doubt",
            _ => (isSent ? found.FindLossInOperation(bytes) : found.FindLossInState(new(bytes))) is null ? "runs" : "loses",
        };

        OperationTypes TypesOf(Type build) => isSent ? new(typeof(int), Result: build) : new(build, Result: typeof(int));
    }

    /// <inheritdoc cref="RollBackAsync{TStored, TFormer}"/>
    internal Task<object> RollBackAsync(string format, object value, Type former, MemberHistory history) => (Task<object>)typeof(RunningBuilds)
        .GetMethod(nameof(RollBackAsAsync), BindingFlags.Instance | BindingFlags.NonPublic)!
        .MakeGenericMethod(value.GetType(), former).Invoke(this, [format, value, history])!;

    /// <summary>
    /// Stores a value. A former build reads it, saves it after each edit, and then reads and saves it once more. Returns what the
    /// first build reads then.
    /// </summary>
    internal async Task<TStored> RollBackAsync<TStored, TFormer>(
        string format, TStored value, MemberHistory history, bool acceptsLoss, params Action<TFormer>[] edits)
    {
        var state = (GrainId.Create(typeof(TStored).DeclaringType!.Name, "1"), "state");
        var own = ValuesOf(format, typeof(TStored));
        var former = ValuesOf(format, typeof(TFormer));
        var keeper = KeeperOf(format, typeof(TFormer), new FixedRules(this, history, acceptsLoss));
        var record = Rename<TStored, TFormer>(format, await own.WriteAsync(value, "The state", header: default, state, default));
        foreach (var activation in (Action<TFormer>[][])[edits, [_ => { }]])
        {
            var read = (await former.ReadAsync<TFormer>(record, state))!;
            var kept = await keeper.FindAsync(record, read, state, default);
            foreach (var edit in activation)
            {
                edit(read);
                record = await former.WriteAsync(read, "The state", header: default, state, default);
                if (kept is not null)
                    (record, kept) = await keeper.AddToAsync(record, start: 0, read, kept, StateOrigin.Unknown);
            }
        }

        LastRecord = Encoding.UTF8.GetString(record.Span);
        return (await own.ReadAsync<TStored>(Rename<TFormer, TStored>(format, record), state))!;
    }

    /// <summary>Like <see cref="RollBackAsync{TStored, TFormer}"/>, for a write that shares no object with the stored record.</summary>
    internal async Task<TStored> ReplaceAsync<TStored, TFormer>(
        string format, TStored value, MemberHistory history, Action<TFormer> edit, StateOrigin origin = StateOrigin.Edit)
    {
        var state = (GrainId.Create(typeof(TStored).DeclaringType!.Name, "1"), "state");
        var own = ValuesOf(format, typeof(TStored));
        var former = ValuesOf(format, typeof(TFormer));
        var keeper = KeeperOf(format, typeof(TFormer), new FixedRules(this, history, acceptsLoss: false));
        var record = Rename<TStored, TFormer>(format, await own.WriteAsync(value, "The state", header: default, state, default));
        var kept = await keeper.FindAsync(record, await former.ReadAsync<TFormer>(record, state), state, default);
        var changed = (await former.ReadAsync<TFormer>(record, state))!;
        edit(changed);
        var written = await former.WriteAsync(changed, "The state", header: default, state, default);
        (record, _) = await keeper.AddToAsync(written, start: 0, changed, kept!, origin);
        return (await own.ReadAsync<TStored>(Rename<TFormer, TStored>(format, record), state))!;
    }

    /// <summary>Returns what an activation of a former build holds after its read.</summary>
    internal async Task<KeptMembers?> ReadKeptAsync<TStored, TFormer>(string format, TStored value, MemberHistory history)
    {
        var state = (GrainId.Create(typeof(TStored).DeclaringType!.Name, "1"), "state");
        var written = await ValuesOf(format, typeof(TStored)).WriteAsync(value, "The state", header: default, state, default);
        var record = Rename<TStored, TFormer>(format, written);
        var read = await ValuesOf(format, typeof(TFormer)).ReadAsync<TFormer>(record, state);
        return await KeeperOf(format, typeof(TFormer), new FixedRules(this, history, acceptsLoss: false)).FindAsync(record, read, state, default);
    }

    /// <summary>Reads a record of the same build. It fails if the rules are needed.</summary>
    internal async Task<KeptMembers?> FindKeptAsync<T>(string format, T value)
    {
        var record = await ValuesOf(format, typeof(T)).WriteAsync(value, "The state", header: default, state: default, default);
        return await KeeperOf(format, typeof(T), rules: null!).FindAsync(record, value, state: default, default);
    }

    Task<IReadOnlyList<string>> IShapeNameStore.ReadAsync(string grainType, string stateName) =>
        Task.FromResult<IReadOnlyList<string>>([.. _notes.Where(one => one.GrainType == grainType).Select(one => one.Note)]);

    void IShapeNameStore.Add(string grainType, string stateName, string note) => _notes.Add((grainType, note));

    IDisposable? ILogger.BeginScope<TState>(TState state) => null;

    bool ILogger.IsEnabled(LogLevel logLevel) => logLevel == LogLevel.Warning;

    void ILogger.Log<TState>(
        LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
        Warnings.Add(formatter(state, exception));

    private static ReadOnlyMemory<byte> Rename<TFrom, TTo>(string format, ReadOnlyMemory<byte> record) => format == Builds.Binary
        ? record
        : Encoding.UTF8.GetBytes(Encoding.UTF8.GetString(record.Span).Replace(typeof(TFrom).Name, typeof(TTo).Name, StringComparison.Ordinal));

    private async Task<object> RollBackAsAsync<TStored, TFormer>(string format, TStored value, MemberHistory history) =>
        (await RollBackAsync<TStored, TFormer>(format, value, history, acceptsLoss: false, _ => { }))!;

    private ValueKeeper KeeperOf(string format, Type build, IKeptRules rules)
    {
        var values = ValuesOf(format, build);
        var sessions = _binary[build.Name].GetRequiredService<SerializerSessionPool>();
        RecordFormat records = format switch
        {
            Builds.Json => new JsonRecords(() => new JsonModels(values.JsonSettings!, own: null)),
            Builds.TextJson => _textJson ??= new JsonRecords(() => new TextJsonModels(values.TextJsonOptions!)),
            _ => new BinaryRecords(new(sessions), sessions),
        };
        return new(values, records, rules, "storage/Default");
    }

    private async Task<object?> ReadAsAsync<TWritten, TRead>(string format, TWritten value)
    {
        var state = (GrainId.Create(typeof(TRead).DeclaringType!.Name, "1"), "state");
        ReadOnlyMemory<byte> record;
        try
        {
            record = await ValuesOf(format, typeof(TWritten)).WriteAsync(value, "The state", header: default, state, default);
        }
        catch (ArgumentException)
        {
            return null;
        }

        if (format != Builds.Binary)
        {
            var json = Encoding.UTF8.GetString(record.Span);
            record = Encoding.UTF8.GetBytes(json.Replace(typeof(TWritten).Name, typeof(TRead).Name, StringComparison.Ordinal));
        }

        var reading = ValuesOf(format, typeof(TRead));
        TRead? read;
        try
        {
            read = await reading.ReadAsync<TRead>(record, state);
            await reading.WriteAsync(read, "The state", header: default, state, default);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return error;
        }

        return read;
    }

    private ProviderValues ValuesOf(string format, Type build) => format == Builds.Binary
        ? _binary[build.Name].GetRequiredService<ProviderValues>()
        : format == Builds.Json ? Contracts.OfflineJson : Contracts.ValuesOf(format);

    private ServiceProvider CreateBinary(string build) => new ServiceCollection().AddLogging().AddSerializer()
        .AddSingleton<BuildCheck>()
        .AddSingleton(new KnownShapeNames(this, new Strictness(isStrict: false, this), TimeProvider.System, this))
        .AddSingleton(services => new ProviderValues(
            new OrleansGrainStorageSerializer(services.GetRequiredService<Serializer>()), new RenamedTypes(services), usesStreams: true))
        .PostConfigure<TypeManifestOptions>(manifest =>
        {
            foreach (var type in typeof(Edits).GetNestedTypes(BindingFlags.NonPublic)
                .Concat([typeof(KeptClasses), typeof(BookingClasses), typeof(PrizeClasses)])
                .SelectMany(edit => edit.GetNestedTypes(BindingFlags.NonPublic)))
            {
                var name = type.GetCustomAttribute<AliasAttribute>()?.Alias ?? $"{type.DeclaringType!.Name}-{type.Name}";
                if (!name.Contains(build, StringComparison.Ordinal))
                    continue;
                manifest.WellKnownTypeAliases.Remove(name);
                manifest.WellKnownTypeAliases[name.Replace(build, "Any", StringComparison.Ordinal)] = type;
            }
        })
        .BuildServiceProvider();

    private sealed class FixedRules(RunningBuilds builds, MemberHistory history, bool acceptsLoss) : IKeptRules
    {
        public KeptRules Find(KeptState state) => new(state, history, acceptsLoss);

        public ValueTask<KeptRules> FindAsync(KeptState state, CancellationToken cancellationToken)
        {
            builds.Questions++;
            return new(Find(state));
        }

        public bool MayHaveOtherMembers(KeptState state, Type stored) => true;
    }
}
