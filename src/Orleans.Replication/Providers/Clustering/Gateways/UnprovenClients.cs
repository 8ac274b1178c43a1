using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Metadata;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.Clustering.Connections;
using Orleans.Runtime;
using Orleans.Runtime.Services;
using Orleans.Services;

namespace Orleans.Replication.Providers.Clustering.Gateways;

/// <summary>
/// Knows the last client that a gateway of the cluster has served without a proof. The rise of the cluster version would lock that
/// client out, so it waits for the hold time after it. Thread-safe.
/// </summary>
/// <remarks>
/// Nothing is stored. Each silo with replicas asks the other silos, and keeps the latest client. So the knowledge survives a rolling
/// restart, as the hold time does.
/// </remarks>
internal sealed class UnprovenClients(
    IOptions<RaftReplicationOptions> options, ProofRequirement requirement, LifecycleLoops loops, [SiloClock] TimeProvider time,
    IServiceProvider services) : ILifecycleParticipant<ISiloLifecycle>
{
    private const string Property = "replication-reports-clients";

    /// <summary>Several rounds of questions, so that a connected client delays the rise even without a hold time.</summary>
    private static readonly TimeSpan ShortestHold = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan LongestInterval = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(2);

    private readonly Lock _lock = new();
    private readonly List<Visit> _connected = [];
    private (string Address, TimeSpan ServedAt)? _last;
    private volatile bool _hasAskedAll;

    private readonly long _origin = time.GetTimestamp();

    /// <summary>How long the rise must still wait.</summary>
    public TimeSpan RiseDelay => FindLast() is { } client ? Hold - client.Age : _hasAskedAll ? TimeSpan.Zero : Patience;

    /// <summary>The text of the alarm; null if no client delays the rise.</summary>
    public string? Problem => FindLast() is { } client
        ? $"The Orleans client at {client.Address} has used a gateway without proving a token, {(long)client.Age.TotalSeconds} s ago. "
            + $"The cluster version does not rise to {ProofRequirement.Version} by itself, because that would lock the client out. "
            + "Until the rise, the gateway is open to everyone who can reach it."
        : null;

    private TimeSpan Now => time.GetElapsedTime(_origin);

    private TimeSpan Hold => options.Value.UpgradeHoldTime is var hold && hold == Timeout.InfiniteTimeSpan
        ? TimeSpan.FromDays(1)
        : hold > ShortestHold ? hold : ShortestHold;

    public static void AddTo(IServiceCollection services)
    {
        services.AddSingleton<UnprovenClients>().AddGrainService<UnprovenClientSource>();
        services.AddSingleton<IGrainPropertiesProvider>(new Announcement(Property));
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(provider => provider.GetRequiredService<UnprovenClients>());
    }

    public void Participate(ISiloLifecycle observer) =>
        loops.Subscribe(observer, nameof(UnprovenClients), ServiceLifecycleStage.Active, AskUntilRiseAsync);

    /// <summary>Notes a client of this silo. Dispose of the result when its connection has ended.</summary>
    public IDisposable Serve(string address)
    {
        var visit = new Visit(this, address);
        lock (_lock)
            _connected.Add(visit);
        return visit;
    }

    /// <summary>Null after the rise, and if no client was served within the hold time.</summary>
    public UnprovenClient? FindLast()
    {
        if (requirement.Holds)
            return null;
        lock (_lock)
        {
            if (_connected is [var first, ..])
                return new(first.Address, TimeSpan.Zero);
            return _last is { } last && Now - last.ServedAt is var age && age < Hold ? new(last.Address, age) : null;
        }
    }

    private void Note(string address, TimeSpan servedAt)
    {
        lock (_lock)
        {
            if (_last is not { } last || servedAt > last.ServedAt)
                _last = (address, servedAt);
        }
    }

    private void End(Visit visit)
    {
        Note(visit.Address, Now);
        lock (_lock)
            _connected.Remove(visit);
    }

    private async Task AskUntilRiseAsync(CancellationToken cancellationToken)
    {
        var mayRaise = services.GetService<IReplicationHost>() is not null && options.Value.NewestVersion >= ProofRequirement.Version;
        while (mayRaise && !requirement.Risen.IsCancellationRequested)
        {
            if (!requirement.Holds)
                await AskAllAsync(cancellationToken).ConfigureAwait(false);
            var interval = !_hasAskedAll ? Patience : Hold / 5 < LongestInterval ? Hold / 5 : LongestInterval;
            await Task.Delay(interval, time, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>A silent silo does not delay the rise. Its clients usually are connected to other gateways too.</summary>
    private async Task AskAllAsync(CancellationToken cancellationToken)
    {
        var silos = services.GetRequiredService<ISiloStatusOracle>();
        var manifests = services.GetRequiredService<IClusterManifestProvider>().Current.Silos;
        var others = silos.GetApproximateSiloStatuses(onlyActive: true).Keys.Where(silo => !silo.Equals(silos.SiloAddress)).ToList();
        var asked = others.Where(silo => SiloProperties.Find(manifests.GetValueOrDefault(silo), Property) is not null).Order();
        var sources = new UnprovenClientSource.Caller(services);

        // An age counts from the question. Otherwise, a client would get younger with each silo that passes it on.
        var askedAt = Now;
        var answers = await SiloAnswers.CollectAsync(asked, sources.ReadAsync, Patience, time, cancellationToken).ConfigureAwait(false);
        foreach (var client in answers.Select(answer => answer.Answer).OfType<UnprovenClient>())
            Note(client.Address, askedAt - client.Age);
        _hasAskedAll |= others.TrueForAll(manifests.ContainsKey);
    }

    private sealed class Visit(UnprovenClients clients, string address) : IDisposable
    {
        public string Address => address;

        public void Dispose() => clients.End(this);
    }
}

/// <param name="Age">The time since a gateway has last served the client.</param>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.UnprovenClient")]
internal sealed record UnprovenClient(string Address, TimeSpan Age);

/// <summary>Answers the <see cref="UnprovenClients"/> of other silos. Its full name is its address, so it must not change.</summary>
[Alias("Orleans.Replication.IUnprovenClientSource")]
internal interface IUnprovenClientSource : IGrainService
{
    [Alias("Read")]
    Task<UnprovenClient?> Read();
}

/// <inheritdoc cref="IUnprovenClientSource"/>
[Alias("Orleans.Replication.UnprovenClientSource")]
internal sealed class UnprovenClientSource(GrainId id, Silo silo, ILoggerFactory loggers, UnprovenClients clients)
    : GrainService(id, silo, loggers), IUnprovenClientSource
{
    public Task<UnprovenClient?> Read() => Task.FromResult(clients.FindLast());

    internal sealed class Caller(IServiceProvider services) : GrainServiceClient<IUnprovenClientSource>(services)
    {
        public Task<UnprovenClient?> ReadAsync(SiloAddress silo) => GetGrainService(silo).Read();
    }
}
