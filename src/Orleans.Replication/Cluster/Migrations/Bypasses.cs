using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Catalog;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Runtime;

namespace Orleans.Replication.Cluster.Migrations;

/// <summary>
/// The silos whose grains get another provider than the one of a move (<see cref="ProviderProbe"/>). Each notes that in
/// the progress. While one of them is active, no pass begins: its copies would be outdated by the next write.
/// </summary>
internal static class Bypasses
{
    private const int MaxAccepted = 16;
    private const int MaxExamples = 10;

    private const string Remedy =
        "The last registration with a name wins. Remove the other one, or add the Raft provider after it.";

    /// <summary>Returns what a rehearsal lists; null if this silo's grains get the provider of the move.</summary>
    public static async Task<RowKind?> RehearseAsync(
        IServiceProvider services, MigrationMark mark, CancellationToken cancellationToken) =>
        await FindOwnAsync(services, mark, cancellationToken).ConfigureAwait(false) is { } other
            ? new(Describe(mark, other), Remedy)
            : null;

    /// <summary>
    /// Brings the note of this silo up to date. Sends no request if its grains get the Raft provider itself.
    /// </summary>
    public static async Task ReportAsync(IServiceProvider services, MigrationMark mark, CancellationToken cancellationToken)
    {
        if (!ProbeOf(services, mark).HasOther)
            return;
        var other = await FindOwnAsync(services, mark, cancellationToken).ConfigureAwait(false);
        var self = services.GetRequiredService<ILocalSiloDetails>().SiloAddress.ToParsableString();
        var active = MigrationSilos.Read(services, mark.Name).All;
        await MigrationTable.ChangeAsync(services.GetRequiredService<DataRoutes>(), mark.Name, Note, cancellationToken)
            .ConfigureAwait(false);

        void Note(StoreProgress progress)
        {
            if (progress.Bypasses.GetValueOrDefault(self) == other)
                return;
            foreach (var silo in progress.Bypasses.Keys.Except(active).Append(self).ToList())
                progress.Bypasses.Remove(silo);
            if (other is null)
                return;
            progress.Bypasses[self] = other;

            // The grains of this silo may write to the other store, so earlier comparisons no longer count.
            if (!progress.AcceptedBypasses.Contains(other))
                progress.Requested++;
        }
    }

    /// <summary>Returns the active silos with a class that no operator has accepted.</summary>
    public static List<KeyValuePair<string, string>> OpenBypasses(this StoreProgress progress, IReadOnlyList<string> silos) =>
        [.. progress.Bypasses.Where(bypass => silos.Contains(bypass.Key) && !progress.AcceptedBypasses.Contains(bypass.Value))];

    public static void AcceptBypasses(this StoreProgress progress, IReadOnlyList<string> silos)
    {
        var all = progress.OpenBypasses(silos).Select(bypass => bypass.Value)
            .Union(progress.AcceptedBypasses).Take(MaxAccepted).ToList();
        progress.AcceptedBypasses.Clear();
        progress.AcceptedBypasses.Add(all);
    }

    /// <summary>Returns what a status lists, with the silos as examples.</summary>
    public static IEnumerable<ListedRows> List(MigrationMark mark, StoreProgress progress, IReadOnlyList<string> silos) =>
        from bypass in progress.OpenBypasses(silos)
        group bypass.Key by bypass.Value into same
        select new ListedRows { Kind = Describe(mark, same.Key), Remedy = Remedy, Examples = { same.Take(MaxExamples) } };

    /// <returns>Null if no bypass waits for the operator.</returns>
    public static string? Question(MigrationMark mark, StoreProgress progress, IReadOnlyList<string> silos) =>
        List(mark, progress, silos).FirstOrDefault() is { } first
            ? $"{first.Kind}, on {string.Join(", ", first.Examples)}. {Remedy} "
                + "Keep both stores until then. If that class passes the calls of your grains on to the Raft provider: "
                + $"orleans-replication stores accept {DataNames.ForShell(mark.Name)} --at ADDRESS"
            : null;

    private static string Describe(MigrationMark mark, string other) =>
        $"Grains get another {(mark.Provider == DataNames.Reminders ? "reminder" : "storage")} provider in place of "
        + $"'{mark.Provider}': {other}";

    private static ProviderProbe ProbeOf(IServiceProvider services, MigrationMark mark) => ProviderProbe.Of(services, mark.Provider);

    private static Task<string?> FindOwnAsync(IServiceProvider services, MigrationMark mark, CancellationToken cancellationToken) =>
        ProbeOf(services, mark).FindOtherAsync(cancellationToken);
}
