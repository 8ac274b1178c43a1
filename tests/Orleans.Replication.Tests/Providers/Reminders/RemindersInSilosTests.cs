using Microsoft.Extensions.DependencyInjection;
using Orleans.Hosting;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Providers.Reminders;

/// <summary>Orleans' reminder service on the table.</summary>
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
    [Trait("Takes", "long")]
    public async Task Reminders_of_a_stopped_silo_fire_on_the_others()
    {
        await using var cluster = await TestSilos.CreateAsync(3, WithReminders);
        var clocks = Enumerable.Range(0, 12).Select(i => cluster.Grains(0).GetGrain<IClockGrain>($"{i}")).ToArray();
        await Task.WhenAll(clocks.Select(clock => clock.SetAsync(Often)));
        await cluster.StopAsync(2);
        var before = (await Task.WhenAll(clocks.Select(clock => clock.GetAsync()))).Select(answer => answer.Ticks).ToArray();
        for (var i = 0; i < clocks.Length; i++)
        {
            var (clock, ticks) = (clocks[i], before[i]);
            await Wait.UntilAsync($"clock {i} has fired on", async () => (await clock.GetAsync()).Ticks > ticks);
        }
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_reminder_whose_first_tick_was_missed_fires_at_its_next_period()
    {
        await using var cluster = await TestSilos.CreateAsync(1, WithReminders);
        var start = DateTime.UtcNow.AddSeconds(2);
        await cluster.Services(0).GetRequiredService<IReminderTable>().UpsertRow(new()
        {
            GrainId = Grain(cluster).GetGrainId(),
            ReminderName = "late",
            StartAt = start,
            Period = Often,
        });
        var daily = cluster.Grains(0).GetGrain<IClockGrain>("daily").GetGrainId();
        await cluster.Services(0).GetRequiredService<IReminderTable>().UpsertRow(
            new() { GrainId = daily, ReminderName = "missed", StartAt = start, Period = TimeSpan.FromDays(1) });
        await cluster.StopAsync(0);
        await Wait.UntilAsync("the reminder is due", () => Task.FromResult(DateTime.UtcNow > start));
        await cluster.RestartAsync(0);
        await Wait.UntilAsync("the reminder has fired after the restart", async () => (await Grain(cluster).GetAsync()).Ticks > 2);
        Assert.Equal(0, (await cluster.Grains(0).GetGrain<IClockGrain>(daily).GetAsync()).Ticks);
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

    private static IClockGrain Grain(TestSilos cluster) => cluster.Grains(0).GetGrain<IClockGrain>("late");

    private static void WithReminders(ISiloBuilder silo) => silo
        .UseRaftReminderService()
        .Configure<ReminderOptions>(options => options.MinimumReminderPeriod = Often);
}
