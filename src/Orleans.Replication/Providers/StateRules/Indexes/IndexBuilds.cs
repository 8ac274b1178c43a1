using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using Orleans.Replication.Data;
using Orleans.Replication.Jobs;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using static Orleans.Replication.Providers.StateRules.Indexes.DerivedTable;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>
/// Builds all new indexes of a state in one pass. It derives the keys of a page before it proposes the steps, so the writes of the
/// group do not wait while states are deserialized. Thread-safe.
/// </summary>
internal sealed class IndexBuilds(DerivedSteps steps, [SiloClock] TimeProvider time)
{
    /// <summary>One page is derived at a time. So the builds take one core at most, however many shards this silo leads.</summary>
    private readonly WorkSlots _deriving = new(1, time);

    private readonly ConditionalWeakTable<RaftGroup, ConcurrentDictionary<DeclaredState, Build>> _builds = [];

    /// <summary>The indexes whose first step has run in each <see cref="LedGroup.Term"/>.</summary>
    private readonly ConditionalWeakTable<object, ConcurrentDictionary<string, bool>> _begun = [];

    /// <summary>True if this leadership has begun the build. Once such an index is ready, this process has derived all its keys.</summary>
    public bool IsOwn(LedGroup led, DeclaredIndex index) => _begun.GetOrCreateValue(led.Term).ContainsKey(index.Id);

    /// <summary>
    /// Returns when the index is no longer being built. The first job of a state runs the steps of all its indexes, and the other
    /// jobs wait. If that job ends or fails, the next one takes over.
    /// </summary>
    public async Task RunAsync(JobRun run, DeclaredIndex index)
    {
        var build = _builds.GetOrCreateValue(run.Group).GetOrAdd(index.State, _ => new());
        build.Indexes[run] = index;
        try
        {
            await build.Turn.WaitAsync(run.Ended).ConfigureAwait(false);
            try
            {
                while (FindBuilding(run.Group, index) is not null)
                    await AddPageAsync(run, build).ConfigureAwait(false);
            }
            finally
            {
                build.Turn.Release();
            }
        }
        finally
        {
            build.Indexes.TryRemove(run, out _);
        }
    }

    private static IndexHeader? FindBuilding(RaftGroup group, DeclaredIndex index) =>
        IndexHeader.Find(group, index.Index.Name) is { Phase: IndexPhase.Building } header && header.Id == index.Id ? header : null;

    /// <remarks>
    /// The headers are read first, so each state that the page misses was written after they were created, and has its entries.
    /// The page begins where the last index stands. So an index that has begun later catches up, and then shares the pages.
    /// </remarks>
    private async Task AddPageAsync(JobRun run, Build build)
    {
        var indexes = build.Indexes.Values.Distinct().OrderBy(index => index.Id, StringComparer.Ordinal).ToArray();
        var headers = indexes.Select(index => FindBuilding(run.Group, index)).OfType<IndexHeader>().ToList();
        if (headers.Count == 0)
            return;
        var from = headers.Select(header => header.Next).Min(EntryReader.ByBytes);
        var page = await DeriveAsync(run, indexes, from).ConfigureAwait(false);
        var prepared = run.Group.Tables.OfType<IndexTable>().Single().Prepared;
        prepared.Add(page);
        try
        {
            // A step ends early if it has reached its size or its time.
            while (headers.FindAll(header => page.Reaches(header.Next)) is [_, ..] due)
            {
                var advanced = await steps.RunAsync(run, () => Task.WhenAll(due.Select(header => FillAsync(run, header, page))))
                    .ConfigureAwait(false);
                headers = [.. advanced.OfType<IndexHeader>()];
            }
        }
        finally
        {
            prepared.Remove(page);
        }
    }

    private async Task<IndexingPage> DeriveAsync(JobRun run, DeclaredIndex[] indexes, ReadOnlyMemory<byte> from)
    {
        using var slot = await _deriving.TakeAsync(run.Ended).ConfigureAwait(false);
        return steps.ReadPage(run.Group, indexes[0].State.Source, indexes, from);
    }

    /// <returns>The header that the step has written, if the build goes on from it; otherwise null.</returns>
    private async Task<IndexHeader?> FillAsync(JobRun run, IndexHeader header, IndexingPage page)
    {
        var step = IndexTable.ToCommand(header, StepKind.Fill, page.Next, page.From(header.Next).Select(record => record.Key));
        var result = await run.Client.ProposeAsync(step, run.Ended).ConfigureAwait(false);
        if (result.Status != CommandStatus.Ok)
            return null;
        if (header.Next.IsEmpty)
            _begun.GetOrCreateValue(run.Term)[header.Id] = true;

        // A header with another version may belong to a later build, for which the page is too old.
        return IndexHeader.Find(run.Group, header.Name) is { Phase: IndexPhase.Building } next && next.Version == result.Version ? next : null;
    }

    /// <summary>The jobs that build indexes of one state in one group.</summary>
    private sealed class Build
    {
        public ConcurrentDictionary<JobRun, DeclaredIndex> Indexes { get; } = [];

        public SemaphoreSlim Turn { get; } = new(1);
    }
}
