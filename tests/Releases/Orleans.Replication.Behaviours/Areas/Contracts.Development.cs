using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Hosting.Internal;

namespace Behaviours.Areas;

public static partial class Contracts
{
    /// <summary>No production build has run on the developer's data, so a break stops nothing.</summary>
    [Behaviour]
    public static async Task BreakInDevelopment(Facts facts)
    {
        var build = typeof(TrialKeeper);
        await using var cluster = await Cluster.StartAsync(silo =>
        {
            silo.Services.AddSingleton<IHostEnvironment>(new HostingEnvironment { EnvironmentName = Environments.Development });
            Configure(silo, build);
        });
        await Builds.StoreAsync(cluster.Silos[0], "ann", new Subscription());
        build = typeof(FreeKeeper);
        await facts.Try("the start", cluster.RestartAsync);
    }
}
