using System.Collections.Immutable;
using Orleans.Replication.Recipes;

namespace Behaviours.Areas;

/// <summary>The ready-made grains.</summary>
public static class ReadyMadeGrains
{
    private static readonly TimeSpan Long = TimeSpan.FromHours(1), Short = TimeSpan.FromMilliseconds(200);

    [Behaviour]
    public static async Task Lock(Facts facts, Cluster cluster)
    {
        var (here, there) = (cluster.Grain<ILockGrain>(facts.Name), cluster.Grain<ILockGrain>(facts.Name, silo: 1));
        var first = (await here.TryAcquire("ann", Long))!;
        facts.Note("a second owner", await there.TryAcquire("bob", Long));
        facts.Note("the owner gets its token again", (await there.TryAcquire("ann", Long))?.Token == first.Token);
        facts.Note("a renewal", (await there.Renew("ann", first.Token, Long))?.Owner);
        facts.Note("a release with a wrong token", await here.Release("ann", first.Token + 1));
        facts.Note("two releases",
            (await here.Release("ann", first.Token), await here.Release("ann", first.Token), await here.Get()));
        facts.Note("a renewal after the release", await there.Renew("ann", first.Token, Long));
        var second = (await there.TryAcquire("bob", Short))!;
        var third = await here.Acquire("cy", Long, patience: TimeSpan.FromMinutes(2));
        facts.Note("after a lease has expired", third?.Owner);
        facts.Note("tokens rise", first.Token < second.Token && second.Token < third?.Token);
        await facts.Try("a lease of zero", () => here.TryAcquire("dan", TimeSpan.Zero).AsTask());
    }

    [Behaviour]
    public static async Task Semaphore(Facts facts, Cluster cluster)
    {
        var semaphore = cluster.Grain<ISemaphoreGrain>(facts.Name);
        await semaphore.SetPermits(2);
        var (ann, bob) = ((await semaphore.TryAcquire("ann", Long))!, (await semaphore.TryAcquire("bob", Long))!);
        facts.Note("a third owner", await semaphore.TryAcquire("cy", Long));
        facts.Note("releases", (await semaphore.Release("ann", ann.Token), await semaphore.Release("bob", bob.Token)));
        facts.Note("without holders", await semaphore.Get());
        facts.Note("tokens rise", (await semaphore.TryAcquire("cy", Long))?.Token > bob.Token);
    }

    [Behaviour]
    public static async Task Election(Facts facts, Cluster cluster)
    {
        var election = cluster.Grain<IElectionGrain>(facts.Name);
        var first = await election.Campaign("ann", Long);
        facts.Note("two candidates", (first.Leader, (await election.Campaign("bob", Long)).Leader));
        facts.Note("renewals", (await election.Renew("ann", first.Term, Long), await election.Renew("bob", first.Term, Long)));
        facts.Note("a resignation", (await election.Resign("ann", first.Term), (await election.Get()).Leader));
        facts.Note("the term without a leader, compared with the last one", (await election.Get()).Term.CompareTo(first.Term));
        facts.Note("terms rise", (await election.Campaign("bob", Long)).Term > first.Term);
        facts.Note("an observer", (await election.Observe().FirstAsync()).Leader);
    }

    [Behaviour]
    public static async Task Values(Facts facts, Cluster cluster)
    {
        var counter = cluster.Grain<ICounterGrain>(facts.Name);
        facts.Note("a counter", (await counter.Add(), await counter.Add(-5), await counter.Reset(), await counter.Get()));

        var register = cluster.Grain<IRegisterGrain<string>>(facts.Name);
        var version = await register.Set("a");
        var (won, lost) = (await register.CompareAndSet(version, "b"), await register.CompareAndSet(version, "c"));
        facts.Note("a register", (won.Written, lost.Written, lost.Current.Value));

        var fenced = cluster.Grain<IFencedRegisterGrain<string>>(facts.Name);
        facts.Note("a fenced register", (await fenced.Write(5, "a"), await fenced.Fence(7), await fenced.Write(6, "b")));

        var map = cluster.Grain<IMapGrain<int>>(facts.Name);
        facts.Note("a map", (await map.Set("a", 1), await map.Set("a", 2), await map.TryAdd("a", 3), await map.GetAll()));
        facts.Note("an emptied map", (await map.Remove("a"), await map.Get("a"), await map.GetAll()));

        var configuration = cluster.Grain<IConfigurationGrain>(facts.Name);
        var settings = await configuration.Set("colour", "red");
        var removal = ImmutableSortedDictionary<string, string?>.Empty.Add("colour", null);
        var stale = await configuration.Change(removal, settings.Version + 1);
        var current = await configuration.Change(removal, settings.Version);
        facts.Note("a configuration", (stale.Changed, stale.Now.Values, current.Changed, current.Now.Values));
    }

    [Behaviour]
    public static async Task Scheduler(Facts facts, Cluster cluster)
    {
        var scheduler = cluster.Grain<ISchedulerGrain>(facts.Name);
        await scheduler.Schedule("later", "", DateTimeOffset.UtcNow.AddDays(1));
        facts.Note("one id twice",
            (await scheduler.Schedule("job", "a", maxAttempts: 2), await scheduler.Schedule("job", "b")));
        var first = (await scheduler.Claim("ann", Long))!;
        facts.Note("two claims", (first.Id, first.Payload, first.Attempt, await scheduler.Claim("bob", Long)));
        await scheduler.Fail("job", first.Token, "broken", retryAfter: TimeSpan.Zero);
        var second = (await scheduler.Claim("bob", Long))!;
        facts.Note("completions",
            (await scheduler.Complete("job", first.Token, "old"), await scheduler.Complete("job", second.Token, "new")));
        var item = (await scheduler.Get("job"))!;
        facts.Note("the item", (item.Status, item.Attempts, item.Outcome));
        facts.Note("a removal", (await scheduler.Remove("job"), await scheduler.Get("job")));
    }
}
