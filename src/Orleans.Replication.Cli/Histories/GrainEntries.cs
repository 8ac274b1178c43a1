using System.Runtime.CompilerServices;
using System.Text.Json.Nodes;
using Google.Protobuf;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Runtime;

namespace Orleans.Replication.Cli;

/// <summary>An entry at one point.</summary>
/// <param name="Head">Its head, with the value.</param>
/// <param name="Digest">The hash of its content.</param>
internal sealed record SeenEntry(EntryRecord Head, ByteString Digest)
{
    /// <summary>True for a collection or a journal. The parts of a transactional state are its few values.</summary>
    public bool IsCollection => Head.Layout is { HasParts: true, Kind: not DataNames.Transactions };

    /// <summary>The value for people. Null for a collection, and until <see cref="GrainHistory"/> has decoded it.</summary>
    public JsonNode? Value { get; set; }
}

/// <summary>Reads the entries of one grain at a point. The cost does not grow with the size of a collection.</summary>
/// <param name="filter">Has only a provider and a name.</param>
internal sealed class GrainEntries(EntryReader reader, GrainId grain, StateFilter filter)
{
    /// <summary>A larger collection is not read at each point. It differs whenever its etag does.</summary>
    private const int MaxComparedItems = 1000;
    private const int MaxComparedBytes = 1 << 20;

    /// <param name="before">The result for the previous point of the same chain, which saves reading.</param>
    public async Task<Dictionary<EntryId, SeenEntry>> ReadAsync(
        Dictionary<EntryId, SeenEntry>? before, CancellationToken cancellationToken)
    {
        Dictionary<EntryId, SeenEntry> entries = [];
        var exists = filter.Provider is null || reader.Map.Providers.Any(provider => provider.Has(filter.Provider));
        foreach (var provider in exists ? reader.Map.Select(filter.Provider) : [])
        {
            await foreach (var head in HeadsOf(provider, cancellationToken).ConfigureAwait(false))
            {
                if (head.Layout.IsCleared(head.Record.Value))
                    continue;
                var known = before?.GetValueOrDefault(head.Entry);
                entries[head.Entry] = known?.Head.Record.Version == head.Record.Version
                    ? known
                    : new(head, await HashAsync(head, cancellationToken).ConfigureAwait(false));
            }
        }

        return entries;
    }

    /// <summary>Returns a head and its parts. An entry that waits in a row of a former store has only this head.</summary>
    public IAsyncEnumerable<EntryRecord> RecordsOf(EntryRecord head, CancellationToken cancellationToken) =>
        head.Layout.HasParts ? reader.ReadAsync(head.Entry, cancellationToken) : AsyncEnumerable.Repeat(head, 1);

    private async Task<ByteString> HashAsync(EntryRecord head, CancellationToken cancellationToken)
    {
        var byETag = ByteString.CopyFrom(BitConverter.GetBytes(head.Record.Version));
        if (head.Layout.CountItems(head.Record.Value) > MaxComparedItems)
            return byETag;
        var digest = new ContentDigest();
        var bytes = 0L;

        // Even a read changes the head of a transactional state.
        var skipped = head.Layout.Kind == DataNames.Transactions ? 1 : 0;
        await foreach (var found in RecordsOf(head, cancellationToken).Skip(skipped).ConfigureAwait(false))
        {
            bytes += found.Part is null ? 0 : found.Record.Length;
            if (bytes > MaxComparedBytes)
                return byETag;
            digest.Add(found, now: 0);
        }

        return digest.Value;
    }

    private IAsyncEnumerable<EntryRecord> HeadsOf(DataProvider provider, CancellationToken cancellationToken)
    {
        if (provider.Layout is { HasParts: true, SortsByGrain: true })
            return SeekHeadsAsync(provider, cancellationToken);

        // The name of replicated states would also select their collections.
        var alone = reader.Of(provider);
        var named = new StateFilter { Name = filter.Name };
        return new ShownEntries(alone, services: null)
            .ReadAsync(named, grain, withValues: !provider.Layout.HasParts, cancellationToken)
            .Where(found => found.Part is null);
    }

    /// <summary>Jumps from one entry to the next, over their parts.</summary>
    private async IAsyncEnumerable<EntryRecord> SeekHeadsAsync(
        DataProvider provider, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var layout = provider.Layout;
        var group = provider.GroupOf(grain);
        var rest = layout.RangeOf(new(provider.Name, grain, ""), reader.Map.Service);
        List<EntryId> entries = [];
        while (await reader.SeekAsync(group, layout.Table, rest, cancellationToken).ConfigureAwait(false) is { } found)
        {
            var owner = layout.FindOwner(found.Key.Span)!.Value;
            if (filter.Name is null || filter.Name == owner.Name)
                entries.Add(new(reader.Map.FindDeclared(provider, grain, owner.Name) ?? provider.Name, grain, owner.Name));
            if (!layout.HasNames)
                break;
            rest = rest with { First = RecordRange.Prefix(found.Key[..owner.UnitBytes]).End!.Value };
        }

        await foreach (var head in reader.FindHeadsAsync(entries, withValues: true, cancellationToken).ConfigureAwait(false))
            yield return head;
    }
}
