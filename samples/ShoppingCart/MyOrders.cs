using Orleans.Replication;
using Orleans.Runtime;
using ShoppingCart.Grains;

namespace ShoppingCart;

/// <summary>The page "my orders by date, 20 of 312". It activates no grain.</summary>
internal static class MyOrders
{
    /// <summary>The customer comes from the grain's key, and the time from its state.</summary>
    public static readonly StateIndex<Receipt, (string Customer, DateTimeOffset Placed)> ByDate = new(
        "receipts-by-date", grainType: "receipt", stateName: "receipt", (receipt, grain) => (CustomerOf(grain), receipt.Placed));

    /// <summary>Returns the newest orders first, the continuation for the next page, and the number of orders on all pages.</summary>
    /// <param name="indexes">The service of the silo.</param>
    /// <param name="customer">The customer who has signed in. Never take it from the request.</param>
    /// <param name="since">Older orders are left out.</param>
    /// <param name="continuation">Null for the first page. It may come from the request.</param>
    public static async Task<(List<Receipt> Orders, string? Continuation, long Total)> ReadAsync(
        IStateIndexes indexes, string customer, DateTimeOffset since, string? continuation)
    {
        var mine = ItemRange.Within(customer, ItemRange.From(since));
        var page = await indexes.QueryStatesAsync(
            ByDate, new() { Range = mine, Descending = true, Limit = 20, Continuation = continuation });
        var total = await indexes.CountAsync(ByDate, mine);
        return ([.. page.Hits.Select(hit => hit.State)], page.Continuation, total);
    }

    private static string CustomerOf(GrainId receipt)
    {
        var key = $"{receipt.Key}";
        return key[..key.LastIndexOf('/')];
    }
}
