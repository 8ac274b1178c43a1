using System.Text.Json;
using Orleans.Replication.Benchmarks.Shop;

// The arguments are the plan as JSON, and the number of a silo. Without a number, the process runs the callers.
var plan = JsonSerializer.Deserialize<ShopPlan>(args[0])!;
if (args is [_, var number])
    await ShopSilo.RunAsync(plan, int.Parse(number, null));
else
    await Callers.RunAsync(plan);
