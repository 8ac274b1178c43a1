using Orleans.Replication.Tests.Groups;

namespace Orleans.Replication.Tests.Providers.GrainDirectories;

/// <inheritdoc cref="GrainDirectoryContract"/>
public sealed class GrainDirectoryOnOneTests(GroupOfOne group) : GrainDirectoryContract(group), IClassFixture<GroupOfOne>;
