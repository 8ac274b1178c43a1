using Orleans.Replication.Tests.Groups;

namespace Orleans.Replication.Tests.Providers.Reminders;

/// <inheritdoc cref="ReminderTableContract"/>
[Trait("Takes", "long")]
public sealed class ReminderTableWhileLeadersAreLostTests(GroupThatLosesLeaders group) : ReminderTableContract(group), IClassFixture<GroupThatLosesLeaders>;
