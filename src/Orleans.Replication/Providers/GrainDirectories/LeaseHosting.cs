using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Internals;
using Orleans.Replication.Lifecycle;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>Adds the activation lease to a silo. All directories of the silo share it.</summary>
internal static class LeaseHosting
{
    /// <summary>Can be called more than once.</summary>
    public static void AddTo(IServiceCollection services)
    {
        if (services.Any(service => service.ServiceType == typeof(SiloLease)))
            return;
        DirectoryChoice.Of(services);
        services.TryAddSingleton<LifecycleLoops>();
        services.TryAddSingleton<ILeaseClient, LeaseClient>();
        services.AddSingleton<FormerLease>();
        services.AddSingleton<SiloLease>();
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>, Participants>();
        InternalParts.AddTo(services);
        services.AddSingleton<IConfigurationValidator, Validator>();
        services.AddSingleton<LeasedActivations>();
        services.AddSingleton<IFencingTokens>(provider => provider.GetRequiredService<LeasedActivations>());

        // The first filter, because the application's filters may answer calls too.
        services.Insert(0, ServiceDescriptor.Singleton<IIncomingGrainCallFilter, LeaseFilter>());

        services.AddSingleton<LeaseRouting>();
        services.AddSingleton<DirectoryLeases>();
        services.Replace(ServiceDescriptor.Singleton(LeaseRouting.CreateResolver));

        // A cache of the application wins. Without one, Orleans would create its own, and keep it to itself.
        services.TryAddSingleton(StoppingSiloCache.Create);
        services.TryAddSingleton<LocalActivations>();
        CallingSilos.AddTo(services);
        services.AddSingleton<ForwardedCalls>();
    }

    /// <summary>A silo that uses no Raft directory takes no lease, and does not wait for forwarded calls.</summary>
    private sealed class Participants(SiloLease lease, ForwardedCalls forwarded, DirectoryChoice choice, IServiceProvider services)
        : ILifecycleParticipant<ISiloLifecycle>
    {
        public void Participate(ISiloLifecycle observer)
        {
            if (!choice.UsesAny(services))
                return;
            lease.Participate(observer);
            forwarded.Participate(observer);
        }
    }

    private sealed class Validator(
        IOptions<RaftReplicationOptions> options, InternalParts parts, DirectoryChoice choice, IServiceProvider services)
        : IConfigurationValidator
    {
        public void ValidateConfiguration()
        {
            var length = options.Value.ActivationLease;
            if (length != TimeSpan.Zero && (length < LeaseHolder.MinLength || length > LeaseHolder.MaxLength))
            {
                throw new OrleansConfigurationException(
                    $"{nameof(RaftReplicationOptions)}.{nameof(RaftReplicationOptions.ActivationLease)} is {length}. "
                    + "Set it to a time from 1 s to 10 minutes, or to 00:00:00 to switch the lease off.");
            }

            if (length != TimeSpan.Zero && choice.UsesAny(services))
                TimerTicks.Require(parts, "The activation lease of a Raft grain directory");
        }
    }
}
