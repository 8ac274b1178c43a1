using Microsoft.Extensions.DependencyInjection;
using Orleans.Hosting;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Providers.Reminders;

/// <summary>Orleans' reminder service on the table.</summary>
[Trait("Takes", "medium")]
public sealed class RemindersInSilosTests
{
    private static readonly TimeSpan Often = TimeSpan.FromMilliseconds(200);

    [Fact]
    public async Task A_reminder_fires_until_it_is_removed_and_no_row_remains()
    {
        await using var cluster = await TestSilos.CreateAsync(1, WithReminders);
        var clock = cluster.Grains(0).GetGrain<IClockGrain>("1");
        await clock.SetAsync(Often);
        await Wait.UntilAsync("the reminder has fired three times", async () => (await clock.GetAsync()).Ticks >= 3);
        await clock.UnsetAsync();
        Assert.Empty((await cluster.Services(0).GetRequiredService<IReminderTable>().ReadRows(0, 0)).Reminders);
    }

    [Fact]
    public async Task A_reminder_continues_after_a_restart_of_all_silos()
    {
        await using var cluster = await TestSilos.CreateAsync(1, WithReminders);
        await cluster.Grains(0).GetGrain<IClockGrain>("1").SetAsync(Often);
        await cluster.RestartAsync(0);

        // Only the reminder activates the grain's count: a call alone leaves it at zero.
        var clock = cluster.Grains(0).GetGrain<IClockGrain>("1");
        await Wait.UntilAsync("the reminder has fired after the restart", async () => (await clock.GetAsync()).Ticks > 0);
    }

    private static void WithReminders(ISiloBuilder silo) => silo
        .UseRaftReminderService()
        .Configure<ReminderOptions>(options => options.MinimumReminderPeriod = Often);
}
