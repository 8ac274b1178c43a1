using System.Diagnostics.CodeAnalysis;
using Orleans.Core.Internal;
using Orleans.Metadata;
using Orleans.Replication.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Data;

/// <summary>
/// A migrating grain takes its state along, and may be on no silo when that state is changed from outside. So each silo
/// remembers the recent changes. A grain carries the ids of those that it is known to have followed. If one is missing at
/// its arrival, it ends at once, and the next call reads the stored state. Thread-safe.
/// </summary>
internal sealed class MigratingCopies([SiloClock] TimeProvider time) : IConfigureGrainContextProvider, IConfigureGrainContext
{
    private const string FollowedKey = "replication.followed-changes";
    private const string StaleKey = "replication.stale";

    /// <summary>Longer than a grain is under way. By default, Orleans drops its message after 30 seconds.</summary>
    private static readonly TimeSpan MaxAge = TimeSpan.FromMinutes(2);

    private readonly Lock _lock = new();
    private readonly Queue<Change> _recent = [];

    /// <summary>Remembers a change, and marks this silo's activations of its grains as stale.</summary>
    /// <returns>Those activations.</returns>
    public List<IGrainContext> Note(string id, GrainId[] changed, Func<GrainId, IGrainContext?> find)
    {
        var change = new Change(id, time.GetTimestamp(), Array.ConvertAll(changed, grain => grain.GetUniformHashCode()));
        lock (_lock)
        {
            ForgetOld();
            _recent.Enqueue(change);
        }

        // A grain that arrives from now on sees the change. One that has arrived before is found here.
        var stale = changed.Select(find).OfType<IGrainContext>().ToList();
        foreach (var activation in stale)
            activation.GetComponent<Traveller>()?.IsStale = true;
        lock (_lock)
            change.IsMarked = true;
        return stale;
    }

    public bool TryGetConfigurator(
        GrainType grainType, GrainProperties properties, [NotNullWhen(true)] out IConfigureGrainContext? configurator)
    {
        configurator = this;
        return true;
    }

    public void Configure(IGrainContext context)
    {
        // Other kinds of contexts cannot migrate, and may have no lifecycle.
        if (context is not IGrainManagementExtension)
            return;
        var traveller = new Traveller(this, context);
        context.SetComponent(traveller);
        context.ObservableLifecycle.AddMigrationParticipant(traveller);
    }

    private string[] FindChanges(GrainId grain, bool onlyMarked)
    {
        var hash = grain.GetUniformHashCode();
        lock (_lock)
        {
            ForgetOld();
            return [.. _recent.Where(one => (one.IsMarked || !onlyMarked) && one.Grains.Contains(hash)).Select(one => one.Id)];
        }
    }

    private void ForgetOld()
    {
        while (_recent.TryPeek(out var oldest) && time.GetElapsedTime(oldest.At) > MaxAge)
            _recent.Dequeue();
    }

    /// <param name="Grains">Hashes, so that a million deleted grains take 4 MB.</param>
    private sealed record Change(string Id, long At, uint[] Grains)
    {
        public bool IsMarked { get; set; }
    }

    private sealed class Traveller(MigratingCopies copies, IGrainContext activation) : IGrainMigrationParticipant
    {
        public bool IsStale { get; set; }

        public void OnDehydrate(IDehydrationContext dehydrationContext)
        {
            var followed = copies.FindChanges(activation.GrainId, onlyMarked: true);
            if (IsStale)
                dehydrationContext.TryAddValue(StaleKey, true);
            else if (followed.Length > 0)
                dehydrationContext.TryAddValue(FollowedKey, followed);
        }

        public void OnRehydrate(IRehydrationContext rehydrationContext)
        {
            rehydrationContext.TryGetValue(FollowedKey, out string[]? followed);
            var missed = copies.FindChanges(activation.GrainId, onlyMarked: false).Except(followed ?? []);
            if (rehydrationContext.TryGetValue(StaleKey, out bool _) || missed.Any())
                activation.ObservableLifecycle.Subscribe(nameof(MigratingCopies), GrainLifecycleStage.First, EndAsync);
        }

        /// <summary>
        /// Runs after the registration in the directory, and before the grain's code. With an earlier end, the directory would
        /// still name the former silo, and waiting calls would fail after too many hops.
        /// </summary>
        private Task EndAsync(CancellationToken cancellationToken)
        {
            activation.Deactivate(Deactivations.Reason, CancellationToken.None);
            return Task.CompletedTask;
        }
    }
}
