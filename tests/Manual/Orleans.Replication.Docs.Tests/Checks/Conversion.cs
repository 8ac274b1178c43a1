// Release 1 of the conversion in changing-classes.md, on records that have only a name.
using Orleans.Storage;
using Orleans.TestingHost;
using Xunit;

var builder = new InProcessTestClusterBuilder(1).AddRaftReplication();
builder.ConfigureSilo((_, silo) => silo.AddRaftGrainStorageAsDefault().AddStateTrigger(CustomerGrain.SplitNames));
await using var cluster = builder.Build();
await cluster.DeployAsync();
var storage = cluster.Silos[0].ServiceProvider.GetRequiredKeyedService<IGrainStorage>("Default");
(string? Name, string First, string Last)[] customers = [("Ann van Dyke", "Ann", "van Dyke"), ("Bob", "Bob", ""), (null, "", "")];
for (var i = 0; i < customers.Length; i++)
    await storage.WriteStateAsync("customer", IdOf(i), new GrainState<Customer>(new() { Name = customers[i].Name }));

await cluster.GetReplicas().WaitForTriggersAsync();

for (var i = 0; i < customers.Length; i++)
{
    var stored = new GrainState<Customer>(new());
    await storage.ReadStateAsync("customer", IdOf(i), stored);
    Assert.Equal(customers[i], (stored.State.Name, stored.State.First!, stored.State.Last!));
}

Console.WriteLine("Each name was split.");

static GrainId IdOf(int number) => GrainId.Create("customer", $"{number}");
