using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.ReadLeases;

namespace Orleans.Replication.Providers.States.Leased;

/// <summary>
/// Read leases move with the replicated states. They have no entries, so no listing or export has them.
/// </summary>
internal sealed class ReadLeaseKind() : DataKind(ReadLeaseTable.TableName, ReadLeaseTable.TableName)
{
    public override string CatalogKind => DataNames.States;

    public override DataScope Scope => DataScope.Group;

    public override bool SortsByGrain => false;

    public override void AddTo(IServiceCollection services) => GroupTables.Register(services, (_, _) => new ReadLeaseTable());

    protected override RecordOwner? ReadOwner(ReadOnlySpan<byte> key) => base.ReadOwner(ReadLease.StateOf(key));
}
