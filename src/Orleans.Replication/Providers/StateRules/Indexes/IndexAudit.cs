using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Jobs;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Runtime;
using static Orleans.Replication.Providers.StateRules.Indexes.DerivedTable;
using static Orleans.Replication.Providers.StateRules.Indexes.IndexTable;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>
/// Repairs entries that another build has derived. An unchanged selector can give other keys, for example after a member
/// was inserted into an enum. The first leadership of a process compares all states with their reverse records. A later
/// one takes a sample, and goes on to all others after a difference. While an index has a <see cref="RepairMark"/>,
/// all states are compared. All indexes of a state share one pass, and an index that this leadership has built needs none.
/// </summary>
internal sealed partial class IndexAudit(DeclaredRules own, IndexBuilds builds, [SiloClock] TimeProvider time, ILoggerFactory loggers)
    : IJobSource
{
    private const int SampledStates = 1000;
    private const int StepRecords = 256;

    /// <summary>The pause after a step, as a multiple of its duration. So all passes take a quarter of a core.</summary>
    private const int PauseFactor = 3;

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.StateRules).WithPrintableText();

    /// <summary>The indexes of each replica whose last comparison has ended.</summary>
    private readonly ConditionalWeakTable<RaftGroup, ConcurrentDictionary<string, bool>> _agreeing = [];

    private int _passes;

    public string Name => "comparison of indexes";

    public TimeSpan Interval => own.JobInterval;

    public IEnumerable<LeaderJob> FindDue(LedGroup led)
    {
        foreach (var ofState in own.Indexes.GroupBy(declared => declared.State))
        {
            var due = ofState.Where(declared => FindReady(led.Group, declared) is not null)
                .Select(declared => FindPass(led, declared)).Where(pass => !pass.IsDone).ToList();
            if (due.Count > 0)
                yield return new($"The comparison of indexes with the {ofState.Key.Source}", run => RunAsync(run, due));
        }
    }

    /// <summary>Returns null unless the index is ready, and its states are in this group.</summary>
    private static IndexHeader? FindReady(RaftGroup group, DeclaredIndex declared) =>
        IndexHeader.Find(group, declared.Index.Name) is { Phase: IndexPhase.Ready, Source.Sample: var sample } header
        && header.Id == declared.Id && FenceTable.Of(group)?.FindReason(sample.Table, sample.Key.Span) is null
            ? header
            : null;

    private static bool IsMarked(RaftGroup group, DeclaredIndex declared) => RepairMark.IsIn(group.GetReader(TableName), declared);

    /// <returns>False if the job must try again later.</returns>
    private static async Task<bool> TryProposeAsync(JobRun run, Command step) =>
        (await run.Client.ProposeAsync(step, run.Ended).ConfigureAwait(false)).Status == CommandStatus.Ok;

    /// <summary>A mark ends only after a comparison of all states, also if a former leader has set it.</summary>
    private static bool GoesOn(RaftGroup group, Pass pass) => pass.Next.Length > 0 && (pass.Left > 0 || IsMarked(group, pass.Index));

    private Pass FindPass(LedGroup led, DeclaredIndex declared)
    {
        var group = led.Group;
        var passes = led.Notes<ConcurrentDictionary<string, Pass>>();

        // The mark of a former leader can arrive late.
        if (passes.TryGetValue(declared.Id, out var known) && !(known.IsDone && IsMarked(group, declared)))
            return known;

        // The sample is the first states, because the repairs of another build begin there too.
        var left = builds.IsOwn(led, declared) ? 0
            : _agreeing.GetOrCreateValue(group).ContainsKey(declared.Id) ? SampledStates
            : long.MaxValue;
        return passes[declared.Id] = new(declared) { Left = left };
    }

    private async Task RunAsync(JobRun run, List<Pass> passes)
    {
        // This leader derives the entries of all later writes itself.
        await run.Group.ReadBarrierAsync(run.Ended).ConfigureAwait(false);
        Interlocked.Increment(ref _passes);
        try
        {
            while (true)
            {
                foreach (var ended in passes.Where(pass => !pass.IsDone && !GoesOn(run.Group, pass)))
                    await EndAsync(run, ended).ConfigureAwait(false);
                var open = passes.FindAll(pass => !pass.IsDone && GoesOn(run.Group, pass));
                if (open.Count == 0 || !await run.PaceAsync(() => StepAsync(run, open), PauseFactor * _passes).ConfigureAwait(false))
                    return;
            }
        }
        finally
        {
            Interlocked.Decrement(ref _passes);
        }
    }

    private async Task EndAsync(JobRun run, Pass pass)
    {
        var declared = pass.Index;
        if (pass.Next.Length == 0 && IsMarked(run.Group, declared)
            && (FindReady(run.Group, declared) is not { } marked
                || !await TryProposeAsync(run, RepairMark.Remove(marked)).ConfigureAwait(false)))
            return;
        _agreeing.GetOrCreateValue(run.Group)[declared.Id] = true;
        pass.IsDone = true;
        if (pass.Repaired > 0)
            LogRepaired(declared.Index.Name, run.Group.Name, pass.Repaired);
    }

    /// <summary>Compares one page, from where the last of the passes stands.</summary>
    /// <returns>False if the job must try again later.</returns>
    private async Task<bool> StepAsync(JobRun run, List<Pass> passes)
    {
        var headers = passes.ConvertAll(pass => FindReady(run.Group, pass.Index));
        if (headers.Contains(null))
            return false;
        var comparisons = Compare(run.Group, passes);
        var hasMoved = false;
        foreach (var (pass, header, comparison) in passes.Zip(headers, comparisons))
        {
            if (comparison is null)
                continue;
            if (!await RepairAsync(run, header!, pass, comparison.Differing).ConfigureAwait(false))
                return false;
            hasMoved |= !comparison.Next.AsSpan().SequenceEqual(pass.Next);
            pass.Next = comparison.Next;
            pass.Left -= comparison.Compared;
            pass.Repaired += comparison.Differing.Count;
        }

        return hasMoved;
    }

    /// <returns>Null for a pass that is further ahead than the page.</returns>
    private List<IndexComparison?> Compare(RaftGroup group, List<Pass> passes)
    {
        var source = passes[0].Index.State.Source;
        var reader = new StatePageReader(source, [.. passes.Select(pass => pass.Index)], time)
        {
            MaxKeyBytes = group.Settings.MaxCommandBytes / 4,
            MaxRecords = StepRecords,
        };
        using var pin = group.Pin();
        var page = reader.Read(pin.Table(source.Layout.Table), passes.Select(pass => pass.Next).Min(ByteKeyComparer.Instance));
        var entries = pin.Table(TableName);
        return passes.ConvertAll(pass => page.Reaches(pass.Next) ? IndexComparison.Of(pass.Index, page, pass.Next, entries) : null);
    }

    /// <returns>False if the job must try again later.</returns>
    private async Task<bool> RepairAsync(JobRun run, IndexHeader header, Pass pass, List<byte[]> differing)
    {
        var declared = pass.Index;
        if (differing.Count > 0 && pass.Repaired == 0)
        {
            _agreeing.GetOrCreateValue(run.Group).TryRemove(declared.Id, out _);
            pass.Left = long.MaxValue;
            LogDiffers(header.Name, run.Group.Name, header.Source.GrainOf(differing[0]));
        }

        var needsMark = declared.Index.Unique && pass.Repaired + differing.Count > 0 && !IsMarked(run.Group, declared);
        if (needsMark && !await TryProposeAsync(run, RepairMark.Set(header)).ConfigureAwait(false))
            return false;
        for (var done = 0; done < differing.Count;)
        {
            var step = ToCommand(header, StepKind.Retry, default, differing.Skip(done));
            if (await run.Client.ProposeAsync(step, run.Ended).ConfigureAwait(false) is not { Status: CommandStatus.Ok } result)
                return false;
            done += (int)FieldReader.Record(result.Payload).Int64();
        }

        return true;
    }

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "Index '{Index}' has other keys in group {Group} than this build derives, for example for {Grain}. Its hits can be "
        + "wrong until they are repaired. If the selector has changed, give the index a new name.")]
    private partial void LogDiffers(string index, string group, GrainId grain);

    [LoggerMessage(Level = LogLevel.Information,
        Message = "Index '{Index}' agrees with this build in group {Group}, after the repair of {States} states.")]
    private partial void LogRepaired(string index, string group, long states);

    /// <summary>The progress of one index during one leadership.</summary>
    private sealed class Pass(DeclaredIndex index)
    {
        public DeclaredIndex Index => index;

        /// <summary>The key of the next record; empty after the last one.</summary>
        public byte[] Next { get; set; } = index.State.Source.Prefix;

        /// <summary>The most states that are still to be compared.</summary>
        public long Left { get; set; }

        public long Repaired { get; set; }

        public bool IsDone { get; set; }
    }
}
