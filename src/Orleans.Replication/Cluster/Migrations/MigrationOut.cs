using System.Collections.Concurrent;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Groups;

namespace Orleans.Replication.Cluster.Migrations;

/// <summary>The target has a row, but the application would read another value from it. The message never has a value.</summary>
internal sealed class MisreadException(string message) : NotSupportedException(message);

/// <summary>A move to another store. Each write also goes to that store, so all stays equal after a pass has found it equal.</summary>
/// <param name="provider">The provider's name in the catalog.</param>
/// <typeparam name="TKey">Names a state or a reminder.</typeparam>
internal abstract class MigrationOut<TKey>(IServiceProvider services, string provider, StoreMoveOptions options)
    : Migration(services, MigrationMark.Out(services.GetRequiredService<DataRoutes>(), provider), options)
    where TKey : notnull
{
    /// <summary>How often a copy is repeated because the row has changed meanwhile.</summary>
    protected const int MaxCopies = 50;

    private const int MaxParallel = 16;
    private const int MaxSuspects = 1000;
    private const int MaxRemembered = 100_000;

    /// <summary>A difference is real if it lasts this long. Before that, a write may be on its way to the target.</summary>
    private static readonly TimeSpan WriteTime = TimeSpan.FromSeconds(1);

    /// <summary>The version of some rows that comparisons have copied since the last one without a difference.</summary>
    private readonly ConcurrentDictionary<TKey, string> _repaired = [];

    /// <remarks>If the target is also the old store, a pass before the end of the move in would remove what is not copied yet.</remarks>
    public override string? Obstacle => !MoveIn.IsCopied && (MoveIn.Exists || MigrationSilos.Read(Services, MoveIn.Name).Runner is not null)
        ? $"It begins when '{MoveIn.Name}' is complete."
        : Options.WaitForAllSilos ? Silos.Obstacle : null;

    protected MigrationMark MoveIn => field ??= MigrationMark.In(Routes, provider);

    /// <summary>Makes the target follow a write. Until all was equal once, a failure only delays the move.</summary>
    /// <remarks>A write that the target would misread succeeds, because both stores have it. But the move is no longer complete.</remarks>
    /// <exception cref="ReplicationOutcomeUnknownException">The application may switch to the target, which lacks the write.</exception>
    protected async Task FollowAsync(Func<Task> copy, CancellationToken cancellationToken)
    {
        try
        {
            await copy().ConfigureAwait(false);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            if (!await TryReportMissAsync(isStored: error is MisreadException, cancellationToken).ConfigureAwait(false))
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
        IEnumerable<TKey> keys, List<(TKey Key, string Version)> suspects, MigrationPass pass, CancellationToken cancellationToken)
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

    /// <summary>Ends a pass.</summary>
    protected async Task FinishAsync(List<(TKey Key, string Version)> suspects, MigrationPass pass, CancellationToken cancellationToken)
    {
        await DecideAsync(suspects, pass, cancellationToken).ConfigureAwait(false);
        if (pass.IsClean)
            _repaired.Clear();
    }

    /// <summary>Repairs or reports the rows that still differ, and empties the list.</summary>
    private async Task DecideAsync(List<(TKey Key, string Version)> suspects, MigrationPass pass, CancellationToken cancellationToken)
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

            if (!pass.Accepts && _repaired.GetValueOrDefault(suspect.Key) == suspect.Version)
            {
                pass.AddProblem(suspect.Key.ToString()!, "Its copy does not last. The target has one row for it and another entry, lets rows "
                    + "expire, or has another writer. Change that, or use another target. Then 'stores accept' copies it again.");
                return;
            }

            // The application may have switched to the target. Then the target has the newer data.
            if (pass is { WasEqual: true, Accepts: false })
            {
                pass.AddConflict(suspect.Key.ToString()!, "differs in the target, although all was equal before");
                return;
            }

            await CopyAsync(suspect.Key, cancellationToken).ConfigureAwait(false);
            if (await CompareAsync(suspect.Key, cancellationToken).ConfigureAwait(false) == suspect.Version)
            {
                pass.AddProblem(suspect.Key.ToString()!, "The target returns another value than it was given. Give it the serializer of this "
                    + "provider. If it has that, let the grain write the entry again, or remove it with 'state delete'.");
                return;
            }

            pass.AddChanged(() => suspect.Key.ToString()!);
            if (_repaired.Count < MaxRemembered || _repaired.ContainsKey(suspect.Key))
                _repaired[suspect.Key] = suspect.Version;
        }
    }

    /// <summary>A row that fails is a problem. If many fail in a row, a store is down, and the pass ends.</summary>
    private static Task ForEachAsync<T>(
        IEnumerable<T> items, Func<T, TKey> keyOf, Func<T, Task> use, MigrationPass pass, CancellationToken cancellationToken)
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

    /// <param name="isStored">True if the target has the write. An earlier report of "all is equal" then only has to end.</param>
    /// <returns>True if no report of "all is equal" has been given, or can be given, without this write.</returns>
    protected async Task<bool> TryReportMissAsync(bool isStored, CancellationToken cancellationToken)
    {
        try
        {
            var progress = await MigrationTable
                .ChangeAsync(Routes, Mark.Name, progress => (progress.Missed, progress.IsEqual) = (true, false), cancellationToken)
                .ConfigureAwait(false);
            return isStored || !progress.WasEqual;
        }
        catch (ReplicationException)
        {
            return false;
        }
    }
}
