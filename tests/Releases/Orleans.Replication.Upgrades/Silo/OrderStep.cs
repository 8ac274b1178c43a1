using Orleans;
using Orleans.Replication;
using Orleans.Runtime;

namespace UpgradeSilo;

/// <summary>Release 2 removes the only member of this class, and adds an unrelated one to a subclass.</summary>
[GenerateSerializer, Alias("Upgrades.OrderStep")]
public abstract class OrderStep
{
#if !VERSION_2
    [Id(0)]
    public string? TraceId { get; set; } = "trace";

#endif
    /// <summary>Writes the history of an order if it does not exist, and returns it as text.</summary>
    public static async Task<string> WriteOrReadAsync(IReplicationGroup group)
    {
        var history = group.GetState(new StateReference<List<OrderStep>>(GrainId.Create("order", "1"), "history"));
        if (await history.ReadAsync() is [])
            await history.WriteAsync([new Placed { Price = 7 }, new Cancelled()], expectedVersion: 0);
        return string.Join(", ", await history.ReadAsync());
    }
}

[GenerateSerializer, Alias("Upgrades.Placed")]
public sealed class Placed : OrderStep
{
    [Id(0)]
    public int Price { get; set; }

    public override string ToString() => $"placed {Price}";
}

[GenerateSerializer, Alias("Upgrades.Cancelled")]
public sealed class Cancelled : OrderStep
{
#if VERSION_2
    [Id(0)]
    public string? Reason { get; set; }

    public override string ToString() => $"cancelled{Reason}";
#else
    public override string ToString() => "cancelled";
#endif
}
