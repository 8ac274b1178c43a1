using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Hosting;
using Orleans.Metadata;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Runtime;
using Orleans.Runtime.Services;
using Orleans.Services;

namespace Orleans.Replication.Hosting.Health;

/// <summary>
/// Calls the other silos over the connections of grain calls. Orleans keeps a silo active while a third silo reaches it.
/// So a cut between two silos can last, and all calls between them time out.
/// </summary>
internal sealed class SiloPings(
    IServiceProvider services, ISiloStatusOracle silos, IClusterManifestProvider manifests, [SiloClock] TimeProvider time)
    : GrainServiceClient<IPingTarget>(services)
{
    private static readonly Announcement Answers = new("replication-answers-pings");

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(2);

    public static void AddTo(IServiceCollection services) =>
        services.AddSingleton<SiloPings>().AddSingleton<IGrainPropertiesProvider>(Answers).AddGrainService<PingTarget>();

    /// <summary>Names the active silos that do not answer; null if there are none.</summary>
    public async Task<string?> FindProblemAsync(CancellationToken cancellationToken)
    {
        if (silos.CurrentStatus != SiloStatus.Active)
            return null;
        var asked = silos.GetApproximateSiloStatuses(onlyActive: true).Keys
            .Where(silo => !silo.Equals(silos.SiloAddress) && Answers.MayBeMadeBy(silo, manifests)).Order();
        var pings = await SiloAnswers.CollectAsync(asked, PingAsync, Patience, time, cancellationToken).ConfigureAwait(false);
        var silent = string.Join(", ", pings.Where(ping => !ping.HasAnswered).Select(ping => ping.Silo));
        return silent.Length == 0 ? null : $"Active silos do not answer the calls of this silo within {Patience}: {silent}.";
    }

    private async Task<bool> PingAsync(SiloAddress silo)
    {
        await GetGrainService(silo).Ping().ConfigureAwait(false);
        return true;
    }
}

/// <summary>Answers <see cref="SiloPings"/> of other silos. Its full name is its address, so it must not change.</summary>
[Alias("Orleans.Replication.IPingTarget")]
internal interface IPingTarget : IGrainService
{
    [Alias("Ping")]
    Task Ping();
}

/// <inheritdoc cref="IPingTarget"/>
[Alias("Orleans.Replication.PingTarget")]
internal sealed class PingTarget(GrainId id, Silo silo, ILoggerFactory loggers) : GrainService(id, silo, loggers), IPingTarget
{
    public Task Ping() => Task.CompletedTask;
}
