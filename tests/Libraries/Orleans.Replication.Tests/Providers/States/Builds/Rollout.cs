using System.Collections.Concurrent;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Providers.States.Collections;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Testing.States;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Serialization.Configuration;

namespace Orleans.Replication.Tests.Providers.States.Builds;

/// <summary>A group in memory whose caller and leader have different classes under the same aliases.</summary>
internal sealed class Rollout : IServiceProvider, ILogger
{
    public static readonly GrainId Grain = GrainId.Create("shop", "1");

    private static readonly ConcurrentDictionary<Type, Lazy<IServiceProvider>> Builds = [];

    private readonly IServiceProvider _caller;
    private readonly Strictness _strictness;
    private readonly OperationRunner _runner;

    /// <param name="caller">The class with the alias "Item". The type of its member <c>Part</c> has the alias "Part".</param>
    /// <param name="leader">The same for the leader.</param>
    /// <param name="isStrict">The caller's option.</param>
    public Rollout(Type caller, Type leader, bool isStrict)
    {
        (_caller, _strictness) = (BuildOf(caller), new(isStrict, this));
        _runner = new(this);
        Group = new(ReplicationGroups.Default, new(BuildOf(leader)), TimeProvider.System);
    }

    public InMemoryGroup Group { get; }

    public List<string> Warnings { get; } = [];

    public IReplicatedState<T> State<T>() => new ReplicatedState<T>(Group, new(Grain, "state"), holder: null, this);

    public IReplicatedDictionary<int, T> Dictionary<T>() =>
        new CollectionSource(Group.Name, _ => Group, holder: null, this).Open(new DictionaryReference<int, T>(Grain, "items"));

    public ValueTask<TransactionResult> TransactAsync(GroupTransaction transaction) =>
        TransactionEncoder.Of(transaction, Group.Name, guard: null, this).ProposeAsync(Group, [], CancellationToken.None);

    public object? GetService(Type serviceType) =>
        serviceType == typeof(Strictness) ? _strictness : serviceType == typeof(OperationRunner)
            ? _runner : _caller.GetService(serviceType);

    IDisposable? ILogger.BeginScope<TState>(TState state) => null;

    bool ILogger.IsEnabled(LogLevel logLevel) => logLevel == LogLevel.Warning;

    void ILogger.Log<TState>(
        LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
        Warnings.Add(formatter(state, exception));

    private static IServiceProvider BuildOf(Type item) => Builds.GetOrAdd(item, _ => new Lazy<IServiceProvider>(() =>
        StateServices.Create(serializer => serializer.Services.PostConfigure<TypeManifestOptions>(types =>
        {
            types.WellKnownTypeAliases["Item"] = item;
            if (item.GetProperty("Part") is { } part)
                types.WellKnownTypeAliases["Part"] = part.PropertyType;
        })))).Value;
}
