using Google.Protobuf;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>
/// The silo's part of the tool's check for duplicates. The leader cannot refuse a load, and two states that swap their keys can
/// be in different batches. So the silo only describes each batch, and the tool decides when it has seen all of them.
/// </summary>
internal sealed class UniqueKeys(DeclaredRules own, DataRoutes routes) : IUniqueKeys
{
    private const string Remedy = "To write without this check, add --allow-duplicates.";

    /// <summary>A key with this many stored owners counts as taken, whichever of them release it.</summary>
    private const int MaxOwners = 1000;

    /// <summary>Each range of a scan has its key twice. The request must fit the smallest <c>MaxCommandBytes</c>.</summary>
    private const int MaxKeyBytesInScan = 8 << 10;

    public async Task<List<KeyUse>> ListAsync(IReadOnlyList<PlannedChange> changes, EntryReader reader, CancellationToken cancellationToken)
    {
        List<KeyUse> uses = [];
        foreach (var unique in own.Unique)
        {
            var source = unique.State.Source;
            var covered = changes.Where(change => change.Place.Layout.Table == source.Layout.Table && source.IsState(change.Place.Head));
            foreach (var same in covered.GroupBy(change => change.Place.Group))
                uses.AddRange(await ListAsync(new(unique, same.Key, reader), [.. same], cancellationToken).ConfigureAwait(false));
        }

        return uses;
    }

    private static async Task<Dictionary<byte[], List<byte[]>>> ReadFormerKeysAsync(
        GroupIndex index, List<PlannedChange> changes, CancellationToken cancellationToken)
    {
        var former = new Dictionary<byte[], List<byte[]>>(ByteKeyComparer.Instance);
        var wanted = changes.Select(change => index.Keys.Reverse(change.Place.Head)).Distinct<byte[]>(ByteKeyComparer.Instance);
        var records = index.Reader.FindAsync(index.Group, IndexTable.TableName, wanted, withValues: true, cancellationToken);
        await foreach (var reverse in records.ConfigureAwait(false))
            former[reverse.Key[index.Keys.PrefixBytes..].ToArray()] = Selection.Decode(reverse.Value);
        return former;
    }

    private static async Task<List<KeyUse>> ReadOwnersAsync(GroupIndex index, List<byte[]> taken, CancellationToken cancellationToken)
    {
        var prefixes = taken.Select(key => index.Keys.Entry(IndexKeys.PositionOf(key, [])))
            .Distinct<byte[]>(ByteKeyComparer.Instance).Order(ByteKeyComparer.Instance).ToList();
        var atOnce = MaxKeyBytesInScan / prefixes.Select(prefix => prefix.Length).Append(1).Max();
        List<KeyUse> owners = [];
        foreach (var some in prefixes.Chunk(atOnce))
        {
            var ranges = Array.ConvertAll(some, prefix => RecordRange.Prefix(prefix) with { MaxRecords = MaxOwners });
            await foreach (var entry in index.ScanAsync(ranges, cancellationToken).ConfigureAwait(false))
            {
                var (key, grainKey) = IndexKeys.Split(entry.Key.Span[index.Keys.PrefixBytes..]);
                var use = index.Describe(KeyRole.Stored, key, grainKey);
                if (owners.Count >= MaxOwners - 1 && owners[^(MaxOwners - 1)].Key == use.Key)
                    use.Role = KeyRole.Keeps;
                owners.Add(use);
            }
        }

        return owners;
    }

    private async Task<List<KeyUse>> ListAsync(GroupIndex index, List<PlannedChange> changes, CancellationToken cancellationToken)
    {
        List<IReadOnlyList<byte[]>> selected = [];
        foreach (var change in changes)
            selected.Add(await SelectAsync(index, change, cancellationToken).ConfigureAwait(false));
        if (selected.Exists(keys => keys.Count > 0))
            await RequireCompleteAsync(index, changes, cancellationToken).ConfigureAwait(false);

        var stored = await ReadFormerKeysAsync(index, changes, cancellationToken).ConfigureAwait(false);
        List<KeyUse> uses = [];
        List<byte[]> taken = [];
        foreach (var (change, keys) in changes.Zip(selected))
        {
            var grainKey = index.Source.GrainKeyOf(change.Place.Head).ToArray();
            var former = stored.GetValueOrDefault(change.Place.Head, []);
            foreach (var key in former)
                uses.Add(index.Describe(keys.Contains(key, ByteKeyComparer.Instance) ? KeyRole.Keeps : KeyRole.Releases, key, grainKey));
            foreach (var key in keys.Except(former, ByteKeyComparer.Instance))
            {
                uses.Add(index.Describe(KeyRole.Takes, key, grainKey));
                taken.Add(key);
            }
        }

        uses.AddRange(await ReadOwnersAsync(index, taken, cancellationToken).ConfigureAwait(false));
        return uses;
    }

