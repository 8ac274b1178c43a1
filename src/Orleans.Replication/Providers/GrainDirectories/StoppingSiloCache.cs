using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Runtime;
using Orleans.Runtime.GrainDirectory;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>
/// Orleans' cache of grain addresses, without the addresses of silos that stop. Orleans would use them until such a silo is
/// dead, so calls would arrive there until its last moment. Now each call for one of its grains asks the directory, and
/// goes to another silo as soon as the grain has left.
/// </summary>
/// <param name="inner">Orleans' cache. This object owns it.</param>
/// <param name="self">This silo. Its own addresses stay, because Orleans removes each one at the deactivation.</param>
/// <param name="members">Returns the current view of the cluster.</param>
internal sealed class StoppingSiloCache(IGrainDirectoryCache inner, SiloAddress self, Func<ClusterMembershipSnapshot> members)
    : IGrainDirectoryCache, IAsyncDisposable
{
    private volatile View? _view;

    public IEnumerable<(GrainAddress ActivationAddress, int Version)> KeyValues => inner.KeyValues;

    /// <summary>Wraps the cache that Orleans would create for a directory.</summary>
    public static IGrainDirectoryCache Create(IServiceProvider services)
    {
        var options = services.GetRequiredService<IOptions<GrainDirectoryOptions>>().Value;
        var inner = GrainDirectoryCacheFactory.CreateGrainDirectoryCache(
            services, new() { CacheSize = options.CacheSize, MaximumCacheTTL = options.MaximumCacheTTL });

        // Resolved at the first use, because the membership table of an application may depend on the directories.
        IClusterMembershipService? membership = null;
        return new StoppingSiloCache(
            inner,
            services.GetRequiredService<ILocalSiloDetails>().SiloAddress,
            () => (membership ??= services.GetRequiredService<IClusterMembershipService>()).CurrentSnapshot);
    }

    public bool LookUp(GrainId key, [NotNullWhen(true)] out GrainAddress? result, out int version)
    {
        if (!inner.LookUp(key, out result, out version))
            return false;
        if (!IsStopping(result.SiloAddress))
            return true;
        inner.Remove(result);
        result = null;
        return false;
    }

    public void AddOrUpdate(GrainAddress value, int version) => inner.AddOrUpdate(value, version);

    public bool Remove(GrainId key) => inner.Remove(key);

    public bool Remove(GrainAddress key) => inner.Remove(key);

    public void Clear() => inner.Clear();

    public ValueTask DisposeAsync()
    {
        if (inner is IAsyncDisposable disposable)
            return disposable.DisposeAsync();
        (inner as IDisposable)?.Dispose();
        return ValueTask.CompletedTask;
    }

    private bool IsStopping(SiloAddress? silo)
    {
        var snapshot = members();
        var view = _view;
        if (view?.Snapshot != snapshot)
        {
            view = new View(snapshot, FindStopping(snapshot));
            _view = view;
        }

        return view.Stopping.Length > 0 && Array.IndexOf(view.Stopping, silo) >= 0;
    }

    /// <summary>
    /// Finds none if all silos stop. Then no grain can move, and the calls of deactivating grains must not depend on a majority.
    /// </summary>
    private SiloAddress[] FindStopping(ClusterMembershipSnapshot snapshot)
    {
        var silos = snapshot.Members.Values.ToList();
        if (!silos.Exists(silo => silo.Status == SiloStatus.Active))
            return [];
        return [.. silos.Where(silo => silo.Status is SiloStatus.ShuttingDown or SiloStatus.Stopping)
            .Select(silo => silo.SiloAddress)
            .Where(silo => !silo.Equals(self))];
    }

    private sealed record View(ClusterMembershipSnapshot Snapshot, SiloAddress[] Stopping);
}
