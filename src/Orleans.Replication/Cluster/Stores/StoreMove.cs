using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;

namespace Orleans.Replication.Cluster.Stores;

/// <summary>
/// A move of one provider's data from or to another store, on a silo that has its setting. <see cref="MoveRunner"/> runs its
/// passes on one silo. That only saves work: two passes at once, or a pass that was paused for long, must do no harm.
/// </summary>
internal abstract class StoreMove(IServiceProvider services, MoveMark mark, StoreMoveOptions options)
{
    private const int MaxAttempts = 20;

    /// <summary>How long a call waits for the manifests of silos that have just started, and for old silos that are stopping.</summary>
    private static readonly TimeSpan SiloWait = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(100);

    private readonly Lock _lock = new();
    private Task _beginning = Task.CompletedTask;
    private volatile bool _isChecked;

    public MoveMark Mark => mark;

    public StoreMoveOptions Options => options;

    public DataRoutes Routes { get; } = services.GetRequiredService<DataRoutes>();

    public TimeProvider Time { get; } = services.GetRequiredService<TimeProvider>();

    public MoveSilos Silos => MoveSilos.Read(services, mark.Name);

    /// <summary>Why the last attempt of this silo to begin has failed; null if none has.</summary>
    public string? Refusal { get; private set; }

    /// <summary>Why no pass may run now; null if one may.</summary>
    public virtual string? Obstacle => null;

    /// <summary>The old store in the setting of this silo (<see cref="MoveMark.StoreOf"/>); empty for a move out.</summary>
    public virtual string Store => "";

    /// <summary>True if the cluster has all rows of this silo's old store. Until then, this silo reads through.</summary>
    public bool IsCopied => mark.HasCopied(Store);

    /// <summary>True if the move has begun with another store, or with this one at another address.</summary>
    public bool HasOtherStore => mark.Exists && mark.Store != Store;

    protected IServiceProvider Services => services;

    protected virtual string? KeyFormat => null;

    /// <summary>Adds the move to the catalog, unless it is there. Callers at the same time share one attempt.</summary>
    /// <exception cref="ReplicationException">The move cannot begin.</exception>
    public Task BeginAsync(CancellationToken cancellationToken)
    {
        if (mark.Exists && (_isChecked || !HasOtherStore))
            return Task.CompletedTask;
        lock (_lock)
        {
            if (_beginning.IsCompleted)
                _beginning = Task.Run(AddMarkAsync, CancellationToken.None);
            return _beginning.WaitAsync(cancellationToken);
        }
    }

