using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Metadata;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams.Logs;

/// <summary>
/// Remembers the grain classes with implicit subscriptions, for one provider. Orleans knows only those of the silos that
/// run, and takes a stream of an absent class for one without subscribers. Thread-safe.
/// </summary>
/// <remarks>
/// Each change is an item of a log, and the last one of a class counts:
/// <code>format | grain type | 1 if released | pattern | pattern ...</code>
/// </remarks>
internal sealed partial class SubscriberClasses(EventLogs logs, IServiceProvider services) : ILifecycleParticipant<ISiloLifecycle>
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(2);

    private readonly ILogger _logger = services.GetRequiredService<ILoggerFactory>().CreateLogger(LogCategories.RaftStreamAdapter);
    private readonly Lock _lock = new();
    private readonly Dictionary<GrainType, Entry> _stored = [];

    /// <summary>What this silo has seen, and the log does not say yet.</summary>
    private readonly Dictionary<GrainType, Entry> _unsaved = [];
    private volatile ClassView? _view;
    private long _next;

    /// <summary>The same object until something changes.</summary>
    public ClassView Current => _view is { } view && view.Version == Manifests.Current.Version ? view : Look();

    private IClusterManifestProvider Manifests => field ??= services.GetRequiredService<IClusterManifestProvider>();

    private OffsetLog Log => field ??= logs.Open(EventLogs.SubscribersName);

    public static void AddTo(IServiceCollection services, string name) => services
        .AddKeyedSingleton(name, (all, _) => new SubscriberClasses(all.GetRequiredKeyedService<EventLogs>(name), all))
        .AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(all => all.GetRequiredKeyedService<SubscriberClasses>(name));

    public void Participate(ISiloLifecycle lifecycle) => services.GetRequiredService<LifecycleLoops>()
        .Subscribe(lifecycle, $"Subscribers of {logs.Provider}", ServiceLifecycleStage.ApplicationServices, RunAsync);

    /// <summary>True if the class has implicit subscriptions, or was released.</summary>
    public bool IsKnown(GrainType type) => Current.Released.Contains(type) || Current.Implicit.Any(one => one.Type == type);

    /// <summary>Lets no event wait for a class any more, until a silo has it again.</summary>
    /// <exception cref="InvalidOperationException">A silo has the class.</exception>
    public async Task ReleaseAsync(GrainType type, CancellationToken cancellationToken)
    {
        if (!Current.IsAbsent(type))
            throw new InvalidOperationException($"A silo has the grain class '{type}', so it gets its events. Nothing was changed.");
        await AppendAsync([new(ClassView.ClassOf(type), IsReleased: true, [])], cancellationToken).ConfigureAwait(false);
        LogReleased(type, logs.Provider);
    }

    /// <summary>Reads what other silos have stored.</summary>
    public async Task LoadAsync(ReadConsistency consistency, CancellationToken cancellationToken)
    {
        LogPage page;
        do
        {
            page = await Log.ReadAsync(Volatile.Read(ref _next), 1024, OffsetLog.PageBytes, consistency, cancellationToken)
                .ConfigureAwait(false);
            lock (_lock)
            {
                foreach (var item in page.Items.Where(item => item.Offset >= _next))
                {
                    var entry = Entry.Decode(item.Value);
                    (_stored[entry.Type], _next, _view) = (entry, item.Offset + 1, null);
                    _unsaved.Remove(entry.Type);
                }
            }
        }
        while (page.Items is [.., var last] && last.Offset + 1 < page.Extent.NextOffset);
    }

    private async Task RunAsync(CancellationToken cancellationToken)
    {
        for (var isFirst = true; ; await Task.Delay(Interval, logs.Time, cancellationToken).ConfigureAwait(false))
        {
            try
            {
                await LoadAsync(isFirst ? ReadConsistency.Linearizable : ReadConsistency.Stale, cancellationToken).ConfigureAwait(false);
                if (FindChanges(isFirst) is [_, ..] changes)
                    await AppendAsync(changes, cancellationToken).ConfigureAwait(false);
                isFirst = false;
            }
            catch (ReplicationException error)
            {
                LogNotSaved(error, logs.Provider);
            }
        }
    }

    /// <remarks>Silos disagree during a rollout. So only a silo that starts removes patterns, and only of its own classes.</remarks>
    private List<Entry> FindChanges(bool isStarting)
    {
        _ = Current;
        lock (_lock)
        {
            List<Entry> changes = [.. _unsaved.Values];
            foreach (var stored in isStarting ? _stored.Values.AsEnumerable() : [])
            {
                if (Manifests.LocalGrainManifest.Grains.TryGetValue(stored.Type, out var own)
                    && !stored.Patterns.All(own.Properties.ContainsValue))
                    changes.Add(stored with { Patterns = Array.FindAll(stored.Patterns, own.Properties.ContainsValue) });
            }

            return changes;
        }
    }

    private async Task AppendAsync(List<Entry> entries, CancellationToken cancellationToken)
    {
        foreach (var some in entries.Chunk(16))
            await Log.AppendAsync(Array.ConvertAll(some, entry => entry.Encode()), null, cancellationToken).ConfigureAwait(false);
        await LoadAsync(ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false);
    }

    private ClassView Look()
    {
        var manifest = Manifests.Current;
        var (version, bound) = services.GetRequiredService<GrainBindingsResolver>().GetAllBindings();
        if (version != manifest.Version)
            return Look();
        var hasImplicit = services.GetRequiredService<IOptionsMonitor<StreamPubSubOptions>>().Get(logs.Provider).PubSubType
            != StreamPubSubType.ExplicitGrainBasedOnly;
        var silos = manifest.Silos.SetItem(services.GetRequiredService<ILocalSiloDetails>().SiloAddress, Manifests.LocalGrainManifest);
        var classes = new List<SubscriberClass>();
        lock (_lock)
        {
            foreach (var (type, bindings) in bound)
            {
                var (patterns, known) = (hasImplicit ? SubscriberClass.PatternsOf(bindings) : [], Find(type));
                if (known.IsReleased || patterns.Except(known.Patterns).Any())
                    _unsaved[type] = new(type, IsReleased: false, [.. known.Patterns.Union(patterns)]);
                var hosts = silos.Where(silo => silo.Value.Grains.ContainsKey(type)).Select(silo => silo.Key);
                if (patterns.Length > 0)
                    classes.Add(new(type, patterns, bindings, [.. hosts], services));
            }

            var absent = _stored.Keys.Union(_unsaved.Keys).Except(bound.Keys).Select(Find).ToList();
            classes.AddRange(absent.Where(entry => hasImplicit && entry.Patterns.Length > 0)
                .Select(entry => new SubscriberClass(entry.Type, entry.Patterns, null, [], services)));
            return _view = new(
                version,
                [.. classes],
                [.. manifest.Silos.Values.SelectMany(silo => silo.Grains.Keys)],
                [.. absent.Where(entry => entry.IsReleased).Select(entry => entry.Type)]);
        }

        Entry Find(GrainType type) => _unsaved.GetValueOrDefault(type) ?? _stored.GetValueOrDefault(type) ?? new(type, false, []);
    }

    [LoggerMessage(Level = LogLevel.Warning,
        Message = "Grain class '{Type}' was released. Stream provider '{Provider}' drops its events until a silo has it again.")]
    private partial void LogReleased(GrainType type, string provider);

    [LoggerMessage(Level = LogLevel.Debug, Message = "Could not store the subscribers of stream provider '{Provider}'. Retrying.")]
    private partial void LogNotSaved(Exception error, string provider);

    private sealed record Entry(GrainType Type, bool IsReleased, string[] Patterns)
    {
        public static Entry Decode(ReadOnlyMemory<byte> item)
        {
            var reader = FieldReader.Record(item);
            var (type, isReleased, patterns) = (GrainType.Create(reader.Text()), reader.Byte() == 1, new List<string>());
            while (!reader.IsEnd)
                patterns.Add(reader.Text());
            return new(type, isReleased, [.. patterns]);
        }

        public ReadOnlyMemory<byte> Encode()
        {
            var item = FieldWriter.Record().Text(Type.ToString()!).Byte(IsReleased ? (byte)1 : (byte)0);
            foreach (var pattern in Patterns)
                item.Text(pattern);
            return item.ToArray();
        }
    }
}
