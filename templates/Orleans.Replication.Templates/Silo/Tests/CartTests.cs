using Microsoft.Extensions.DependencyInjection;
using Xunit;

public sealed class CartTests
{
    [Fact]
    public async Task A_cart_is_stored_until_its_reminder_empties_it()
    {
        var cancellation = TestContext.Current.CancellationToken;
        await using var cluster = await TestSilos.StartAsync();
        var reminders = cluster.Silos[0].ServiceProvider.GetRequiredService<IReminderTable>();
        var cart = cluster.Client.GetGrain<ICartGrain>("ann");
        await cart.Add("apples");

        // The next call activates the grain again, which reads the stored state.
        await cluster.DeactivateAsync(cart);
        Assert.Equal(["apples"], await cart.Items());

        // The test does not wait for a day. It delivers the reminder itself.
        var reminder = Assert.Single((await reminders.ReadRows(cart.GetGrainId(), cancellation)).Reminders);
        await cart.AsReference<IRemindable>().ReceiveReminder(reminder.ReminderName, default, cancellation);

        Assert.Empty(await cart.Items());
        Assert.Empty((await reminders.ReadRows(cart.GetGrainId(), cancellation)).Reminders);
    }
}
