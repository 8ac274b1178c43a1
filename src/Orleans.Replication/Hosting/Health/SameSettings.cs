using System.Globalization;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Metadata;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Hosting.Health;

/// <summary>
/// Raises an alarm while silos differ in options that must be the same, and that nothing else compares. Each silo
/// publishes its values in its grain manifest. A difference is never refused, because a rollout changes one silo after
/// the other.
/// </summary>
internal sealed partial class SameSettings(
    IServiceProvider services, [SiloClock] TimeProvider time, ILogger<RaftReplicationOptions> logger)
    : SiloProperties, ILifecycleParticipant<ISiloLifecycle>
{
    /// <summary>How long a rollout may take before its differences are reported.</summary>
    public static readonly TimeSpan Patience = TimeSpan.FromMinutes(15);

    private const string Prefix = "replication-same:";

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(30);

    /// <summary>When each current difference was first found.</summary>
    private Dictionary<string, long> _since = [];
    private volatile string? _problem;

    /// <summary>The differences that have lasted for <see cref="Patience"/>; null if there are none.</summary>
    public string? Problem => _problem;

    public static void AddTo(IServiceCollection services)
    {
        services.AddSingleton<SameSettings>();
        services.AddSingleton<IGrainPropertiesProvider>(provider => provider.GetRequiredService<SameSettings>());
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(provider => provider.GetRequiredService<SameSettings>());
    }

    protected override void Publish(Dictionary<string, string> properties)
    {
        foreach (var (name, value) in ReadOwn())
            properties[Prefix + name] = Convert.ToString(value, CultureInfo.InvariantCulture)!;
    }

    /// <inheritdoc/>
    public void Participate(ISiloLifecycle lifecycle) => services.GetRequiredService<LifecycleLoops>().Subscribe(
        lifecycle, "comparison of settings", ServiceLifecycleStage.Active, async stopping =>
        {
            using var timer = new PeriodicTimer(Interval, time);
            while (await timer.WaitForNextTickAsync(stopping).ConfigureAwait(false))
                Compare(time.GetTimestamp());
        });

    /// <summary>Compares the active silos. A silo without a value, such as one of an earlier release, is left out.</summary>
    /// <param name="now">A timestamp of the clock.</param>
    public void Compare(long now)
    {
        var status = services.GetRequiredService<ISiloStatusOracle>();
        var differences = services.GetRequiredService<IClusterManifestProvider>().Current.Silos
            .Where(silo => status.GetApproximateSiloStatus(silo.Key) == SiloStatus.Active)
            .SelectMany(silo => silo.Value.Grains.Values.SelectMany(grain => grain.Properties)
                .Where(property => property.Key.StartsWith(Prefix, StringComparison.Ordinal))
                .Select(property => (Name: property.Key[Prefix.Length..], property.Value, Silo: silo.Key)))
            .OrderBy(found => found.Name, StringComparer.Ordinal).ThenBy(found => found.Silo)
            .GroupBy(found => found.Name, found => (found.Value, found.Silo))
            .Where(option => option.DistinctBy(found => found.Value).Count() > 1)
            .ToList();
        _since = differences.ToDictionary(option => option.Key, option => _since.GetValueOrDefault(option.Key, now));

        var lasting = differences.Where(option => time.GetElapsedTime(_since[option.Key], now) >= Patience).Select(Describe).ToList();
        var problem = lasting.Count == 0
            ? null : $"Options differ between the silos. {string.Join(' ', lasting)} Write the same values on all silos.";
        if (problem is not null && problem != _problem)
            LogDiffer(problem);
        _problem = problem;
    }

    private static string Describe(IGrouping<string, (string Value, SiloAddress Silo)> option) => $"{option.Key} is " + string.Join(
        ", and ", option.GroupBy(found => found.Value, found => found.Silo).Select(same => $"'{same.Key}' on {string.Join(' ', same)}")) + ".";

    /// <summary>No secrets, because clients receive the manifest too.</summary>
    private IEnumerable<(string Name, object Value)> ReadOwn()
    {
        var options = services.GetRequiredService<IOptions<RaftReplicationOptions>>().Value;
        if (options.Discovery.Count > 0)
            yield return (nameof(options.Voters), options.Voters);
        yield return (nameof(options.AutoAdmit), options.AutoAdmit);
        yield return (nameof(options.MaxMembers), options.MaxMembers);
        yield return (nameof(options.ReplaceDeadVoters), options.ReplaceDeadVoters);
        yield return (nameof(options.Groups), string.Join(',', options.Groups.Order(StringComparer.Ordinal)));
        var sets = options.Shards;
        yield return (nameof(options.Shards), string.Join(',', sets.Keys.Order(StringComparer.Ordinal)));
        foreach (var (name, set) in sets)
            yield return ($"{nameof(options.Shards)}:{name}:{nameof(set.Replicas)}", set.Replicas);

        var streams = services.GetRequiredService<IOptionsMonitor<RaftStreamOptions>>();
        foreach (var named in services.GetServices<IConfigureOptions<RaftStreamOptions>>().OfType<ConfigureNamedOptions<RaftStreamOptions>>())
        {
            if (named.Name is not { Length: > 0 } provider)
                continue;
            yield return ($"Streaming:{provider}:{nameof(RaftStreamOptions.Queues)}", streams.Get(provider).Queues);
            yield return ($"Streaming:{provider}:{nameof(RaftStreamOptions.StateChanges)}", streams.Get(provider).StateChanges != false);
        }
    }

    [LoggerMessage(Level = LogLevel.Error, Message = "{Problem}")]
    private partial void LogDiffer(string problem);
}
