using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Providers.Storage;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>
/// Short-lived grains use and remove each kind of data. Then only those records may remain that the sizing guide lists.
/// </summary>
internal sealed class ChurnActs(ApplicationWorld world)
{
    private static readonly string[] Types = ["briefdata", "briefrecipes", "briefstream", "briefledger", "briefnotebook"];

    private readonly Simulation _sim = world.Sim;
    private int _rounds;

    public IEnumerable<Act> All => [new("churn", CanLeaveNothing ? 4 : 0, ChurnAsync)];

    /// <summary>A migration keeps tombstones and receipts.</summary>
    private bool CanLeaveNothing => world.Settings is { Store: StorePhase.Here, StreamsIdleAfter: not null };

    public async Task ChurnAsync()
    {
        var key = $"brief-{++_rounds}-key";
        var doubts = await Task.WhenAll(Types.Select(type => LiveAsync(GrainId.Create(type, key))));
        await world.Healed;

        // A write with an unknown outcome may have taken effect after its repetition.
        foreach (var grain in doubts.OfType<GrainId>())
            await LiveAsync(grain);
        var left = await Patience.RetryAsync(_sim, async () =>
        {
            var finding = await Task.WhenAny(StoredRecord.FindAsync(world.Deployment, key));
            return !finding.IsCompletedSuccessfully ? $"{finding.Exception?.InnerException}"
                : (await finding).FindAll(record => !StaysByDesign(record)) is [_, ..] records ? string.Join(", ", records)
                : null;
        });
        if (left is not null)
            throw new FindingException(new(ApplicationRules.Leftovers, key, left));
    }

    /// <summary>Without <c>DeleteStateOnClear</c>, a cleared state keeps its etag.</summary>
    private bool StaysByDesign(StoredRecord record) =>
        !world.Settings.DeletesOnClear && record.Table == GrainStorageTable.TableName
        && record.Key.StartsWith(".Default.briefdata.", StringComparison.Ordinal)
        && record.Value.Span.SequenceEqual(GrainRecord.Tombstone.Span);

    /// <returns>The grain, if an attempt has failed.</returns>
    private async Task<GrainId?> LiveAsync(GrainId grain)
    {
        var attempts = 0;
        var problem = await Patience.RetryAsync(_sim, async () =>
        {
            attempts++;
            var living = await Task.WhenAny(world.Deployment.CallAsync(
                services => services.GetRequiredService<IGrainFactory>().GetGrain<IBrief>(grain).Live()));
            return living is { IsCompletedSuccessfully: true, Result: true }
                ? null
                : $"Not done. {living.Exception?.InnerException}";
        });
        return problem is not null ? throw new FindingException(new(ApplicationRules.Answers, $"{grain}", problem))
            : attempts > 1 ? grain : null;
    }
}
