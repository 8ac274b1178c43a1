using Microsoft.Extensions.Diagnostics.HealthChecks;
using Orleans.Storage;

namespace Behaviours.Areas;

/// <summary>What applications put around the product: pipes around the tool, and wrappers around the storage.</summary>
public static class Surroundings
{
    [Behaviour]
    public static async Task PipeThatDoesNotBlock(Facts facts, Tool tool)
    {
        const string Unblock = "dd oflag=nonblock count=0 status=none";
        const string Reader = "{ read -r; touch begun; sleep 1; dd bs=64k count=2 status=none; sleep 1; cat; } | grep -c cart/";
        await using var cluster = await Cluster.StartAsync();
        await Task.WhenAll(Enumerable.Range(0, 100).Select(i => cluster.Grain<ICartGrain>($"{i}").Add(new('x', 8000))));
        await NoteAsync("during an export", $"\"$@\" & until [ -e begun ]; do sleep 0.1; done; {Unblock}; wait $!");
        await NoteAsync("before an export", $"{Unblock}; \"$@\"");
        facts.Note("a reader that leaves", (await tool.InScript("\"$@\" | head -n 1").RunAsync(cluster, "export -")).Code);

        async Task NoteAsync(string when, string writer)
        {
            var (code, count) = await tool.InScript($"{{ {writer}; }} | {Reader}").RunAsync(cluster, "export -");
            facts.Note($"all states arrive if it is set {when}", code == 0 && count.Trim() == "100");
        }
    }

    [Behaviour]
    public static async Task WrapperThatChecksKeys(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(silo => silo.Services.AddSingleton<IGrainStorage>(
            services => new OnlyTenants(services.GetRequiredKeyedService<IGrainStorage>("Default"))));
        await cluster.Grain<ICartGrain>("north|1").Add("tea");
        await cluster.RestartAsync();
        facts.Note("the state", await cluster.Grain<ICartGrain>("north|1").Items());
        await cluster.SettleAsync();
        var report = await cluster.Get<HealthCheckService>().CheckHealthAsync();
        facts.Note("an alarm names the wrapper", report.Entries.Values.Any(
            check => check.Description?.Contains(nameof(OnlyTenants), StringComparison.Ordinal) == true));
    }

    private sealed class OnlyTenants(IGrainStorage inner) : IGrainStorage
    {
        public Task ReadStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState) =>
            inner.ReadStateAsync(stateName, Checked(grainId), grainState);

        public Task WriteStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState) =>
            inner.WriteStateAsync(stateName, Checked(grainId), grainState);

        public Task ClearStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState) =>
            inner.ClearStateAsync(stateName, Checked(grainId), grainState);

        private static GrainId Checked(GrainId grain) =>
            grain.Key.AsSpan().Contains((byte)'|') ? grain : throw new ArgumentException("The key has no tenant.");
    }
}
