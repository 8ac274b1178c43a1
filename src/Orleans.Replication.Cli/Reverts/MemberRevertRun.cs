using System.Runtime.CompilerServices;
using System.Text.Json;
using Google.Protobuf;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;

namespace Orleans.Replication.Cli;

/// <summary>
/// The tool's part of <c>state revert --member</c>. It sends the two records of each state to a silo, first to judge them and
/// then to write them. The silo judges each state again at its write.
/// </summary>
/// <param name="paths">The values of <c>--member</c>.</param>
internal sealed class MemberRevertRun(AdminClient client, RevertSelection selection, RevertPlan plan, IReadOnlyList<string> paths, Report report)
{
    private const int BatchEntries = 128;
    private const int BatchBytes = 256 << 10;

    private readonly MemberNames[] _names = [.. paths.Select(MemberPathParser.Parse)];

    /// <summary>The positions of the paths that a compared state has in one of the backups.</summary>
    private readonly HashSet<int> _known = [];

    /// <summary>A value in a line is cut after about this many characters.</summary>
    public int MaxCharacters { get; init; } = 60;

    /// <summary>True if a grain could not be deactivated.</summary>
    public bool MayBeActive { get; private set; }

    /// <summary>True if a member of a state does not go back, also beside another one that does.</summary>
    public bool HasLeftAny { get; private set; }

    /// <summary>The states that were created or deleted between the backups.</summary>
    public long Skipped { get; private set; }

    /// <summary>Fills the plan with the states in which a member differs. Writes nothing.</summary>
    /// <param name="listsAll">False to print only the states that stay damaged.</param>
    /// <param name="keys">Receives what the merged states would do to unique indexes.</param>
    /// <exception cref="ArgumentException">No compared state has one of the members.</exception>
    public async Task PlanAsync(bool listsAll, PlannedKeys? keys, CancellationToken cancellationToken)
    {
        EntryId? compared = null;
        await foreach (var page in selection.FindAsync(cancellationToken).ConfigureAwait(false))
        {
            page.RemoveAll(entry => !MemberRevert.Covers(entry.Id));
            Skipped += page.RemoveAll(entry => entry.IsDeleted || entry.Digest.IsEmpty);
            await foreach (var (entry, result) in AskAsync(page, writes: false, keys, cancellationToken).ConfigureAwait(false))
            {
                _known.UnionWith(result.KnownPaths);
                compared ??= result.Problem.Length == 0 ? entry.Id : null;
                if (StepOf(result) is not { } step)
                    continue;
                var due = result.Members.Where(member => member.Verdict == RevertVerdict.Unchanged);
                selection.Listed?.RequireShown(entry.Id, paths, due.Select(member => paths[member.Path]));
                plan.Add(new(entry, step));
                if (listsAll || StaysDamaged(result))
                    List(entry.Id, step, result);
            }
        }

        if (compared is { } example && paths.Where((_, position) => !_known.Contains(position)).FirstOrDefault() is { } unknown)
        {
            throw new ArgumentException(
                $"No state that differs between the backups has the member '{unknown}'. Upper and lower case count. Write a key with "
                + "a dot as Prices[\"a.b\"]. A list goes back whole, so name no item. "
                + $"'state get {ListedText.Of(example.Grain)}' shows the members of one such state.");
        }
    }

    /// <summary>Afterwards, the plan has the steps that were taken.</summary>
    public async Task WriteAsync(Action<long> progressed, CancellationToken cancellationToken)
    {
        var done = 0L;
        foreach (var page in plan.ReadAll().Where(one => one.Writes).Chunk(BatchEntries))
        {
            var positions = page.ToDictionary(one => one.Entry.Id, one => one.Position);
            var answers = AskAsync(page.Select(one => one.Entry), writes: true, keys: null, cancellationToken);
            await foreach (var (entry, result) in answers.ConfigureAwait(false))
            {
                var step = StepOf(result) ?? RevertStep.Done;
                plan.Change(positions[entry.Id], step);
                if (step is RevertStep.Changed or RevertStep.NotExact)
                    List(entry.Id, step, result);
            }

            progressed(done += page.Length);
        }
    }

