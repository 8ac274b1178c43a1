using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Runtime;
using Orleans.Runtime.Services;

namespace Orleans.Replication.Providers.Streams.Delivering;

/// <summary>Calls the other silos about streams. It uses Orleans' connections, so it reaches those without a replica.</summary>
internal sealed class StreamSilos(
    IServiceProvider services, ISiloStatusOracle silos, IClusterManifestProvider manifests, [SiloClock] TimeProvider time)
    : GrainServiceClient<IStreamSilo>(services)
{
    public static readonly Announcement Answers = new("replication-stream-silo");

    /// <summary>True if the cluster has another silo, running or not.</summary>
    public bool HasHadOthers =>
        silos.GetApproximateSiloStatuses().Keys.Any(silo => !silo.Endpoint.Equals(silos.SiloAddress.Endpoint));

    /// <summary>False while an active silo lacks the <see cref="IStreamSilo"/>.</summary>
    public bool AllReportLoad =>
        silos.GetApproximateSiloStatuses(onlyActive: true).Keys.All(CanAnswer);

    public IStreamSilo Of(SiloAddress silo) => GetGrainService(silo);

    public bool IsActive(SiloAddress silo) => silos.GetApproximateSiloStatus(silo) == SiloStatus.Active;

    /// <summary>Asks all at once, and never fails. Leaves out silos without Raft streams.</summary>
    public Task<(SiloAddress Silo, bool HasAnswered, T? Answer)[]> AskOthersAsync<T>(
        Func<IStreamSilo, Task<T>> ask, TimeSpan patience)
    {
        var asked = silos.GetApproximateSiloStatuses(onlyActive: true).Keys
            .Where(silo => !silo.Equals(silos.SiloAddress) && CanAnswer(silo));
        return SiloAnswers.CollectAsync(asked, silo => ask(Of(silo)), patience, time);
    }

    /// <summary>
    /// True if another silo, also a stopping one, has an activation of the grain at work, or fails to answer. Never fails.
    /// </summary>
    public async Task<bool> MayWorkElsewhereAsync(GrainId grain)
    {
        var asked = silos.GetApproximateSiloStatuses()
            .Where(one => one.Value is SiloStatus.Active or SiloStatus.ShuttingDown or SiloStatus.Stopping)
            .Where(one => !one.Key.Equals(silos.SiloAddress) && CanAnswer(one.Key))
            .Select(one => one.Key);
        var answers = await SiloAnswers.CollectAsync(asked, silo => Of(silo).IsAtWork(grain), Timeout.InfiniteTimeSpan, time)
            .ConfigureAwait(false);
        return answers.Any(one => !one.HasAnswered || one.Answer);
    }

    /// <summary>False for a silo that is known to have no Raft streams.</summary>
    public bool CanAnswer(SiloAddress silo) => Answers.MayBeMadeBy(silo, manifests);
}
