using Orleans.Replication.Tests.Groups;

namespace Orleans.Replication.Tests.Providers.Storage;

/// <inheritdoc cref="GrainStorageContract"/>
public sealed class GrainStorageOnOneTests(GroupOfOne group) : GrainStorageContract(group), IClassFixture<GroupOfOne>;
