using Orleans.Replication.Tests.Groups;

namespace Orleans.Replication.Tests.Providers.Journals;

/// <inheritdoc cref="JournalContract"/>
[Trait("Takes", "long")]
public sealed class JournalFromOutsideTests(GroupFromOutside group) : JournalContract(group), IClassFixture<GroupFromOutside>;
