using System.Runtime.CompilerServices;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;

namespace Orleans.Replication.Cli;

/// <summary>Finds the keys of an index that several states have. No unique index refuses the writes of the tool.</summary>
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

    /// <summary>The last step of a command that has written states: checks each unique index, and reports to the operator.</summary>
    /// <returns>False if an index has duplicates, or could not be checked.</returns>
    public static async Task<bool> CheckAsync(AdminClient client, Action<string> note, CancellationToken cancellationToken)
    {
        var isClean = true;
        foreach (var index in (await ListIndexesAsync(client, cancellationToken).ConfigureAwait(false)).Where(one => one.IsUnique))
        {
            var command = $"orleans-replication indexes duplicates {index.Name}";
            try
            {
                await WaitAsync(client, index, cancellationToken).ConfigureAwait(false);
                var found = await ListAsync(client, index.Name, cancellationToken).Take(MaxShown).ToListAsync(cancellationToken)
                    .ConfigureAwait(false);
                if (found.Count == 0)
                    continue;
                note($"The states are written, but several have the same key of the unique index '{index.Name}'. Correct them, "
                    + $"and check with: {command}");
                found.ForEach(one => note($"  {one.Key}  {one.Grain}"));
            }
            catch (AdminException error)
            {
                note($"The states are written, but the unique index '{index.Name}' could not be checked. {error.Message} "
                    + $"Check it later with: {command}");
            }

            isClean = false;
        }

        return isClean;
    }

    private static (string Key, string Grain) Show(FoundGrain hit) => (hit.Key, ListedText.Of(GrainKeys.Of(hit.Grain)!.Value));

    private static async Task<IReadOnlyList<IndexStatus>> ListIndexesAsync(AdminClient client, CancellationToken cancellationToken)
    {
        try
        {
            return (await client.AskAsync(new AdminRequest { Rules = new() }, cancellationToken).ConfigureAwait(false)).Rules.Indexes;
        }
        catch (AdminException)
        {
            // A silo of an earlier release does not know the request. The writes are done, so the command has not failed.
            return [];
        }
    }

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
