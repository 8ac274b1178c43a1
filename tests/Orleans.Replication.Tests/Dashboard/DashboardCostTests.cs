using System.Diagnostics;

namespace Orleans.Replication.Tests.Dashboard;

[Trait("Takes", "longest")]
public sealed class DashboardCostTests
{
    private const int Pages = 5;
    private const int Updates = 12;

    [Fact]
    public async Task Open_pages_cost_a_silo_at_most_two_percent_of_a_core()
    {
        await using var silos = new MonitoredSilos();
        await silos.StartAsync((_, variables) =>
        {
            variables["DOTNET_ENVIRONMENT"] = "Development";
            variables["Orleans__Replication__Shards__orders__Count"] = "16";

            // Otherwise, the runtime compiles the code of the start again during the measurement.
            variables["DOTNET_TC_CallCounting"] = "0";
        });
        var url = $"{silos.Hosts[0]}/replication?data";
        await silos.UntilAsync("the disk use is measured", async () =>
            (await silos.TryGetAsync(url))?.Contains("\"usage\":{\"time\":\"", StringComparison.Ordinal) == true);

        var (open, closed) = (await MeasureAsync(Pages), await MeasureAsync(0));
        var text = string.Join("; ", open.Zip(closed, (with, without) => $"{with:P2} of a core with {Pages} pages, {without:P2} without"));
        TestContext.Current.TestOutputHelper?.WriteLine(text);
        Assert.True(open.Zip(closed, (with, without) => with - without).Max() <= 0.02, text);

        async Task<double[]> MeasureAsync(int pages)
        {
            var (before, clock) = (silos.Processes.ConvertAll(silo => silo.ProcessorTime), Stopwatch.StartNew());
            using var timer = new PeriodicTimer(TimeSpan.FromSeconds(3.1));
            for (var i = 0; i < Updates; i++)
            {
                Assert.All(await Task.WhenAll(Enumerable.Range(0, pages).Select(_ => silos.TryGetAsync(url))), Assert.NotNull);
                await timer.WaitForNextTickAsync(TestContext.Current.CancellationToken);
            }

            return [.. silos.Processes.Select((silo, i) => (silo.ProcessorTime - before[i]) / clock.Elapsed)];
        }
    }
}
