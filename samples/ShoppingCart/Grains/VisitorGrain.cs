using Orleans.Runtime;

namespace ShoppingCart.Grains;

/// <summary>The state of a visitor. Nothing is lost when it expires.</summary>
[GenerateSerializer, Alias("ShoppingCart.Viewed")]
public sealed class Viewed
{
    /// <summary>The latest product is first.</summary>
    [Id(0)]
    public string[] Products { get; set; } = [];
}

/// <inheritdoc/>
public sealed class VisitorGrain([PersistentState("viewed")] IPersistentState<Viewed> viewed) : Grain, IVisitorGrain
{
    private const int MaxProducts = 10;

    /// <inheritdoc/>
    public async Task<string[]> ViewAsync(string product)
    {
        viewed.State.Products = [.. viewed.State.Products.Prepend(product).Distinct().Take(MaxProducts)];
        await viewed.WriteStateAsync();
        return viewed.State.Products;
    }

    /// <inheritdoc/>
    public Task<string[]> ViewedAsync() => Task.FromResult(viewed.State.Products);
}
