using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Runtime;

namespace Orleans.Replication;

/// <summary>What a move from another store would do with the rows that are there now.</summary>
public sealed class StoreRehearsal
{
    private StoreRehearsal(string name, RowCensus census)
    {
        (Name, RowsByClass, Notes) = (name, census.Placed, census.Notes);
        Unplaced = [.. census.Listed.Select(rows => new UnplacedRows(rows))];
    }

    /// <inheritdoc cref="StoreMoveStatus.Name"/>
    public string Name { get; }

    /// <summary>The rows that grains would take, by the full name of their class. A shared row counts for each class.</summary>
    public IReadOnlyDictionary<string, long> RowsByClass { get; }

    /// <summary>The rows that cannot be copied, placed or deserialized.</summary>
    public IReadOnlyList<UnplacedRows> Unplaced { get; }

    /// <summary>
    /// What the old store does and the cluster does not, such as letting states expire. It does not stop the move.
    /// </summary>
    public IReadOnlyList<string> Notes { get; }

    /// <summary>
    /// Reads all rows of the old stores once, and checks them against the grain classes of this program. It joins no
    /// cluster and stores nothing, so the old silos may run meanwhile. An error of an old store is passed on.
    /// </summary>
    /// <param name="host">A silo that is built with the settings of its moves. Do not start it.</param>
    /// <param name="cancellationToken">Stops the reading.</param>
    /// <returns>One result for each move in.</returns>
    /// <exception cref="OrleansConfigurationException">The silo has no move in, or an invalid one.</exception>
    public static async Task<IReadOnlyList<StoreRehearsal>> RunAsync(IHost host, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(host);
        List<StoreRehearsal> all = [];
        foreach (var move in host.Services.GetServices<Migration>().OfType<IMigrationIn>())
        {
            var census = await move.RehearseAsync(cancellationToken).ConfigureAwait(false);
            if (await Bypasses.RehearseAsync(host.Services, move.Mark, cancellationToken).ConfigureAwait(false) is { } bypass)
                census.List(bypass, example: null, rows: 0);
            all.Add(new(move.Mark.Name, census));
        }

        return all.Count > 0
            ? all
            : throw new OrleansConfigurationException("The silo has no move from another store. Add its settings first.");
    }

    /// <summary>Returns a report of several lines.</summary>
    public override string ToString() => string.Join(
        $"{Environment.NewLine}  ",
        [
            Name, .. RowsByClass.Select(rows => $"{rows.Key}: {rows.Value} rows"), .. Unplaced.Select(rows => rows.ToString()),
            .. Notes,
        ]);
}