    /// <returns>Null if no member differs between the backups.</returns>
    private static RevertStep? StepOf(RevertedMembers result) =>
        result is { Problem: "", Members: [] } ? null
        : result.IsGone ? RevertStep.Deleted
        : result.Problem.Length > 0 ? RevertStep.NotExact
        : result.Members.Any(member => member.Verdict == RevertVerdict.Unchanged) ? RevertStep.PutBack
        : result.Members.Any(member => member.Verdict == RevertVerdict.Changed) ? RevertStep.Changed
        : RevertStep.Done;

    private static bool StaysDamaged(RevertedMembers result) =>
        !result.IsGone && (result.Problem.Length > 0 || result.Members.Any(member => member.Verdict == RevertVerdict.Changed));

    private static JsonElement? JsonOf(ByteString value) =>
        value.IsEmpty ? null : JsonSerializer.Deserialize<JsonElement>(value.Span, ShownValues.OneLine);

    private static async Task<ByteString> ReadAsync(EntryReader backup, EntryId entry, CancellationToken cancellationToken) =>
        await backup.FindHeadsAsync([entry], withValues: true, cancellationToken).Select(head => ByteString.CopyFrom(head.Record.Value.Span))
            .FirstAsync(cancellationToken).ConfigureAwait(false);

    private async IAsyncEnumerable<(ChangedEntry Entry, RevertedMembers Result)> AskAsync(
        IEnumerable<ChangedEntry> entries, bool writes, PlannedKeys? keys, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var waiting = new Queue<ChangedEntry>(entries);
        while (waiting.Count > 0)
        {
            var request = new RevertMembersRequest { Paths = { _names }, Writes = writes };
            List<ChangedEntry> sent = [];
            for (var bytes = 0; bytes < BatchBytes && sent.Count < BatchEntries && waiting.TryDequeue(out var entry);)
            {
                var versions = new EntryVersions
                {
                    Entry = entry.ToMessage(),
                    Good = await ReadAsync(selection.Good, entry.Id, cancellationToken).ConfigureAwait(false),
                    Bad = await ReadAsync(selection.Bad, entry.Id, cancellationToken).ConfigureAwait(false),
                };
                request.Entries.Add(versions);
                sent.Add(entry);
                bytes += versions.CalculateSize();
            }

            var reply = await PlannedKeys.AskAsync(client, new() { RevertMembers = request }, keys, cancellationToken)
                .ConfigureAwait(false);
            MayBeActive |= reply.MayBeActive;
            HasLeftAny |= reply.Members.Any(StaysDamaged);
            foreach (var answered in sent.Zip(reply.Members))
                yield return answered;
        }
    }

    private void List(EntryId entry, RevertStep step, RevertedMembers result)
    {
        var members = result.Members.Select(member => new
        {
            Path = paths[member.Path],
            Step = member.Verdict switch { RevertVerdict.Unchanged => step, RevertVerdict.Done => RevertStep.Done, _ => RevertStep.Changed },
            To = JsonOf(member.Good),
            Bad = JsonOf(member.Bad),
        });
        var problem = step == RevertStep.NotExact ? result.Problem : null;
        report.WriteLine(
            new { Step = step, Grain = ListedText.Of(entry.Grain), entry.Name, entry.Provider, Members = members, Problem = problem },
            () => string.Join('\t', result.Members.Select(Describe).Prepend(RevertSteps.LineOf(step, entry)))
                + (problem is null ? "" : $"\t{DataFiles.Printable(problem)}"));

        string Describe(RevertedMember member)
        {
            var remark = step == RevertStep.PutBack && member.Verdict != RevertVerdict.Unchanged
                ? member.Verdict == RevertVerdict.Done ? " (done)" : " (changed since, and stays)"
                : "";
            return $"{DataFiles.Printable(paths[member.Path])}: {Show(member.Good, member.Bad)}{remark}";
        }
    }

    /// <summary>Shows the damage as <c>state history</c> does: the first backup, and then the second one.</summary>
    private string Show(ByteString good, ByteString bad)
    {
        var before = good.IsEmpty ? null : ValueTree.Of(good.Memory);
        var after = bad.IsEmpty ? null : ValueTree.Of(bad.Memory);
        return before is not null && after is not null
            ? ValueText.OfChange(before, after, MaxCharacters)
            : $"{Of(before)} -> {Of(after)}";

        string Of(ValueTree? value) => value is null ? "absent" : ValueText.Of(value, MaxCharacters);
    }
}
