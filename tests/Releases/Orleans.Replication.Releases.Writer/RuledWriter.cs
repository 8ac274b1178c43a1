#if !FORMAT_1 && !FORMAT_2 && !FORMAT_3 && !FORMAT_4
using System.Diagnostics;

namespace Orleans.Replication.Releases;

/// <summary>Writes the data that <see cref="Ruled"/> describes, and kills this process.</summary>
internal static class RuledWriter
{
    public static async Task WriteAndDieAsync(string folder, int format, int[] ports)
    {
        var silos = await Silos.StartAsync(folder, format, ports, Ruled.AddRules);
        var data = new Ruled(silos.Services);
        await data.Goods.Write(new(Available: 5, Sold: 2));
        await data.Flag.Write(Ruled.Acknowledged);
        foreach (var (key, customer) in Ruled.Customers)
            await data.Customer(key).Write(customer);
        foreach (var key in Ruled.Expired)
            await data.Draft(key).Write();
        foreach (var key in Ruled.Expired)
            await UntilAsync(async () => !await data.Draft(key).HasDraft(), "the first drafts to expire");

        // A query throws unless its index is complete.
        await data.Indexes.QueryAsync(Ruled.ByTag, new());
        await data.Indexes.QueryAsync(Ruled.ByCityAndPoints, new());
        await data.Indexes.QueryAsync(Ruled.ByPoints, new());
        await data.Indexes.QueryAsync(Ruled.ByPointsAndCity, new());
        await Task.WhenAll(silos.Replicas.Select(group => group.TakeSnapshotAsync()));

        await UntilAsync(async () => await data.Flag.Read() is not null && LeaseBytes() > 0, "the lease");
        await data.Draft(Ruled.Waiting).Write();
        await Task.Delay(Ruled.DraftPeriod / 2);

        // An announcement makes the record of the lease longer.
        var unannounced = LeaseBytes();
        var change = data.Flag.Write("announced");
        await UntilAsync(() => Task.FromResult(LeaseBytes() > unannounced), "the announcement");
        if (!await data.Draft(Ruled.Waiting).HasDraft() || change.IsCompleted)
            throw new InvalidOperationException("The expiry or the change has ended before the kill.");
        Process.GetCurrentProcess().Kill();

        int LeaseBytes() => data.RecordsOf("read-leases").Sum(record => record.Length);
    }

    private static async Task UntilAsync(Func<Task<bool>> condition, string what)
    {
        for (var waited = Stopwatch.StartNew(); !await condition(); await Task.Delay(20))
        {
            if (waited.Elapsed > TimeSpan.FromMinutes(2))
                throw new TimeoutException($"Waited two minutes for {what}.");
        }
    }
}
#endif
