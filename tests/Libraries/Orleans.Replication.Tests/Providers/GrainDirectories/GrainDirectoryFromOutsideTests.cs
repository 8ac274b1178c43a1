using Orleans.Replication.Tests.Groups;

namespace Orleans.Replication.Tests.Providers.GrainDirectories;

/// <inheritdoc cref="GrainDirectoryContract"/>
[Trait("Takes", "long")]
public sealed class GrainDirectoryFromOutsideTests(GroupFromOutside group) : GrainDirectoryContract(group), IClassFixture<GroupFromOutside>;
