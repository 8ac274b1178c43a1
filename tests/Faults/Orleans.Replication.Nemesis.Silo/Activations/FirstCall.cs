using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.GrainDirectory;
using Orleans.Replication.Nemesis.Silo.Providers;
using Orleans.Runtime;
using Orleans.Runtime.Placement;

namespace Orleans.Replication.Nemesis.Silo.Activations;

/// <summary>What a silo has found after its start.</summary>
/// <param name="Silo">The address of the silo.</param>
/// <param name="Holder">The silo that the directory has for the grain. An entry whose lease has ended does not count.</param>
/// <param name="Token">The fencing token from the first call of the grain; null if another silo has it, and it was not called.</param>
internal sealed record FirstCallReport(string Silo, string Holder, long? Token);

/// <summary>
/// The job <c>first-call</c>: waits for the silo's lease, and calls one grain once, unless another silo holds that grain.
/// A failed call ends the process.
/// </summary>
internal sealed class FirstCall(
    int key, IGrainFactory grains, ILocalSiloDetails self, [FromKeyedServices(ProviderCalls.Directory)] IGrainDirectory directory)
    : BackgroundService
{
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        // A new grain answers only under this silo's lease. The answer that has granted it also has all other leases.
        RequestContext.Set(IPlacementDirector.PlacementHintKey, self.SiloAddress);
        var (host, _) = await grains.GetGrain<IUniqueGrain>(Random.Shared.NextInt64(int.MaxValue, long.MaxValue)).WhoAsync();
        if (host != self.Name)
            throw new InvalidOperationException($"The new grain is on {host}.");

        var grain = grains.GetGrain<IUniqueGrain>(key);
        long? token = null;
        if (await directory.Lookup(grain.GetGrainId(), stoppingToken) is null)
            token = (await grain.WhoAsync()).Token;
        var entry = await directory.Lookup(grain.GetGrainId(), stoppingToken);
        Report.Write(new FirstCallReport(self.SiloAddress.ToParsableString(), entry!.SiloAddress!.ToParsableString(), token));
    }
}
