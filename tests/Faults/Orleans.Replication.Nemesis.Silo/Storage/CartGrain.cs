using Orleans.Runtime;

namespace Orleans.Replication.Nemesis.Silo.Storage;

/// <summary>The grain in the manual's examples of the tool.</summary>
internal interface ICartGrain : IGrainWithStringKey
{
    Task<string> ReadAsync();

    Task<string> WriteAsync(string item);
}

/// <summary>Deactivates after each call, so that its memory cannot hide what is stored.</summary>
[GrainType("cart")]
internal sealed class CartGrain([PersistentState("items")] IPersistentState<Cart> cart) : Grain, ICartGrain
{
    public Task<string> ReadAsync()
    {
        DeactivateOnIdle();
        return Task.FromResult(string.Concat(cart.State.Items));
    }

    public async Task<string> WriteAsync(string item)
    {
        DeactivateOnIdle();
        cart.State.Items = [item];
        await cart.WriteStateAsync();
        return item;
    }
}

[GenerateSerializer]
internal sealed class Cart
{
    [Id(0)] public List<string> Items { get; set; } = [];
}
