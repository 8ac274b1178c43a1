using System.Collections.Concurrent;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Runtime;
using Orleans.Runtime.GrainDirectory;
using Orleans.Runtime.Placement;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>
/// Keeps calls for the grains of the directories away from silos without a lease. Orleans takes such a silo for active until
/// its probes have failed, which takes a minute. This only saves time: the guarantee does not depend on it.
/// </summary>
internal sealed class LeaseRouting
{
    /// <summary>The types that use a directory. Orleans looks a grain up before it places or caches it.</summary>
    private readonly ConcurrentDictionary<GrainType, bool> _types = [];
    private readonly SiloLease _lease;
    private readonly IServiceProvider _services;

    /// <summary>The active silos without a lease.</summary>
    private volatile SiloAddress[] _absent = [];

    public LeaseRouting(SiloLease lease, IServiceProvider services)
    {
        (_lease, _services) = (lease, services);
        lease.Answered += OnAnswered;
    }

    /// <summary>Notes that a grain uses a directory.</summary>
    public void Add(GrainId grain) => _types.TryAdd(grain.Type, true);

    /// <summary>Creates a resolver of the registered directors, which gives them fewer silos to choose from.</summary>
    public static PlacementDirectorResolver CreateResolver(IServiceProvider services) =>
        new(new Directors(services, services.GetRequiredService<LeaseRouting>()));

    private void OnAnswered()
    {
        var members = _services.GetRequiredService<IClusterMembershipService>().CurrentSnapshot;
        var absent = _absent = [.. _lease.SilosWithoutLease.Where(silo => members.GetSiloStatus(silo) == SiloStatus.Active)];
        if (absent.Length == 0)
            return;

        // After each answer, because a look-up that began earlier may have added such an address since.
        var cache = _services.GetRequiredService<IGrainDirectoryCache>();
        foreach (var (address, _) in cache.KeyValues)
        {
            if (address.SiloAddress is { } silo && absent.Contains(silo) && _types.ContainsKey(address.GrainId.Type))
                cache.Remove(address);
        }
    }

    private sealed class Directors(IServiceProvider services, LeaseRouting routing) : IKeyedServiceProvider
    {
        public object? GetService(Type serviceType) => services.GetService(serviceType);

        public object? GetKeyedService(Type serviceType, object? serviceKey) =>
            Wrap(((IKeyedServiceProvider)services).GetKeyedService(serviceType, serviceKey));

        public object GetRequiredKeyedService(Type serviceType, object? serviceKey) =>
            Wrap(services.GetRequiredKeyedService(serviceType, serviceKey))!;

        private object? Wrap(object? service) =>
            service is IPlacementDirector director && routing._absent is [_, ..] absent
                ? new Director(director, routing, absent) : service;
    }

    private sealed class Director(IPlacementDirector inner, LeaseRouting routing, SiloAddress[] absent) : IPlacementDirector
    {
        public Task<SiloAddress> OnAddActivation(PlacementStrategy strategy, PlacementTarget target, IPlacementContext context) =>
            inner.OnAddActivation(
                strategy, target, routing._types.ContainsKey(target.GrainIdentity.Type) ? new Context(context, absent) : context);
    }

    /// <summary>Leaves the absent silos out, unless no other silo can run the grain.</summary>
    private sealed class Context(IPlacementContext inner, SiloAddress[] absent) : IPlacementContext
    {
        public SiloAddress LocalSilo => inner.LocalSilo;

        public SiloStatus LocalSiloStatus => inner.LocalSiloStatus;

        public SiloAddress[] GetCompatibleSilos(PlacementTarget target) => Present(inner.GetCompatibleSilos(target));

        public IReadOnlyDictionary<ushort, SiloAddress[]> GetCompatibleSilosWithVersions(PlacementTarget target) =>
            inner.GetCompatibleSilosWithVersions(target).ToDictionary(version => version.Key, version => Present(version.Value));

        private SiloAddress[] Present(SiloAddress[] silos) =>
            Array.FindAll(silos, silo => !absent.Contains(silo)) is [_, ..] present ? present : silos;
    }
}
