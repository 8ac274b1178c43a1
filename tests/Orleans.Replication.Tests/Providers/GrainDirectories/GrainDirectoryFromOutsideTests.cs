using Orleans.Replication.Tests.Groups;

namespace Orleans.Replication.Tests.Providers.GrainDirectories;

/// <inheritdoc cref="GrainDirectoryContract"/>
public sealed class GrainDirectoryFromOutsideTests(GroupFromOutside group) : GrainDirectoryContract(group), IClassFixture<GroupFromOutside>;
