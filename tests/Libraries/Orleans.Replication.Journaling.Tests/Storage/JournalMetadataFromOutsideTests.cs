using Orleans.Replication.Journaling.Tests.Groups;

namespace Orleans.Replication.Journaling.Tests.Storage;

/// <inheritdoc cref="JournalMetadataContract"/>
[Trait("Takes", "long")]
public sealed class JournalMetadataFromOutsideTests(GroupFromOutside group) : JournalMetadataContract(group), IClassFixture<GroupFromOutside>;
