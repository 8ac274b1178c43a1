public interface ICartGrain : IGrainWithStringKey
{
    Task<int> Add(string item);

    Task<string[]> Items();
}

// An ordinary Orleans grain. It has one activation in the cluster, and its state is on the disks of the silos.
// The grain type is part of each stored key. With [GrainType], you can rename the class.
[GrainType("cart")]
public sealed class CartGrain([PersistentState("cart")] IPersistentState<Cart> cart) : Grain, ICartGrain, IRemindable
{
    private const string Expiry = "expiry";

    public async Task<int> Add(string item)
    {
        // A cart is emptied one day after its first item. The reminder comes first, so that no cart is stored without it.
        if (cart.State.Items.Count == 0)
            await this.RegisterOrUpdateReminder(Expiry, dueTime: TimeSpan.FromDays(1), period: TimeSpan.FromHours(1));

        cart.State.Items.Add(item);
        await cart.WriteStateAsync();
        return cart.State.Items.Count;
    }

    public Task<string[]> Items() => Task.FromResult(cart.State.Items.ToArray());

    public async Task ReceiveReminder(string reminderName, TickStatus status)
    {
        await cart.ClearStateAsync();
        if (await this.GetReminder(reminderName) is { } reminder)
            await this.UnregisterReminder(reminder);
    }
}

[GenerateSerializer, Alias("Cart")]
public sealed class Cart
{
    [Id(0)] public List<string> Items { get; set; } = [];
}
