using Orleans.Replication.Tests.Groups;

namespace Orleans.Replication.Tests.Providers.Clustering;

/// <inheritdoc cref="MembershipTableContract"/>
[Trait("Takes", "long")]
public sealed class MembershipTableFromOutsideTests(GroupFromOutside group) : MembershipTableContract(group), IClassFixture<GroupFromOutside>;
