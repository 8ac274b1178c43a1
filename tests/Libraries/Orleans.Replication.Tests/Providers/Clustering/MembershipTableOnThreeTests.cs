using Orleans.Replication.Tests.Groups;

namespace Orleans.Replication.Tests.Providers.Clustering;

/// <inheritdoc cref="MembershipTableContract"/>
public sealed class MembershipTableOnThreeTests(GroupOfThree group) : MembershipTableContract(group), IClassFixture<GroupOfThree>;