    /// <summary>
    /// Begins the move again if this silo has another store. Only the runner does that, so silos with different settings do not
    /// undo each other's work. For the same store at a new address, it costs two passes.
    /// </summary>
    /// <exception cref="ReplicationException">The move cannot begin again.</exception>
    public async Task ReopenAsync(CancellationToken cancellationToken)
    {
        if (!HasOtherStore)
            return;

        // The store may be the target, whose changes must not come back.
        if (mark.IsCopied && MoveMark.Out(Routes, DataNames.Split(mark.Name).Name) is { Exists: true, Name: var other })
            throw new ReplicationConfigurationException(Refusal = $"'{mark.Name}' cannot begin with another store while '{other}' exists.");
        await ResetAsync().ConfigureAwait(false);
        await mark.ReopenAsync(Store, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Copies or compares all rows.</summary>
    public abstract Task RunAsync(MovePass pass, CancellationToken cancellationToken);

    /// <summary>Throws if the other store does not fit. Runs before the move begins with it.</summary>
    protected virtual Task CheckStoreAsync() => Task.CompletedTask;

    /// <summary>Repeats an idempotent step during an election. Otherwise each one would restart a comparison of hours.</summary>
    protected async Task RepeatAsync(Func<Task> step, CancellationToken cancellationToken)
    {
        for (var attempt = 1; ; attempt++)
        {
            try
            {
                await step().ConfigureAwait(false);
                return;
            }
            catch (ReplicationException error) when (
                attempt < MaxAttempts && error is ReplicationUnavailableException or ReplicationOutcomeUnknownException)
            {
                await Task.Delay(RetryDelay * attempt, Time, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    private async Task AddMarkAsync()
    {
        try
        {
            await mark.AddAsync(KeyFormat, Store, PrepareAsync, CancellationToken.None).ConfigureAwait(false);
            if (HasOtherStore && !_isChecked)
                await CheckAsync().ConfigureAwait(false);
            Refusal = null;
        }
        catch (Exception error)
        {
            Refusal = MovePass.Printable(error.Message);
            throw;
        }
    }

    private async Task PrepareAsync()
    {
        await CheckAsync().ConfigureAwait(false);

        // An operator may have given up an earlier move with this name.
        await ResetAsync().ConfigureAwait(false);
    }

    private async Task CheckAsync()
    {
        // Nothing may be read from the old store while an old silo can still change it.
        for (var began = Time.GetTimestamp(); mark.IsMoveIn && options.WaitForAllSilos && Silos.Obstacle is { } obstacle;)
        {
            if (Time.GetElapsedTime(began) >= SiloWait)
                throw new ReplicationUnavailableException($"'{mark.Name}' has not begun. {obstacle}");
            await Task.Delay(RetryDelay, Time).ConfigureAwait(false);
        }

        await CheckStoreAsync().ConfigureAwait(false);
        _isChecked = true;
    }

    private async Task ResetAsync()
    {
        await StoreMoveTable.ChangeAsync(
            Routes,
            mark.Name,
            progress => (progress.Passes, progress.Cursor, progress.RowsSoFar, progress.IsEqual, progress.WasEqual) = (0, "", 0, false, false),
            CancellationToken.None).ConfigureAwait(false);
    }
}

/// <summary>A move to another store. Each write also goes to that store, so all stays equal after a pass has found it equal.</summary>
/// <param name="provider">The provider's name in the catalog.</param>
/// <typeparam name="TKey">Names a state or a reminder.</typeparam>
internal abstract class StoreMoveOut<TKey>(IServiceProvider services, string provider, StoreMoveOptions options)
    : StoreMove(services, MoveMark.Out(services.GetRequiredService<DataRoutes>(), provider), options)
    where TKey : notnull
{
    /// <summary>How often a copy is repeated because the row has changed meanwhile.</summary>
    protected const int MaxCopies = 50;

    private const int MaxParallel = 16;
    private const int MaxSuspects = 1000;

    /// <summary>A difference is real if it lasts this long. Before that, a write may be on its way to the target.</summary>
    private static readonly TimeSpan WriteTime = TimeSpan.FromSeconds(1);

    /// <remarks>If the target is also the old store, a pass before the end of the move in would remove what is not copied yet.</remarks>
    public override string? Obstacle => !MoveIn.IsCopied && (MoveIn.Exists || MoveSilos.Read(Services, MoveIn.Name).Runner is not null)
        ? $"It begins when '{MoveIn.Name}' is complete."
        : Options.WaitForAllSilos ? Silos.Obstacle : null;

    protected MoveMark MoveIn => field ??= MoveMark.In(Routes, provider);

    /// <summary>Makes the target follow a write. Until all was equal once, a failure only delays the move.</summary>
    /// <exception cref="ReplicationOutcomeUnknownException">The application may switch to the target, which lacks the write.</exception>
    protected async Task FollowAsync(Func<Task> copy, CancellationToken cancellationToken)
    {
        try
        {
            await copy().ConfigureAwait(false);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            if (!await TryReportMissAsync(cancellationToken).ConfigureAwait(false))
                throw new ReplicationOutcomeUnknownException(
                    $"The write is stored here, but not by the target of '{Mark.Name}': {error.Message}", error);
        }
    }

    /// <summary>Compares a row.</summary>
    /// <returns>Null if it is equal. Otherwise its version in this cluster, as any text.</returns>
    protected abstract Task<string?> CompareAsync(TKey key, CancellationToken cancellationToken);

    /// <summary>Makes the row of the target equal, also if it is written meanwhile.</summary>
    protected abstract Task CopyAsync(TKey key, CancellationToken cancellationToken);

    /// <summary>Copies rows in the first pass. In a later one, adds those that differ to <paramref name="suspects"/>.</summary>
    protected async Task VisitAsync(
        IEnumerable<TKey> keys, List<(TKey Key, string Version)> suspects, MovePass pass, CancellationToken cancellationToken)
    {
        await ForEachAsync(keys, key => key, VisitOneAsync, pass, cancellationToken).ConfigureAwait(false);
        if (suspects.Count >= MaxSuspects)
            await DecideAsync(suspects, pass, cancellationToken).ConfigureAwait(false);

        async Task VisitOneAsync(TKey key)
        {
            if (pass.IsFirst)
            {
                await CopyAsync(key, cancellationToken).ConfigureAwait(false);
            }
            else if (await CompareAsync(key, cancellationToken).ConfigureAwait(false) is { } version)
            {
                lock (suspects)
                    suspects.Add((key, version));
            }
        }
    }

    /// <summary>Repairs or reports the rows that still differ, and empties the list.</summary>
    protected async Task DecideAsync(List<(TKey Key, string Version)> suspects, MovePass pass, CancellationToken cancellationToken)
    {
        if (suspects.Count == 0)
            return;
        await Task.Delay(WriteTime, Time, cancellationToken).ConfigureAwait(false);
        await pass.Checkpoint(pass, cancellationToken).ConfigureAwait(false);
        await ForEachAsync(suspects, suspect => suspect.Key, DecideOneAsync, pass, cancellationToken).ConfigureAwait(false);
        suspects.Clear();

        async Task DecideOneAsync((TKey Key, string Version) suspect)
        {
            // With another version, a write has followed, and that write copies the row.
            if (await CompareAsync(suspect.Key, cancellationToken).ConfigureAwait(false) != suspect.Version)
                return;

            // The application may have switched to the target. Then the target has the newer data.
            if (pass is { WasEqual: true, Accepts: false })
            {
                pass.AddConflict(suspect.Key.ToString()!, "differs in the target, although all was equal before");
                return;
            }

            await CopyAsync(suspect.Key, cancellationToken).ConfigureAwait(false);
            if (await CompareAsync(suspect.Key, cancellationToken).ConfigureAwait(false) == suspect.Version)
                pass.AddProblem(suspect.Key.ToString()!, "The target returns another value than it was given.");
            else
                pass.AddChanged(() => suspect.Key.ToString()!);
        }
    }

    /// <summary>A row that fails is a problem. If many fail in a row, a store is down, and the pass ends.</summary>
    private static Task ForEachAsync<T>(
        IEnumerable<T> items, Func<T, TKey> keyOf, Func<T, Task> use, MovePass pass, CancellationToken cancellationToken)
    {
        var failures = 0;
        var parallel = new ParallelOptions { MaxDegreeOfParallelism = MaxParallel, CancellationToken = cancellationToken };
        return Parallel.ForEachAsync(items, parallel, async (item, _) =>
        {
            try
            {
                await use(item).ConfigureAwait(false);
                Volatile.Write(ref failures, 0);
            }
            catch (Exception error) when (!cancellationToken.IsCancellationRequested)
            {
                if (error is not (UnreadableRecordException or NotSupportedException) && Interlocked.Increment(ref failures) > 4 * MaxParallel)
                    throw;
                pass.AddProblem(keyOf(item).ToString()!, error.Message);
            }
        });
    }

    /// <returns>True if no report of "all is equal" has been given, or can be given, without this write.</returns>
    private async Task<bool> TryReportMissAsync(CancellationToken cancellationToken)
    {
        try
        {
            var progress = await StoreMoveTable
                .ChangeAsync(Routes, Mark.Name, progress => (progress.Missed, progress.IsEqual) = (true, false), cancellationToken)
                .ConfigureAwait(false);
            return !progress.WasEqual;
        }
        catch (ReplicationException)
        {
            return false;
        }
    }
}
