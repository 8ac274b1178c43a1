using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Providers.States.Checks;
using Orleans.Replication.Serialization.RoundTrips;
using Orleans.Replication.Serialization.States;
using Orleans.Serialization;
using Orleans.Serialization.Serializers;

namespace Orleans.Replication.Testing.States;

/// <summary>The services that a state needs outside a silo: the serializers, and the runner of operations.</summary>
internal static class StateServices
{
    private static readonly Lazy<IServiceProvider> Default = new(() => Create(configure: null));

    /// <summary>The services with Orleans' generated serializers. Shared, because finding these takes long.</summary>
    public static IServiceProvider Shared => Default.Value;

    /// <summary>Checks writes as a silo does.</summary>
    /// <param name="cluster">The group in memory.</param>
    public static WriteGuard GuardOf(object cluster, bool isReplicatedGrain = false) =>
        new(new(isStrict: true, NullLogger.Instance), isReplicatedGrain, declarations: null) { Cluster = cluster };

    public static IServiceProvider Create(Action<ISerializerBuilder>? configure)
    {
        var services = new ServiceCollection()
            .AddSerializer(configure)
            .AddSingleton<OperationRunner>()
            .AddSingleton<ValueRecorder>()
            .AddSingleton(provider => new WriteChecks(isOn: true, provider.GetRequiredService<CodecProvider>(), NullLogger.Instance))
            .AddSingleton(typeof(StateSerializer<>))
            .AddSingleton(typeof(SkippedValues<>))
            .BuildServiceProvider();

        // Transactions use it from its creation on.
        services.GetRequiredService<ValueRecorder>();
        return services;
    }
}
