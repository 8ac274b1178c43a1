using Microsoft.Extensions.Logging;
using Orleans.Replication.Internals;
using Orleans.Replication.Model;
using Orleans.Runtime;
using Orleans.Timers;

namespace Orleans.Replication.Data;

/// <summary>
/// Deactivates this silo's grains whose entries have changed from outside, since they hold a copy of the former value. A
/// silo gets a notice before the change, and "done" after it. If "done" never comes, it reads the records itself. So the
/// loss of the sender leaves no copy behind. Thread-safe.
/// </summary>
internal sealed partial class HeldCopies(
    LocalActivations activations, MigratingCopies migrating, StateListing listing, ITimerRegistry timers,
    ISiloStatusOracle silos, [SiloClock] TimeProvider time, ILoggerFactory loggers) : IDisposable
{
    private static readonly TimeSpan LookInterval = TimeSpan.FromSeconds(1);

    /// <summary>After this time without "done", the change has happened or never will.</summary>
    private static readonly TimeSpan MaxWatch = TimeSpan.FromMinutes(2);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Data).WithPrintableText();
    private readonly Deactivations _deactivations = new(activations, timers, time);
    private readonly Lock _lock = new();

    /// <summary>A notice stays until its activations have ended, because their last saves need it.</summary>
    private readonly Dictionary<string, Watch> _watches = [];

    /// <inheritdoc cref="Deactivations.Problem"/>
    public string? Problem => _deactivations.Problem;

    /// <summary>Starts to watch entries that are about to change.</summary>
    public void Expect(ChangeNotice notice)
    {
        var watch = new Watch(notice);
        lock (_lock)
        {
            if (!_watches.TryAdd(notice.Id, watch))
                return;
        }

        _ = WatchAsync(watch);
    }

    /// <summary>Deactivates the grains whose entries have changed. The other entries of the notice will not change.</summary>
    /// <returns>False if a grain was still busy after the <paramref name="patience"/>. It is deactivated later.</returns>
    public async Task<bool> DoneAsync(string id, GrainId[] changed, TimeSpan patience)
    {
        var running = silos.GetApproximateSiloStatuses()
            .Where(silo => silo.Value is not (SiloStatus.Joining or SiloStatus.Dead)).Select(silo => silo.Key);
        var ending = migrating.Note(id, changed, [.. running], activations.Find).ConvertAll(_deactivations.End);
        lock (_lock)
            _watches.GetValueOrDefault(id)?.Finish(changed, ending.Select(one => one.Ended));
        var begun = Task.WhenAll(ending.Select(one => one.Begun));
        await begun.WaitAsync(patience, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return begun.IsCompletedSuccessfully;
    }

    /// <summary>
    /// Decides about a write that has met a conflict. It is excused if an expiry has removed the version that it expects, and
    /// the grain saves at its deactivation. A conflict within a call is never excused, and neither is any later one.
    /// </summary>
    /// <returns>The hash of the expired record; null if the conflict stands.</returns>
    public ulong? Excuse(EntryId entry, long version)
    {
        lock (_lock)
        {
            var notices = _watches.Values
                .SelectMany(watch => watch.Find(entry), (watch, noticed) => (Watch: watch, Entry: noticed))
                .ToList();
            var expiries = notices.FindAll(one => one.Watch.Notice.Cause == ChangeCause.Expiry && one.Entry.Version == version);

            // What an operator deletes or replaces stays so.
            if (expiries.Count == 0 || notices.Exists(one => one.Watch.Notice.Cause != ChangeCause.Expiry))
                return null;
            if (activations.Find(entry.Grain) is not { } activation || activations.PhaseOf(activation) != ActivationPhase.Leaving)
                expiries.ForEach(one => one.Watch.Conflicts.Add(entry));
            return expiries.Exists(one => one.Watch.Conflicts.Contains(entry)) ? null : expiries[0].Entry.Hash;
        }
    }

    public void Dispose() => _deactivations.Dispose();

    /// <summary>Ends when the silo is disposed at the latest, and never fails.</summary>
    private async Task WatchAsync(Watch watch)
    {
        var (began, stopping) = (time.GetTimestamp(), _deactivations.Stopping);
        var seen = default(Dictionary<EntryId, long?>);
        for (var isLast = false; !isLast && !stopping.IsCancellationRequested;)
        {
            await watch.Done.WaitAsync(LookInterval, time, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            var isLate = time.GetElapsedTime(began) >= MaxWatch;
            isLast = watch.Done.IsCompleted || (await TryLookAsync(watch, seen ??= [], stopping).ConfigureAwait(false) && isLate);
        }

        Task ended;
        lock (_lock)
            ended = Task.WhenAll(watch.Endings);
        await ended.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        lock (_lock)
            _watches.Remove(watch.Notice.Id);
    }

    /// <summary>Reads the records of the active grains, and deactivates those whose record has changed.</summary>
    /// <param name="seen">The entries that have changed, with their last version. Null if they need no further look.</param>
    private async Task<bool> TryLookAsync(Watch watch, Dictionary<EntryId, long?> seen, CancellationToken stopping)
    {
        try
        {
            var held = watch.Notice.Entries
                .Where(entry => seen.GetValueOrDefault(entry.Id, 0) is not null && activations.Find(entry.Grain) is not null)
                .ToList();
            var heads = held.Count == 0 ? [] : await ReadAsync(held, stopping).ConfigureAwait(false);
            foreach (var entry in held)
            {
                var (version, exists) = heads.GetValueOrDefault(entry.Id);
                if (version == seen.GetValueOrDefault(entry.Id, entry.Version))
                    continue;

                // A change that expects a version happens once. One that expects none may still come.
                seen[entry.Id] = entry.Version is null ? version : null;
                var isStale = !exists || watch.Notice.Cause == ChangeCause.Replacement;

                // "Done" may have come during the read, and ended the stale activation. Then this is a later one.
                if (!isStale || activations.Find(entry.Grain) is not { } activation || watch.Done.IsCompleted)
                    continue;
                var ending = _deactivations.End(activation);
                lock (_lock)
                    watch.Endings.Add(ending.Ended);
            }

            return true;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            LogNotRead(error);
            return false;
        }
    }

    private async Task<Dictionary<EntryId, (long Version, bool Exists)>> ReadAsync(
        List<NoticedEntry> entries, CancellationToken stopping)
    {
        var reader = await listing.OpenAsync(stopping).ConfigureAwait(false);
        Dictionary<EntryId, (long, bool)> heads = [];
        var found = reader.FindHeadsAsync(entries.Select(one => one.Id), withValues: false, stopping);
        await foreach (var (entry, layout, _, head) in found.ConfigureAwait(false))
            heads[entry] = (head.Version, !layout.IsCleared(head.Value));
        return heads;
    }

    [LoggerMessage(Level = LogLevel.Debug, Message = "Could not check whether active grains have changed entries. Trying again.")]
    private partial void LogNotRead(Exception error);

    /// <summary>A notice, and what has become of it. Its collections are guarded by the lock of the owner.</summary>
    private sealed class Watch(ChangeNotice notice)
    {
        private readonly TaskCompletionSource _done = new(TaskCreationOptions.RunContinuationsAsynchronously);
        private GrainId[]? _changed;

        public ChangeNotice Notice => notice;

        public Task Done => _done.Task;

        public List<Task> Endings { get; } = [];

        /// <summary>The entries whose conflict a call has seen.</summary>
        public HashSet<EntryId> Conflicts { get; } = [];

        private ILookup<EntryId, NoticedEntry> ById => field ??= notice.Entries.ToLookup(entry => entry.Id);

        /// <summary>Returns nothing for an entry that is known to be unchanged.</summary>
        public IEnumerable<NoticedEntry> Find(EntryId entry) =>
            ById.Contains(entry) && _changed?.Contains(entry.Grain) != false ? ById[entry] : [];

        public void Finish(GrainId[] changed, IEnumerable<Task> endings)
        {
            _changed = changed;
            Endings.AddRange(endings);
            _done.TrySetResult();
        }
    }
}
