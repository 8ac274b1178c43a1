using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.States;
using Orleans.Serialization;

namespace Orleans.Replication.Providers.States;

/// <summary>Replicated states: one record for each state.</summary>
internal sealed class StateKind()
    : RecordLayout(DataNames.States, StatesTable.TableName, typeof(IReplicatedState<>))
{
    public override DataScope Scope => DataScope.Group;

    public override bool HasFixedSerializer => true;

    public override void AddTo(IServiceCollection services) => StatesTable.Register(services);

    public override byte[] HeadKey(EntryId entry, string? service) => entry.Name.Length > 0
        ? StateKey.Encode(entry.Grain, entry.Name)
        : throw new ArgumentException("A replicated state needs a 'name'.");

    /// <remarks>Every silo deserializes these values, so one that is nested too deeply would stop them all.</remarks>
    public override bool IsValid(string? part, ReadOnlyMemory<byte> record, IServiceProvider services) =>
        base.IsValid(part, record, services) && Nesting.DepthOf(record.Span[1..]) <= Nesting.MaxDepth;

    /// <remarks>The same attribute declares collections.</remarks>
    public override Declaration? DeclaredBy(ParameterInfo parameter, IFacetMetadata facet, IProviderNames providers) =>
        facet is ReplicatedStateAttribute { StateName.Length: > 0, Group.Length: > 0 } state
            ? new(state.StateName, DataNames.Of(Kind, state.Group), parameter.ParameterType)
            : null;

    /// <remarks>Each read compares the version of its copy with the replica.</remarks>
    public override bool IsKeptByGrain(EntryId entry) => false;

    public override StateAccess OpenStates(StateSource source, Type grainClass, Type stateType, IServiceProvider services) =>
        (StateAccess)ActivatorUtilities.CreateInstance(services, typeof(ReplicatedStateAccess<>).MakeGenericType(stateType));

    public override StateDecoder OpenDecoder<TState>(StateSource source, IServiceProvider services)
    {
        var states = services.GetRequiredService<StateSerializer<TState>>();
        return (_, key, record, _) => new(states.Deserialize(record.Pieces, key.Span));
    }

    public override TokenMerge? FindTokens(EntryId entry, IServiceProvider services) =>
        services.GetRequiredService<IDeclaredStates>().FindDeclaration(entry.Grain.Type, entry.Provider, entry.Name) is { } declared
        && TypeIn(declared) is { } type && type.IsAssignableTo(typeof(IHasTokens<>).MakeGenericType(type))
            ? typeof(StateKind).GetMethod(nameof(Merge))!.MakeGenericMethod(type)
                .CreateDelegate<TokenMerge>(services.GetRequiredService<Serializer>())
            : null;

    /// <inheritdoc cref="TokenMerge"/>
    public static ReadOnlyMemory<byte> Merge<TState>(Serializer serializer, ReadOnlyMemory<byte> loaded, ScannedRecord former)
        where TState : class, IHasTokens<TState>, new()
    {
        var isMissing = former.Value.IsEmpty;
        if (isMissing && !typeof(TState).IsAssignableTo(typeof(IDeletedWhenEmpty)))
            return loaded;
        try
        {
            var state = BinaryDecoder.Decode<TState>(serializer.SessionPool, loaded[1..])!;
            var before = isMissing ? new() : BinaryDecoder.Decode<TState>(serializer.SessionPool, former.Value[1..])!;
            var merged = state.After(before, former.Version);
            return isMissing && ReferenceEquals(merged, state)
                ? loaded
                : (byte[])[FieldWriter.Format, .. serializer.SerializeToArray(merged)];
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // A load must be able to repair a record that no grain can read.
            return loaded;
        }
    }
}

/// <summary>A replicated state whose value has tokens or versions that callers have seen, and that must never fall.</summary>
internal interface IHasTokens;

/// <inheritdoc cref="IHasTokens"/>
internal interface IHasTokens<TSelf> : IHasTokens
{
    /// <summary>Returns the state to store when an operator replaces another one with this one.</summary>
    /// <param name="former">
    /// The state that is replaced; the initial one for an <see cref="IDeletedWhenEmpty"/> without a record.
    /// </param>
    /// <param name="version">
    /// Its version, or one from its deletion on. No token of it is higher, and all later tokens are above the next
    /// number.
    /// </param>
    TSelf After(TSelf former, long version);
}
