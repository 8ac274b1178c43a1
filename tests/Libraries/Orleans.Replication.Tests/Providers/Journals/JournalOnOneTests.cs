using Orleans.Replication.Tests.Groups;

namespace Orleans.Replication.Tests.Providers.Journals;

/// <inheritdoc cref="JournalContract"/>
public sealed class JournalOnOneTests(GroupOfOne group) : JournalContract(group), IClassFixture<GroupOfOne>;
