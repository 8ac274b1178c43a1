using System.Runtime.ExceptionServices;
using Orleans.Replication.Raft.Runtime;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// Reads one record. The first reading is Orleans' own, and for most classes it is the only one. If a member then differs
/// from the record, the record is read again with that member corrected (docs/reference/values.md).
/// </summary>
/// <remarks>
/// No member is corrected without need. A new object would lack what no record shows, such as a comparer or a handler.
/// Each switch is tried once, so the readings grow with the members of the classes, and not with the size of the record.
/// </remarks>
internal sealed class JsonCorrection(JsonRecord record, ReadingContracts contracts, JsonProbe probe, JsonAdvice advice)
{
    private JsonReading? _last;

    /// <summary>Returns the best reading, or throws the serializer's error.</summary>
    public JsonReading Read()
    {
        var best = ReadAllStored([]);
        if (best.Reading.Error is { } error)
            ExceptionDispatchInfo.Throw(error);
        if (best.Blamed.Count > 0)
            best = TryTogether(best) ?? TrySingly(best);
        foreach (var member in best.NeverCreated)
            advice.CannotCreate(member.Member);
        return best.Reading;
    }

    /// <summary>True if each later difference lies within an earlier one.</summary>
    private static bool Covers(List<Difference> earlier, List<Difference> later)
    {
        var known = earlier.ToHashSet();
        var next = 0;
        var end = -1;
        foreach (var difference in later)
        {
            for (; next < earlier.Count && earlier[next].Start <= difference.Start; next++)
                end = Math.Max(end, earlier[next].Absent is null ? earlier[next].End : -1);
            if (difference.End > end && !known.Contains(difference))
                return false;
        }

        return true;
    }

    /// <summary>True if an error in the correction of a member is an error of the whole read.</summary>
    private static bool MustNotFail(Attempt best, MemberSwitch member, Evidence evidence)
    {
        if (!member.CanSet || member.IsSimple)
            return false;

        // A setter refuses a stored default. Only a write can still be refused.
        if (best.Missed.Contains(member))
            return JsonWatch.IsChecking && !member.Member.IsPlain;

        // Going on without the stored value would lose it at the next save.
        return evidence == Evidence.Skipped || (evidence == Evidence.Unknown && member.IsPrivate);
    }

    /// <summary>
    /// Reads until no stored object is skipped that its field lacks. Nothing else holds that object, so the next save would
    /// lose it. After an error nothing can be compared, and each member that the reading has met is corrected.
    /// </summary>
    private Attempt ReadAllStored(MemberSwitch[] turned)
    {
        while (true)
        {
            _last = contracts.Read(record, turned, _last);
            var attempt = Judge(_last);
            if (attempt.Needed.Length == 0)
                return attempt;
            Invariant.Holds(!attempt.Needed.Intersect(turned).Any(), "Each further reading turns another switch.");
            turned = [.. turned, .. attempt.Needed];
        }
    }

    private Attempt Judge(JsonReading reading)
    {
        var attempt = new Attempt(reading, reading.FindMissed());
        if (reading.Error is not null)
        {
            // A getter that fills a list is the only way into it.
            var met = reading.Met.Where(member => member.CanSet || !member.FillsList).Union(attempt.Missed);
            attempt.Needed = [.. met.Where(member => !member.IsSimple).Except(reading.Turned)];
            return attempt;
        }

        if (reading.Met.Count > 0 || reading.LacksReference)
        {
            var judge = new RecordJudge(record, reading, contracts, probe, comparesAll: false).Compare();
            attempt.Blamed = judge.Blamed.ExceptBy(reading.Turned, one => one.Key).ToDictionary();
            attempt.NeverCreated = [.. judge.NeverCreated.Where(member => member.CanSet)];
            attempt.Needed = [.. from one in attempt.Blamed
                                 where one is { Value: Evidence.Skipped, Key: { CanSet: true, HasOwnField: true } }
                                 select one.Key];
        }

        foreach (var member in attempt.Missed)
        {
            if (!reading.Turned.Contains(member))
                attempt.Blamed[member] = Evidence.Skipped;
        }

        return attempt;
    }

    /// <summary>Usually, one further reading corrects all members.</summary>
    private Attempt? TryTogether(Attempt best)
    {
        var members = best.Blamed.Keys.Where(member => best.Blamed[member] <= Evidence.Differs && !member.IsSimple).ToArray();
        if (members.Length < 2)
            return null;
        var next = ReadAllStored([.. best.Reading.Turned, .. members]);
        return next.Reading.Error is null && next.Blamed.Count == 0 && DifferencesOf(next).Count == 0 ? next : null;
    }

    private Attempt TrySingly(Attempt best)
    {
        List<MemberSwitch> failed = [];
        while (true)
        {
            // A simple value may differ only because a callback lacks another member.
            var (member, evidence) = best.Blamed.ExceptBy(failed, one => one.Key)
                .OrderBy(one => (one.Key.IsSimple, !one.Key.CanSet, one.Value)).FirstOrDefault();
            if (member is null)
                return best;
            var next = ReadAllStored([.. best.Reading.Turned, member]);
            if (next.Reading.Error is { } error && MustNotFail(best, member, evidence))
                ExceptionDispatchInfo.Throw(error);
            if (next.Reading.Error is null && IsBetter(best, next, member, evidence))
            {
                best = next;
                continue;
            }

            // A part that no reading changes is usually a new member, which the record cannot have.
            failed.Add(member);
            var isUseless = evidence == Evidence.PartDiffers && next.Reading.Error is null
                && DifferencesOf(best).SequenceEqual(DifferencesOf(next));
            if (!member.IsSimple && !isUseless)
                advice.CannotCorrect(member.Member, next.Reading.Error);
        }
    }

    private bool IsBetter(Attempt best, Attempt next, MemberSwitch member, Evidence evidence)
    {
        if (member.IsSimple && next.Missed.Contains(member))
            return false;

        // The member now has its stored value. What else has changed is the application's answer to that value.
        if (member is { IsSimple: false, CanSet: true, HasOwnField: true }
            && (evidence == Evidence.Skipped || (evidence == Evidence.Unknown && member.IsPrivate)))
            return true;
        var earlier = DifferencesOf(best);
        var later = DifferencesOf(next);
        return evidence switch
        {
            Evidence.Differs when !member.CanSet => later.Count == 0,
            Evidence.PartDiffers => Covers(earlier, later) && earlier.Except(later).Any(),
            _ => Covers(earlier, later),
        };
    }

    private List<Difference> DifferencesOf(Attempt attempt) => attempt.Differences ??=
        new RecordJudge(record, attempt.Reading, contracts, probe, comparesAll: true).Compare().Differences;

    /// <param name="Missed">The members that lack a stored default or simple value.</param>
    private sealed record Attempt(JsonReading Reading, List<MemberSwitch> Missed)
    {
        /// <summary>The members that must be corrected.</summary>
        public MemberSwitch[] Needed { get; set; } = [];

        /// <summary>The members whose correction is worth a trial.</summary>
        public Dictionary<MemberSwitch, Evidence> Blamed { get; set; } = [];

        public MemberSwitch[] NeverCreated { get; set; } = [];

        public List<Difference>? Differences { get; set; }
    }
}
