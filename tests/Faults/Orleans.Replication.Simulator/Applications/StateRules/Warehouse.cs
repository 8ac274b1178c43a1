using Orleans.Replication.Providers.StateRules.Feeds;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Follows the feeds of the application through all acts and faults, and compares its copies after each act.</summary>
internal sealed class Warehouse(ApplicationWorld world)
{
    /// <summary>A reader that sleeps through an act can miss a deletion of this feed, and must then start over.</summary>
    private static readonly StateFeed<Visit> Visits =
        new("visits", VisitorGrain.Type, VisitorGrain.Replicated) { KeepDeletions = Seconds(20) };

    private static readonly StateFeed<Visit> Seen = new("seen", VisitorGrain.Type, VisitorGrain.Stored);
    private static readonly StateFeed<Numbers> Stored = new("stored", "stored", "stored");
    private static readonly StateFeed<Numbers> Replicated = new("replicated", "replicated", "numbers");
    private static readonly StateFeed<BatchedNumbers> Batched = new("batched", "batched", "numbers");

    private readonly Simulation _sim = world.Sim;

    private readonly FeedCopy[] _copies =
    [
        new FeedCopy<Visit>(Visits), new FeedCopy<Visit>(Seen), new FeedCopy<Numbers>(Stored), new FeedCopy<Numbers>(Replicated),
        new FeedCopy<BatchedNumbers>(Batched),
    ];

    private Task _following = Task.CompletedTask;
    private bool _isPaused;

    private IEnumerable<FeedCopy> Copies => _copies.Where(copy => FeedsOf(world.Settings).Contains(copy.Feed));

    public static StateFeed[] FeedsOf(Settings settings) =>
        settings is not { HasFeeds: true, Expiry: not null } ? []
        : settings.StoresInRaft ? [Visits, Replicated, Batched, Seen, Stored]
        : [Visits, Replicated, Batched];

    /// <summary>Lets some of the readers follow their feeds. The others sleep until <see cref="CheckAsync"/>.</summary>
    public void Start()
    {
        _isPaused = false;
        _following = Task.WhenAll(Copies.Where(_ => _sim.Chance(0.7)).ToList().Select(FollowAsync));
    }

    /// <param name="isAwake">True if each grain was called, and so has taken its row of a former store.</param>
    public async Task CheckAsync(bool isAwake = false)
    {
        _isPaused = true;
        await _following;
        await Task.WhenAll(Copies.Where(copy => isAwake || HasAllStates(copy)).Select(CheckAsync));
    }

    /// <summary>A row of a former store can wait for a dormant grain, and the feed with it.</summary>
    private bool HasAllStates(FeedCopy copy) =>
        (copy.Feed != Seen && copy.Feed != Stored) || world.Settings is { OldStore.IsUnused: true, NextStore.IsUnused: true };

    private async Task CheckAsync(FeedCopy copy)
    {
        string? difference = null;
        var error = await Patience.RetryAsync(_sim, async () =>
        {
            var comparing = await Task.WhenAny(copy.CompareAsync(world.Deployment.Silos[0]));
            difference = comparing.IsCompletedSuccessfully ? await comparing : null;
            return comparing.Exception?.InnerException;
        });
        if (error is not null)
            world.Findings.Report(new(ApplicationRules.Answers, $"feed '{copy.Feed.Name}'", $"{error}"));
        if (difference is not null)
            world.Findings.Report(new(FeedCopy.Equal, $"feed '{copy.Feed.Name}'", difference));
        _sim.Count("compared feeds");
    }

    private async Task FollowAsync(FeedCopy copy)
    {
        while (!_isPaused)
        {
            var reading = await Task.WhenAny(copy.ReadAsync(_sim.Pick(world.Deployment.Nodes)));
            _sim.Count(!reading.IsCompletedSuccessfully ? "failed pages" : (await reading).StartsOver ? "pages that start over" : "pages");
            await _sim.Delay(Seconds(_sim.Between(0.05, 3)));
        }
    }
}
