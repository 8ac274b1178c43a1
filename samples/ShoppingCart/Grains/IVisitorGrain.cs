namespace ShoppingCart.Grains;

/// <summary>The products that a customer has looked at recently.</summary>
[Alias("ShoppingCart.IVisitorGrain")]
public interface IVisitorGrain : IGrainWithStringKey
{
    /// <summary>Remembers a product.</summary>
    /// <returns>The remembered products, the latest first.</returns>
    [Alias("View")]
    Task<string[]> ViewAsync(string product);

    /// <summary>The remembered products, the latest first.</summary>
    [Alias("Viewed")]
    Task<string[]> ViewedAsync();
}
