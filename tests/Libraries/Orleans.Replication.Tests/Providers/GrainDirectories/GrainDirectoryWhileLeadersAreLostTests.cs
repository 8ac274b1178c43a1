using Orleans.Replication.Tests.Groups;

namespace Orleans.Replication.Tests.Providers.GrainDirectories;

/// <inheritdoc cref="GrainDirectoryContract"/>
[Trait("Takes", "long")]
public sealed class GrainDirectoryWhileLeadersAreLostTests(GroupThatLosesLeaders group) : GrainDirectoryContract(group), IClassFixture<GroupThatLosesLeaders>;
