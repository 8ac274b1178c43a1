using Orleans.Replication.Journaling.Tests.Groups;

namespace Orleans.Replication.Journaling.Tests.Storage;

/// <inheritdoc cref="JournalStorageContract"/>
[Trait("Takes", "long")]
public sealed class JournalStorageFromOutsideTests(GroupFromOutside group) : JournalStorageContract(group), IClassFixture<GroupFromOutside>;
