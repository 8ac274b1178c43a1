using Orleans.Replication.Tests.Groups;

namespace Orleans.Replication.Tests.Providers.Transactions;

/// <inheritdoc cref="TransactionalStorageContract"/>
[Trait("Takes", "long")]
public sealed class TransactionalStorageFromOutsideTests(GroupFromOutside group) : TransactionalStorageContract(group), IClassFixture<GroupFromOutside>;
