using Orleans.Replication.Tests.Groups;

namespace Orleans.Replication.Tests.Providers.Reminders;

/// <inheritdoc cref="ReminderTableContract"/>
[Trait("Takes", "long")]
public sealed class ReminderTableFromOutsideTests(GroupFromOutside group) : ReminderTableContract(group), IClassFixture<GroupFromOutside>;
