using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Jobs;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Runtime;
using static Orleans.Replication.Providers.StateRules.Indexes.DerivedTable;
using static Orleans.Replication.Providers.StateRules.Indexes.IndexTable;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>
/// Repairs entries that another build has derived. An unchanged selector can give other keys, for example after a member
/// was inserted into an enum. The first leadership of a process compares all states with their reverse records. A later
/// one takes a sample, and goes on to all others after a difference. A unique index is incomplete from that difference on:
/// see <see cref="RepairMark"/>.
/// </summary>
internal sealed partial class IndexAudit(DeclaredRules own, [SiloClock] TimeProvider time, ILoggerFactory loggers) : IJobSource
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
        foreach (var declared in own.Indexes)
        {
            var passes = led.Notes<ConcurrentDictionary<string, Pass>>();
            var pass = passes.GetOrAdd(declared.Id, _ => Begin(led.Group, declared));

            // The mark of a former leader can arrive late.
            if (pass.IsDone && IsMarked(led.Group, declared))
                pass = passes[declared.Id] = Begin(led.Group, declared);
            if (!pass.IsDone && FindReady(led.Group, declared) is not null)
                yield return new($"The comparison of index '{declared.Index.Name}'", run => RunAsync(run, declared, pass));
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

    /// <remarks>The sample is the first states, because the repairs of another build begin there too.</remarks>
    private Pass Begin(RaftGroup group, DeclaredIndex declared) => new()
    {
        Next = declared.State.Source.Prefix,
        Left = _agreeing.GetOrCreateValue(group).ContainsKey(declared.Id) ? SampledStates : long.MaxValue,
    };

    private async Task RunAsync(JobRun run, DeclaredIndex declared, Pass pass)
    {
        // This leader derives the entries of all later writes itself.
        await run.Group.ReadBarrierAsync(run.Ended).ConfigureAwait(false);
        Interlocked.Increment(ref _passes);
        try
        {
            // A mark ends only after a comparison of all states, also if a former leader has set it.
            while (pass.Next is not null && (pass.Left > 0 || IsMarked(run.Group, declared)))
            {
                if (FindReady(run.Group, declared) is not { } header
                    || !await run.PaceAsync(() => StepAsync(run, header, declared, pass), PauseFactor * _passes)
                        .ConfigureAwait(false))
                    return;
            }
        }
        finally
        {
            Interlocked.Decrement(ref _passes);
        }

        if (pass.Next is null && IsMarked(run.Group, declared)
            && (FindReady(run.Group, declared) is not { } marked
                || !await TryProposeAsync(run, RepairMark.Remove(marked)).ConfigureAwait(false)))
            return;
        _agreeing.GetOrCreateValue(run.Group)[declared.Id] = pass.IsDone = true;
        if (pass.Repaired > 0)
            LogRepaired(declared.Index.Name, run.Group.Name, pass.Repaired);
    }

    /// <returns>False if the job must try again later.</returns>
    private async Task<bool> StepAsync(JobRun run, IndexHeader header, DeclaredIndex declared, Pass pass)
    {
        var (differing, compared, next) = Compare(run.Group, declared, pass.Next);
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

        var hasMoved = !next.AsSpan().SequenceEqual(pass.Next);
        (pass.Next, pass.Left, pass.Repaired) = (next, pass.Left - compared, pass.Repaired + differing.Count);
        return hasMoved;
    }

    private (List<byte[]> Differing, int Compared, byte[]? Next) Compare(RaftGroup group, DeclaredIndex declared, ReadOnlyMemory<byte> from)
    {
        using var pin = group.Pin();
        var comparison = new IndexComparison(declared, StepRecords, time) { MaxKeyBytes = group.Settings.MaxCommandBytes / 4 };
        return comparison.Run(pin.Table(declared.State.Source.Layout.Table), pin.Table(TableName), from);
    }

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "Index '{Index}' has other keys in group {Group} than this build derives, for example for {Grain}. Its hits can be "
        + "wrong until they are repaired. If the selector has changed, give the index a new name.")]
    private partial void LogDiffers(string index, string group, GrainId grain);

    [LoggerMessage(Level = LogLevel.Information,
        Message = "Index '{Index}' agrees with this build in group {Group}, after the repair of {States} states.")]
    private partial void LogRepaired(string index, string group, long states);

    /// <summary>The progress of one index during one leadership.</summary>
    private sealed class Pass
    {
        /// <summary>The key of the next record; null after the last one.</summary>
        public byte[]? Next { get; set; }

        /// <summary>The most states that are still to be compared.</summary>
        public long Left { get; set; }

        public long Repaired { get; set; }

        public bool IsDone { get; set; }
    }
}
