using Orleans.Replication.Tests.Groups;

namespace Orleans.Replication.Tests.Providers.Clustering;

/// <inheritdoc cref="MembershipTableContract"/>
public sealed class MembershipTableFromOutsideTests(GroupFromOutside group) : MembershipTableContract(group), IClassFixture<GroupFromOutside>;
