using System.Data.Common;
using Orleans.Replication.AdoNet;

namespace Orleans.Replication.Tests.Cluster.Stores;

/// <summary>A migration takes a database for one without reminders only if it says that the table is not there.</summary>
public sealed class ReminderCountTests
{
    [Theory]
    [InlineData(true, null, "Invalid object name 'OrleansRemindersTable'.")]
    [InlineData(true, null, "SQLite Error 1: 'no such table: OrleansRemindersTable'.")]
    [InlineData(true, null, "ORA-00942: table or view does not exist")]
    [InlineData(true, "42P01", "relation \"orleansreminderstable\" does not exist")]
    [InlineData(true, "42S02", "Table 'shop.OrleansRemindersTable' doesn't exist")]
    [InlineData(false, null, "Execution Timeout Expired. The timeout period elapsed prior to completion of the operation.")]
    [InlineData(false, null, "Transaction (Process ID 52) was deadlocked on lock resources with another process.")]
    [InlineData(false, "57014", "canceling statement due to statement timeout")]
    public void An_error_means_no_reminders_only_if_it_is_about_the_table(bool isMissing, string? state, string message) =>
        Assert.Equal(isMissing, AdoNetStates.MeansNoReminders(new DriverException(message, state)));

    private sealed class DriverException(string message, string? state) : DbException(message)
    {
        public override string? SqlState => state;
    }
}
