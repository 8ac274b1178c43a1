using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Providers.States.Checks;
using Orleans.Replication.Providers.States.Collections;
using Orleans.Replication.Providers.States.Leased;
using Orleans.Replication.Serialization.Classes;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.States;

/// <summary>
/// Creates the arguments for constructor parameters with a <see cref="ReplicatedStateAttribute"/>. Orleans requests a factory once for each grain class, and calls
/// the factory for each activation.
/// </summary>
internal sealed class ReplicatedStateAttributeMapper : IAttributeToFactoryMapper<ReplicatedStateAttribute>
{
    /// <summary>The method that creates each type of parameter.</summary>
    private static readonly Dictionary<Type, string> Methods = new()
    {
        [typeof(IReplicatedState<>)] = nameof(Create),
        [typeof(IReplicatedDictionary<,>)] = nameof(CreateDictionary),
        [typeof(IReplicatedQueue<>)] = nameof(CreateLog),
        [typeof(IReplicatedLog<>)] = nameof(CreateLog),
    };

    /// <inheritdoc/>
    /// <exception cref="ReplicationConfigurationException">The parameter has another type, or the name is empty or used twice.</exception>
    public Factory<IGrainContext, object> GetFactory(ParameterInfo parameter, ReplicatedStateAttribute metadata)
    {
        Check(parameter, metadata);
        var create = typeof(ReplicatedStateAttributeMapper)
            .GetMethod(Methods[parameter.ParameterType.GetGenericTypeDefinition()], BindingFlags.Static | BindingFlags.NonPublic)!
            .MakeGenericMethod(parameter.ParameterType.GetGenericArguments())
            .CreateDelegate<Func<IGrainContext, ReplicatedStateAttribute, bool, object>>();
        var isReplicatedGrain = parameter.Member.DeclaringType!.IsDefined(typeof(ReplicatedAttribute), inherit: true);
        return context => create(context, metadata, isReplicatedGrain);
    }

    private static ReplicatedState<TState> Create<TState>(IGrainContext context, ReplicatedStateAttribute metadata, bool isReplicatedGrain)
    {
        var group = context.ActivationServices.GetRoute(DataNames.States, metadata.Group, metadata.Group).For(context.GrainId);
        var reference = new StateReference<TState>(context.GrainId, metadata.StateName, metadata.Group);
        var state = new ReplicatedState<TState>(
            group, reference, context.GrainId, context.ActivationServices, metadata.Consistency,
                MaxStalenessOf(metadata), isReplicatedGrain)
        {
            Guard = GuardOf(context, isReplicatedGrain),
            Leases = metadata.ReadLease is null ? null : context.ActivationServices.GetRequiredService<LeasedStates>(),
        };

        // This stage is before GrainLifecycleStage.Activate, which calls OnActivateAsync.
        context.ObservableLifecycle.Subscribe(nameof(ReplicatedStateAttribute), GrainLifecycleStage.SetupState, state.LoadAsync);
        return state;
    }

    private static ReplicatedDictionary<TKey, TValue> CreateDictionary<TKey, TValue>(
        IGrainContext context, ReplicatedStateAttribute metadata, bool isReplicatedGrain) =>
        CollectionsOf(context, metadata, GuardOf(context, isReplicatedGrain))
            .Open(new DictionaryReference<TKey, TValue>(context.GrainId, metadata.StateName, metadata.Group));

    private static ReplicatedLog<T> CreateLog<T>(IGrainContext context, ReplicatedStateAttribute metadata, bool _) =>
        CollectionsOf(context, metadata, guard: null)
            .Open(new LogReference<T>(context.GrainId, metadata.StateName, metadata.Group));

    private static WriteGuard GuardOf(IGrainContext context, bool isReplicatedGrain) =>
        new(context.ActivationServices.GetRequiredService<Strictness>(), isReplicatedGrain, declarations: null);

    private static CollectionSource CollectionsOf(IGrainContext context, ReplicatedStateAttribute metadata, WriteGuard? guard)
    {
        var route = context.ActivationServices.GetRoute(DataNames.States, metadata.Group, metadata.Group);
        return new(metadata.Group, route.For, context.GrainId, context.ActivationServices)
        {
            Guard = guard,
            Consistency = metadata.Consistency,
            MaxStaleness = MaxStalenessOf(metadata),
        };
    }

    private static TimeSpan? MaxStalenessOf(ReplicatedStateAttribute metadata) =>
        ReadChoices.Parse(metadata.MaxStaleness ?? metadata.MaxAge);

    private static void Check(ParameterInfo parameter, ReplicatedStateAttribute metadata)
    {
        var where = $"Parameter '{parameter.Name}' of {parameter.Member.DeclaringType} has [ReplicatedState(\"{metadata.StateName}\")]";
        if (string.IsNullOrEmpty(metadata.StateName) || string.IsNullOrEmpty(metadata.Group))
            throw new ReplicationConfigurationException($"{where} with an empty name. Specify a name for the state and for the group.");

        if (!parameter.ParameterType.IsGenericType || !Methods.ContainsKey(parameter.ParameterType.GetGenericTypeDefinition()))
        {
            throw new ReplicationConfigurationException(
                $"{where}, but its type is {parameter.ParameterType}. Change the type to IReplicatedState<TState>, "
                + "IReplicatedDictionary<TKey, TValue>, IReplicatedQueue<T> or IReplicatedLog<T>.");
        }

        if (!Enum.IsDefined(metadata.Consistency))
            throw new ReplicationConfigurationException($"{where} with an unknown {nameof(metadata.Consistency)}: {metadata.Consistency}.");
        if (metadata.MaxStaleness is not null && metadata.Consistency != ReadConsistency.Stale)
        {
            throw new ReplicationConfigurationException(
                $"{where} with {nameof(metadata.MaxStaleness)}, but its {nameof(metadata.Consistency)} is {metadata.Consistency}. Set {nameof(metadata.Consistency)} = {nameof(ReadConsistency)}.{nameof(ReadConsistency.Stale)} too.");
        }

        if (metadata.MaxStaleness is not null && !(MaxStalenessOf(metadata) >= TimeSpan.Zero))
        {
            throw new ReplicationConfigurationException(
                $"{where} with {nameof(metadata.MaxStaleness)} '{metadata.MaxStaleness}', which is not a valid duration. Write hours, minutes and seconds, for example \"00:00:05\".");
        }

        // Two parameters could use different types for the same record. Then a write of one would make the record unreadable for the other.
        var namesakes = ((MethodBase)parameter.Member).GetParameters()
            .Select(other => other.GetCustomAttribute<ReplicatedStateAttribute>())
            .Count(other => other?.StateName == metadata.StateName && other.Group == metadata.Group);
        if (namesakes > 1)
            throw new ReplicationConfigurationException($"{where}, and another parameter of the same constructor uses the same state. Give each state a different name.");
    }
}
