#if !FORMAT_1 && !FORMAT_2 && !FORMAT_3 && !FORMAT_4 && !FORMAT_5
using System.Diagnostics;
using System.Text.Json;
using Orleans.Configuration;
using Orleans.Hosting;

namespace Orleans.Replication.Releases;

/// <summary>Writes the data that <see cref="Offers"/> describes.</summary>
internal sealed class OffersWriter(string root, int[] ports, string tool)
{
    private string Data => Path.Combine(root, Offers.DataFolder);

    private string Chain => Path.Combine(root, Offers.ChainFolder);

    public async Task WriteAsync()
    {
        // The first backup is taken right after a start. So an earlier run, without backups, writes its data.
        await using (var founder = await OffersSilo.StartAsync(Data, ports))
        {
            await WriteStepAsync(founder, Offers.Steps[0]);

            // A query throws unless its index is complete.
            await founder.Indexes.QueryAsync(Offers.ByPrice, new());
            await founder.Indexes.QueryAsync(Offers.ByRegionAndDiscount, new());
            await founder.Indexes.QueryAsync(Offers.ByRankWeightAndRegion, new());
        }

        Directory.CreateDirectory(Chain);
        await using var silo = await OffersSilo.StartAsync(Data, ports, AddPoints);
        List<string> times = [await WaitForFileAsync(after: DateTimeOffset.MinValue)];
        foreach (var step in Offers.Steps.Skip(1))
        {
            await WriteStepAsync(silo, step);
            times.Add(await WaitForFileAsync(after: DateTimeOffset.UtcNow));
        }

        if (Directory.GetFiles(Chain, "*.backup").Length != 1)
            throw new InvalidOperationException("A second backup has interrupted the chain.");
        await File.WriteAllLinesAsync(Path.Combine(root, Offers.TimesFile), times);
    }

    private static async Task WriteStepAsync(OffersSilo silo, Dictionary<string, Offer?> step)
    {
        foreach (var (key, offer) in step)
        {
            if (offer is null)
                await silo.Offer(key).Delete();
            else
                await silo.Offer(key).Write(offer);
        }
    }

    private void AddPoints(ISiloBuilder silo) => silo.Configure<RaftReplicationOptions>(
        options => options.Backups = new() { Folder = Chain, PointEvery = TimeSpan.FromSeconds(5) });

    /// <summary>Waits for the first backup or point after a time, and returns its time.</summary>
    private async Task<string> WaitForFileAsync(DateTimeOffset after)
    {
        for (var waited = Stopwatch.StartNew(); waited.Elapsed < TimeSpan.FromMinutes(2); await Task.Delay(500))
        {
            // The tool refuses a folder without a backup.
            if (Directory.GetFiles(Chain, "*.backup").Length == 0)
                continue;
            foreach (var point in await ListPointsAsync())
            {
                var time = point.GetProperty("time");
                if (time.GetDateTimeOffset() > after)
                    return time.ToString();
            }
        }

        throw new TimeoutException($"Waited two minutes for a backup or a point after {after:O}.");
    }

    private async Task<IEnumerable<JsonElement>> ListPointsAsync()
    {
        var start = new ProcessStartInfo("dotnet", [tool, "points", Chain, "--json"]) { RedirectStandardOutput = true };
        using var process = Process.Start(start)!;
        var output = await process.StandardOutput.ReadToEndAsync();
        await process.WaitForExitAsync();
        if (process.ExitCode != 0)
            throw new InvalidOperationException($"'points' ended with exit code {process.ExitCode}: {output}");
        return JsonElement.Parse(output).GetProperty("points").EnumerateArray();
    }
}
#endif
