using System.Runtime.CompilerServices;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;

namespace Orleans.Replication.Cli;

/// <summary>Reports the keys of an index that several states have, or would have after a command of the tool.</summary>
internal static class DuplicateKeys
{
    private const int PageSize = 1000;
    private const int MaxShown = 20;

    /// <summary>A large import leaves states to be indexed in the background. The check waits while that makes progress.</summary>
    private const int MaxIdleAttempts = 30;

    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(1);

    /// <summary>Returns each state that shares its key with another one, in the order of the keys.</summary>
    /// <exception cref="AdminException">The index does not exist, or is incomplete.</exception>
    public static async IAsyncEnumerable<(string Key, string Grain)> ListAsync(
        AdminClient client, string index, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var query = new IndexQueryRequest { Index = index, Limit = PageSize };
        FoundGrain? last = null;
        var isLastListed = false;
        do
        {
            var page = (await client.AskAsync(new AdminRequest { Rules = new() { Query = query } }, cancellationToken)
                .ConfigureAwait(false)).Rules;
            foreach (var hit in page.Hits)
            {
                var isShared = hit.Key == last?.Key;
                if (isShared && !isLastListed)
                    yield return Show(last!);
                if (isShared)
                    yield return Show(hit);
                last = hit;
                isLastListed = isShared;
            }

            query.Continuation = page.Continuation;
        }
        while (query.Continuation.Length > 0);
    }

    /// <summary>Lists the first of the duplicates that a command would create, and refuses the command if there are any.</summary>
    /// <exception cref="AdminException">There are duplicates.</exception>
    public static void Refuse(IEnumerable<PlannedDuplicate> duplicates, Action<string> note)
    {
        var count = 0L;
        foreach (var (index, key, grains) in duplicates)
        {
            if (++count > MaxShown)
                continue;
            foreach (var grain in grains.Take(MaxShown))
                note($"  {index}  {key}  {grain}");
        }

        if (count == 0)
            return;
        throw new AdminException(
            ExitCodes.NotDone,
            $"Keys of a unique index that several states would have: {count:N0}. "
            + (count > MaxShown ? $"The list shows {MaxShown} of them. " : "")
            + "Nothing was written. Change one of the states first, or add --allow-duplicates and correct them afterwards.");
    }

    /// <summary>
    /// The last step of a command that has written states: checks each unique index, and reports to the operator. A grain may
    /// have taken a key since the check of <see cref="PlannedKeys"/>.
    /// </summary>
    /// <returns>False if an index has duplicates, or could not be checked.</returns>
    public static async Task<bool> CheckAsync(AdminClient client, Action<string> note, CancellationToken cancellationToken)
    {
        var isClean = true;
        try
        {
            foreach (var index in (await ListIndexesAsync(client, cancellationToken).ConfigureAwait(false)).Where(one => one.IsUnique))
                isClean &= await CheckAsync(client, index, note, cancellationToken).ConfigureAwait(false);
            return isClean;
        }
        catch (AdminException error)
        {
            // That sentence is only about the request of the check.
            var reason = error.Message.Replace(" Nothing was written.", "", StringComparison.Ordinal);
            note($"The states are written, but the unique indexes could not be checked. {reason} "
                + "Check each of them later with: orleans-replication indexes duplicates INDEX");
            return false;
        }
    }

    /// <summary>For a command that only checks: lists the duplicates from before, because they decide its later exit code too.</summary>
    public static async Task NoteExistingAsync(AdminClient client, Action<string> note, CancellationToken cancellationToken)
    {
        var indexes = await ListIndexesAsync(client, cancellationToken).ConfigureAwait(false);
        foreach (var index in indexes.Where(one => one is { IsUnique: true, Phase: "ready" }))
        {
            var found = await ListAsync(client, index.Name, cancellationToken).Take(MaxShown).ToListAsync(cancellationToken)
                .ConfigureAwait(false);
            if (found.Count == 0)
                continue;
            note($"Several stored states have the same key of the unique index '{index.Name}' already. Unless the input corrects "
                + "them, the import writes its states, and then exits with 1.");
            found.ForEach(one => note($"  {one.Key}  {one.Grain}"));
        }
    }

    private static async Task<bool> CheckAsync(
        AdminClient client, IndexStatus index, Action<string> note, CancellationToken cancellationToken)
    {
        await WaitAsync(client, index, cancellationToken).ConfigureAwait(false);
        var found = await ListAsync(client, index.Name, cancellationToken).Take(MaxShown).ToListAsync(cancellationToken)
            .ConfigureAwait(false);
        if (found.Count == 0)
            return true;
        note($"The states are written, but several have the same key of the unique index '{index.Name}'. Correct them, "
            + $"and check with: orleans-replication indexes duplicates {index.Name}");
        found.ForEach(one => note($"  {one.Key}  {one.Grain}"));
        return false;
    }

    private static (string Key, string Grain) Show(FoundGrain hit) => (hit.Key, ListedText.Of(GrainKeys.Of(hit.Grain)!.Value));

    private static async Task<IReadOnlyList<IndexStatus>> ListIndexesAsync(AdminClient client, CancellationToken cancellationToken) =>
        (await client.AskAsync(new AdminRequest { Rules = new() }, cancellationToken).ConfigureAwait(false)).Rules.Indexes;

    private static async Task WaitAsync(AdminClient client, IndexStatus? index, CancellationToken cancellationToken)
    {
        for (var idle = 0; index is { Phase: not "ready" } && idle < MaxIdleAttempts;)
        {
            await Task.Delay(Pause, cancellationToken).ConfigureAwait(false);
            var before = index;
            index = (await ListIndexesAsync(client, cancellationToken).ConfigureAwait(false)).FirstOrDefault(one => one.Name == before.Name);
            idle = before.Equals(index) ? idle + 1 : 0;
        }
    }
}
