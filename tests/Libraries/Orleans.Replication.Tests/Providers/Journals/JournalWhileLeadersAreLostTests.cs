using Orleans.Replication.Tests.Groups;

namespace Orleans.Replication.Tests.Providers.Journals;

/// <inheritdoc cref="JournalContract"/>
[Trait("Takes", "long")]
public sealed class JournalWhileLeadersAreLostTests(GroupThatLosesLeaders group) : JournalContract(group), IClassFixture<GroupThatLosesLeaders>;
