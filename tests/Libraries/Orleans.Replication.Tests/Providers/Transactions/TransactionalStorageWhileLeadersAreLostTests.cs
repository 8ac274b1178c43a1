using Orleans.Replication.Tests.Groups;

namespace Orleans.Replication.Tests.Providers.Transactions;

/// <inheritdoc cref="TransactionalStorageContract"/>
[Trait("Takes", "long")]
public sealed class TransactionalStorageWhileLeadersAreLostTests(GroupThatLosesLeaders group) : TransactionalStorageContract(group), IClassFixture<GroupThatLosesLeaders>;
