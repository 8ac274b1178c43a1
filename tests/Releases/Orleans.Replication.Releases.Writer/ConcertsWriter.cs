#if !FORMAT_1 && !FORMAT_2 && !FORMAT_3 && !FORMAT_4 && !FORMAT_5 && !FORMAT_6
using System.Diagnostics;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Releases;

/// <summary>Writes the data that <see cref="Concerts"/> describes.</summary>
internal sealed class ConcertsWriter(string root, int[] ports)
{
    private string Data => Path.Combine(root, Concerts.DataFolder);

    /// <summary>Writes round 0. The stop removes the entries of the directory with joint commands.</summary>
    public async Task FoundAsync()
    {
        await using var silo = await ConcertsSilo.StartAsync(Data, ports);
        await WriteAsync(silo, round: 0);
        foreach (var group in silo.Services.GetRequiredService<IReplicationHost>().Groups)
            await group.TakeSnapshotAsync();
    }

    /// <summary>Writes a later round, and kills this process.</summary>
    public async Task WriteAndDieAsync(int round)
    {
        var silo = await ConcertsSilo.StartAsync(Data, ports);
        await WriteAsync(silo, round);
        await silo.Directory.Register(Concerts.ForeignEntry);

        var tokens = new Dictionary<string, long>();
        foreach (var key in Concerts.BookingsOf(round))
            tokens[key] = await silo.Booking(key).Token();
        var facts = new ConcertFacts(await silo.Hall.Version(), tokens);
        await File.WriteAllTextAsync(Path.Combine(root, Concerts.FactsFile), JsonSerializer.Serialize(facts));
        Process.GetCurrentProcess().Kill();
    }

    private static async Task WriteAsync(ConcertsSilo silo, int round)
    {
        foreach (var key in Concerts.BookingsOf(round))
            await silo.Booking(key).Write(Concerts.BookingOf(key));

        var hasBatch = false;
        using var listener = new ActivityListener
        {
            ShouldListenTo = source => source.Name.StartsWith("Orleans.Replication", StringComparison.Ordinal),
            Sample = (ref _) => ActivitySamplingResult.AllData,
            ActivityStopped = span =>
            {
                if (span.GetTagItem("raft.batch.calls") is > 1)
                    hasBatch = true;
            },
        };
        ActivitySource.AddActivityListener(listener);
        await silo.Hall.Buy([.. Concerts.SeatsOf(round)]);
        if (!hasBatch)
            throw new InvalidOperationException($"The purchases of round {round} have formed no batch.");
    }
}
#endif
