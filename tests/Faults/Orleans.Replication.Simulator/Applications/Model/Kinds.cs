using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>What a kind of data promises, beyond keeping each acknowledged number once and in order.</summary>
[Flags]
internal enum Traits
{
    None = 0,

    /// <summary>A read has every write that was acknowledged before it. Otherwise, it has them in the end.</summary>
    Fresh = 1,

    /// <summary>A <see cref="ReplicationUnavailableException"/> means that the number was not added.</summary>
    Refuses = 2,

    /// <summary>All numbers of a grain are in one entry, which an operator can replace while it is in use.</summary>
    OneEntry = 4,

    /// <summary>The data moves from and to other stores.</summary>
    Portable = 8,

    /// <summary>The numbers are events of a stream.</summary>
    Streamed = 16,
    Plain = Fresh | Refuses | OneEntry,
}

/// <summary>A way to keep numbers.</summary>
/// <param name="Type">The grain type.</param>
internal sealed record Kind(string Type, Traits Traits)
{
    public static readonly Kind[] All =
    [
        new("stored", Traits.Plain | Traits.Portable),
        new("placed", Traits.Fresh | Traits.Refuses | Traits.Portable),
        new("reminded", Traits.Fresh | Traits.Portable),
        new("ledger", Traits.Fresh | Traits.OneEntry),
        new("sharedledger", Traits.Fresh | Traits.OneEntry),
        new("notebook", Traits.OneEntry),
        new("pair", Traits.None),
        new("replicated", Traits.Plain),
        new("batched", Traits.Plain),
        new("dictionary", Traits.Plain),
        new("shelf", Traits.Plain),
        new("queue", Traits.Fresh | Traits.Refuses),
        new("recipes", Traits.None),
        new("subscriber", Traits.Streamed | Traits.Refuses),
        new("sharedsubscriber", Traits.Streamed | Traits.Refuses),
        new("till", Traits.Streamed | Traits.Refuses) { Open = grain => new Publisher(grain) },
        new("resuming", Traits.Streamed | Traits.Refuses) { Open = grain => new Publisher(grain) },
        new("rare", Traits.Streamed | Traits.Refuses) { Open = grain => new Publisher(grain) },
        new("follower", Traits.Streamed | Traits.Refuses),
        new("watchedstate", Traits.Plain) { Open = grain => new StateWatcher(grain) },
        new("watcheditems", Traits.Plain) { Open = grain => new DictionaryWatcher(grain) },
        new("watchedlog", Traits.Plain) { Open = grain => new LogWatcher(grain) },
    ];

    public Func<GrainId, Caller> Open { get; init; } = grain => new(grain);

    public static Kind Named(string type) => All.Single(kind => kind.Type == type);

    public bool Is(Traits traits) => Traits.HasFlag(traits);
}

/// <summary>The application's code around one grain. Each call runs on any node, and this object outlives them.</summary>
internal class Caller(GrainId grain)
{
    protected GrainId Grain => grain;

    public virtual Task<Receipt> AddAsync(IServiceProvider services, int number) => In(services).Add(number);

    public virtual Task<int[]> ReadAsync(IServiceProvider services) => In(services).Read();

    private INumbers In(IServiceProvider services) => services.GetRequiredService<IGrainFactory>().GetGrain<INumbers>(grain);
}

/// <summary>Publishes without the subscriber's help.</summary>
internal sealed class Publisher(GrainId grain) : Caller(grain)
{
    public override async Task<Receipt> AddAsync(IServiceProvider services, int number)
    {
        var provider = services.GetRequiredService<IClusterClient>().GetStreamProvider(Settings.Streams);
        await StreamGrain.StreamOf(provider, Grain).OnNextBatchAsync([number]);
        return default;
    }
}
