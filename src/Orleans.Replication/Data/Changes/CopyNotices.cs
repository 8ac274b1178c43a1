using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Hosting;
using Orleans.Metadata;
using Orleans.Replication.Internals;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Runtime;
using Orleans.Runtime.Services;

namespace Orleans.Replication.Data;

/// <summary>How a silo has taken a notice.</summary>
internal enum NoticeAnswer
{
    Taken,

    /// <summary>It has not answered in time, or one of its grains may still have a former value.</summary>
    Silent,

    /// <summary>It runs an earlier release, or a call filter has refused the notice. See <see cref="LoadNotice"/>.</summary>
    Unable,
}

/// <summary>Sends notices to the <see cref="HeldCopies"/> of the silos that may host some grains. Never fails.</summary>
internal sealed partial class CopyNotices(
    IServiceProvider services, HeldCopies own, InternalParts parts, ISiloStatusOracle silos, IClusterManifestProvider manifests,
    [SiloClock] TimeProvider time, ILoggerFactory loggers) : GrainServiceClient<ICopyHolder>(services)
{
    /// <summary>The time for a silo to answer, and for its grains to begin their deactivation.</summary>
    public static readonly TimeSpan Patience = TimeSpan.FromSeconds(5);

    private static readonly Announcement Answers = new("replication-holds-copies");

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Data);
    private long _notices;

    public static void AddTo(IServiceCollection services)
    {
        InternalParts.AddTo(services);
        services.AddSingleton<LocalActivations>().AddSingleton<HeldCopies>().AddSingleton<CopyNotices>()
            .AddSingleton<IGrainPropertiesProvider, Announcer>().AddGrainService<CopyHolder>();
        services.AddSingleton<MigratingCopies>()
            .AddSingleton<IConfigureGrainContextProvider>(provider => provider.GetRequiredService<MigratingCopies>());
    }

    public ChangeNotice Create(ChangeCause cause, NoticedEntry[] entries) =>
        new($"{silos.SiloAddress.ToParsableString()}/{Interlocked.Increment(ref _notices)}", cause, entries);

    public Task<Dictionary<SiloAddress, NoticeAnswer>> ExpectAsync(ChangeNotice notice) => AskAsync(
        notice,
        async silo =>
        {
            if (silo.Equals(silos.SiloAddress))
                own.Expect(notice);
            else
                await GetGrainService(silo).Expect(notice).WaitAsync(Patience, time).ConfigureAwait(false);
            return true;
        });

    /// <param name="before">The answers to the notice. A silo that was silent is not awaited again.</param>
    /// <param name="patience">How long the silos wait for busy grains before they answer.</param>
    public Task<Dictionary<SiloAddress, NoticeAnswer>> DoneAsync(
        ChangeNotice notice, Dictionary<SiloAddress, NoticeAnswer> before, GrainId[] changed, TimeSpan patience) => AskAsync(
        notice,
        silo =>
        {
            if (silo.Equals(silos.SiloAddress))
                return own.DoneAsync(notice.Id, changed, patience);
            var done = GetGrainService(silo).Done(notice.Id, changed, patience);
            done.Ignore();
            return before.GetValueOrDefault(silo) == NoticeAnswer.Silent
                ? Task.FromResult(false)
                : done.WaitAsync(Patience + patience, time);
        });

    private async Task<Dictionary<SiloAddress, NoticeAnswer>> AskAsync(ChangeNotice notice, Func<SiloAddress, Task<bool>> ask)
    {
        // The grains of a silo that shuts down are saving their states.
        var types = notice.Entries.Select(entry => entry.Grain.Type).ToHashSet();
        var asked = silos.GetApproximateSiloStatuses()
            .Where(silo => silo.Value is SiloStatus.Active or SiloStatus.ShuttingDown).Select(silo => silo.Key)
            .Union([silos.SiloAddress]).Where(silo => MayHost(silo, types)).Order().ToList();
        return asked.Zip(await Task.WhenAll(asked.Select(AskOneAsync)).ConfigureAwait(false)).ToDictionary();

        async Task<NoticeAnswer> AskOneAsync(SiloAddress silo)
        {
            if (!(silo.Equals(silos.SiloAddress) ? parts.Has(LocalActivations.Parts) : Answers.MayBeMadeBy(silo, manifests)))
                return NoticeAnswer.Unable;
            try
            {
                return await ask(silo).ConfigureAwait(false) ? NoticeAnswer.Taken : NoticeAnswer.Silent;
            }
            catch (Exception error) when (error is not OutOfMemoryException)
            {
                LogNotTaken(error, silo);
                return error is TimeoutException or OperationCanceledException or OrleansException or ObjectDisposedException
                    ? NoticeAnswer.Silent
                    : NoticeAnswer.Unable;
            }
        }
    }

    /// <summary>False if the silo is known to lack all these classes, as a standby does.</summary>
    private bool MayHost(SiloAddress silo, HashSet<GrainType> types) =>
        !manifests.Current.Silos.TryGetValue(silo, out var manifest) || types.Any(type => manifest.Grains.ContainsKey(
            GenericGrainType.TryParse(type, out var generic) ? generic.GetUnconstructedGrainType().GrainType : type));

    [LoggerMessage(Level = LogLevel.Debug, Message = "Silo {Silo} has not taken the notice of a change of stored data.")]
    private partial void LogNotTaken(Exception error, SiloAddress silo);

    private sealed class Announcer(InternalParts parts) : IGrainPropertiesProvider
    {
        private const string Fallback =
            "After an expiry or an operator's change, a grain is deactivated by a call, and its save at that deactivation fails.";

        public void Populate(Type grainClass, GrainType grainType, Dictionary<string, string> properties)
        {
            if (parts.Prefer(Fallback, LocalActivations.Parts))
                Answers.Populate(grainClass, grainType, properties);
        }
    }
}
