using Orleans.Replication.Tests.Groups;

namespace Orleans.Replication.Tests.Providers.Storage;

/// <inheritdoc cref="GrainStorageContract"/>
[Trait("Takes", "medium")]
public sealed class GrainStorageWhileLeadersAreLostTests(GroupThatLosesLeaders group) : GrainStorageContract(group), IClassFixture<GroupThatLosesLeaders>;
