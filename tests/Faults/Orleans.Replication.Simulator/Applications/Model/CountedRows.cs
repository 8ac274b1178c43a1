using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Compares the counts of an index with the models of its grains.</summary>
internal static class CountedRows
{
    /// <summary>Counts the index of some rows once, if they have one.</summary>
    /// <param name="rows">All grains of one kind.</param>
    public static Task CheckAsync(Deployment deployment, IReadOnlyList<Row> rows) => rows[0].Kind.Type == "batched"
        ? CheckAsync(deployment, rows, Declarations.BatchedIndexOf(deployment.Settings))
        : CheckAsync(deployment, rows, Declarations.IndexOf(rows[0].Kind, deployment.Settings));

    private static async Task CheckAsync<TState>(Deployment deployment, IReadOnlyList<Row> rows, StateIndex<TState, int>? index)
    {
        var sim = deployment.Sim;
        if (index is null || !sim.Chance(0.4))
            return;
        var first = sim.Dice.Next(1, 4);
        var last = sim.Pick(first + 3, Declarations.MaxIndexed);
        var range = ItemRange.From(first).Through(last);
        var byKey = sim.Chance(0.5);
        var reads = rows.Select(row => row.BeginRead()).ToList();
        var counting = await Task.WhenAny(deployment.CallAsync(services => CountAsync(services.GetRequiredService<IStateIndexes>())));
        sim.Count(counting.IsCompletedSuccessfully ? "answered counts" : "refused counts");
        var contents = reads.Select(end => end()).OfType<Content>().ToList();
        if (!counting.IsCompletedSuccessfully || contents.Count < rows.Count)
            return;
        foreach (var (from, through, count) in await counting)
        {
            var least = contents.Sum(content => content.Required.Count(number => number >= from && number <= through));
            var most = contents.Sum(content => content.Possible.Count(number => number >= from && number <= through));
            if (count < least || count > most)
                rows[0].Report(rows[0].Found(Visitors.Answers, $"The keys {from} to {through} count {count}, not {least} to {most}."));
        }

        async Task<List<(int From, int Through, long Count)>> CountAsync(IStateIndexes indexes)
        {
            if (!byKey)
                return [(first, last, await indexes.CountAsync(index, range))];
            var counts = await indexes.CountByKeyAsync(index, range);
            return [.. Enumerable.Range(first, last - first + 1).Select(key => (key, key, counts.GetValueOrDefault(key)))];
        }
    }
}