    private async ValueTask<IReadOnlyList<byte[]>> SelectAsync(GroupIndex index, PlannedChange change, CancellationToken cancellationToken)
    {
        if (change.Head is not { } head)
            return [];
        long? since = null;
        while (true)
        {
            var selection = new SelectedRecord(change.Place.Head, new StateRecord(head, version: 1)).Select(index.Declared);
            if (selection.Problem is not { } problem)
                return selection.Keys;
            var refusal = new RpcException(FailureKind.Rejected, index.CannotCheck(problem));
            if (!selection.IsPending)
                throw refusal;
            since = await routes.PauseAsync(refusal, since, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Waits as long as the write of a grain would.</summary>
    private async Task RequireCompleteAsync(GroupIndex index, List<PlannedChange> changes, CancellationToken cancellationToken)
    {
        long? since = null;
        while (await FindGapAsync(index, changes, cancellationToken).ConfigureAwait(false) is { } gap)
        {
            var refusal = new ReplicationUnavailableException(index.CannotCheck(gap));
            since = await routes.PauseAsync(refusal, since, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <remarks>A skipped state that is replaced hides no key afterwards. So <c>state put</c> can repair it.</remarks>
    private async Task<string?> FindGapAsync(GroupIndex index, List<PlannedChange> changes, CancellationToken cancellationToken)
    {
        var header = new IndexHeader(index.Name, index.Source, index.Declared.Index.Codec.Name, IndexPhase.Ready);
        var part = await IndexPart.ReadAsync(routes.ClientOf(index.Group), header, entries: null, cancellationToken).ConfigureAwait(false);
        if (part.Gap is null || part.Header?.Phase != IndexPhase.Ready)
            return part.Gap;
        var replaced = changes.Select(change => index.Keys.Skipped(change.Place.Head)).ToHashSet<byte[]>(ByteKeyComparer.Instance);
        var skipped = RecordRange.Prefix(index.Keys.Skipped([])) with { MaxRecords = replaced.Count + 1 };
        var hasOthers = await index.ScanAsync([skipped], cancellationToken)
            .AnyAsync(record => !replaced.Contains(record.Key.ToArray()), cancellationToken).ConfigureAwait(false);
        return hasOthers ? part.Gap : null;
    }

    /// <summary>A unique index in the group that has its states.</summary>
    private sealed record GroupIndex(DeclaredIndex Declared, string Group, EntryReader Reader)
    {
        public string Name => Declared.Index.Name;

        public StateSource Source => Declared.State.Source;

        public IndexKeys Keys { get; } = new(Declared.Index.Name);

        public string CannotCheck(string reason) => $"The unique index '{Name}' cannot be checked. {reason} {Remedy}";

        public IAsyncEnumerable<ScannedRecord> ScanAsync(RecordRange[] ranges, CancellationToken cancellationToken) =>
            Reader.ScanAsync(Group, EntryReader.WithoutValues(IndexTable.TableName, ranges), cancellationToken);

        public KeyUse Describe(KeyRole role, byte[] key, byte[] grainKey) => new()
        {
            Index = Name,
            Key = ByteString.CopyFrom(key),
            Grain = new() { Type = ByteString.CopyFrom(Source.GrainType.AsSpan()), Key = ByteString.CopyFrom(grainKey) },
            Role = role,
            ShownKey = role == KeyRole.Takes ? RuleAdministration.ToJson(KeyCodec.Show(Declared.Index.Codec.Name, key)) : "",
        };
    }
}
