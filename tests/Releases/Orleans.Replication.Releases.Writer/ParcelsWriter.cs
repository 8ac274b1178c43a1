#if !BEFORE_0_8
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;

namespace Orleans.Replication.Releases;

/// <summary>Writes the data that <see cref="Parcels"/> describes.</summary>
internal sealed class ParcelsWriter(string root, int[] ports)
{
    public async Task WriteAsync()
    {
        await Create(Parcels.VoterFolder).RunAsync(async voter =>
        {
            foreach (var key in Parcels.Keys)
                await voter.Parcel(key).Register($"label-{key}");
            await Create(Parcels.RemovedFolder).RunAsync(WaitForIndexesAsync);
        });
        await SetAsideAsync();
    }

    private static async Task WaitForIndexesAsync(IServiceProvider services)
    {
        var indexes = services.GetRequiredService<IStateIndexes>();
        foreach (var index in new[] { Parcels.SendNotices.Waiting, Parcels.ReturnInTime.Waiting })
            await indexes.QueryAsync(index, new());
    }

    /// <summary>The removed silo starts again. It finds no cluster, so it keeps its former files.</summary>
    private async Task SetAsideAsync()
    {
        var silo = Create(Parcels.RemovedFolder);
        await using var disposal = (IAsyncDisposable)silo;
        using var limit = new CancellationTokenSource(TimeSpan.FromSeconds(10));
        await silo.StartAsync(limit.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!Directory.Exists(Path.Combine(root, Parcels.SetAsideFolder)))
            throw new InvalidOperationException("The removed silo has set no files aside.");
    }

    private Microsoft.Extensions.Hosting.IHost Create(string folder) =>
        Parcels.CreateSilo(Path.Combine(root, folder), ports, isVoter: folder == Parcels.VoterFolder, silo =>
        {
            Parcels.AddBuild(silo);
            silo.Configure<RaftReplicationOptions>(options => options.RunTriggers = false);
        });
}
#endif
