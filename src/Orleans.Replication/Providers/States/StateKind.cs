using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Data;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.States;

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
}
