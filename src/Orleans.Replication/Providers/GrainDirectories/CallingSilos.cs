using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Hosting;
using Orleans.Metadata;
using Orleans.Replication.Internals;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Runtime;
using Orleans.Runtime.Services;
using Orleans.Services;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>
/// Asks the other silos whether they still wait for calls that they have sent to this silo. Only the caller knows that: the
/// answer to a forwarded call does not pass the silo that has forwarded it.
/// </summary>
internal sealed class CallingSilos(
    IServiceProvider services, ILocalSiloDetails self, IClusterMembershipService membership, IClusterManifestProvider manifests,
    [SiloClock] TimeProvider time)
    : GrainServiceClient<ICallingSilo>(services)
{
    private static readonly Announcement Answers = new("replication-reports-open-calls");

    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(100);

    public static void AddTo(IServiceCollection services) => services
        .AddSingleton<CallingSilos>().AddSingleton<SentCalls>().AddSingleton<IGrainPropertiesProvider>(Answers)
        .AddGrainService<CallingSilo>();

    /// <summary>Ends when no silo waits for a call to this silo, or with the token. Does not throw.</summary>
    /// <remarks>A silo that is slow to reply may have such calls. A silo whose reply is an error is not asked again.</remarks>
    public async Task WaitForAnswersAsync(CancellationToken cancellationToken)
    {
        var view = membership.CurrentSnapshot;
        var waits = view.Members.Values
            .Where(member => member.Status is SiloStatus.Active or SiloStatus.ShuttingDown)
            .Select(member => member.SiloAddress)
            .Where(silo => !silo.Equals(self.SiloAddress) && Answers.MayBeMadeBy(silo, manifests))
            .Order()
            .Select(silo => WaitForAsync(silo, view.Version, cancellationToken));
        await Task.WhenAll(waits).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private async Task WaitForAsync(SiloAddress silo, MembershipVersion view, CancellationToken cancellationToken)
    {
        while (true)
        {
            var reply = GetGrainService(silo).DependsOn(self.SiloAddress, view.Value);
            reply.Ignore();
            if (!await reply.WaitAsync(cancellationToken).ConfigureAwait(false))
                return;
            await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false);
        }
    }
}

/// <summary>Answers <see cref="CallingSilos"/> of other silos. Its full name is its address, so it must not change.</summary>
[Alias("Orleans.Replication.ICallingSilo")]
internal interface ICallingSilo : IGrainService
{
    /// <summary>True if this silo waits for a call to a stopping silo, or may still send one because its view is older.</summary>
    /// <param name="stopping">The stopping silo.</param>
    /// <param name="tableVersion">A version of the membership table that shows the stop.</param>
    [Alias("DependsOn")]
    Task<bool> DependsOn(SiloAddress stopping, long tableVersion);
}

/// <inheritdoc cref="ICallingSilo"/>
[Alias("Orleans.Replication.CallingSilo")]
internal sealed class CallingSilo(
    GrainId id, Silo silo, ILoggerFactory loggers, IClusterMembershipService membership, SentCalls calls, InternalParts parts)
    : GrainService(id, silo, loggers), ICallingSilo
{
    private const string Fallback = "A call of this silo that a stopping silo has forwarded fails if it takes over a second.";

    public Task<bool> DependsOn(SiloAddress stopping, long tableVersion) => Task.FromResult(
        membership.CurrentSnapshot.Version.Value < tableVersion
        || (parts.Prefer(Fallback, SentCalls.Parts) && calls.HasGrainCallTo(stopping)));
}
