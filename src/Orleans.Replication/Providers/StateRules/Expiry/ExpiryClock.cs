using System.Collections.Immutable;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Providers.StateRules.Expiry;

/// <summary>
/// The record of a rule in a group (SAFETY 30). Versions rise with time, so a few marks tell which states are old enough.
/// States need no time stamp, and no date is involved.
/// </summary>
/// <remarks>
/// The record is <c>format | period | shorter | shorter since | running | gate | swept | deleted | marks</c>. A first
/// mark with a negative version is the negated <see cref="Kept"/>. A reader that takes it for a mark finds no state below it.
/// </remarks>
/// <param name="Period">
/// The period that applies. The record in the group <c>default</c> decides it for all groups.
/// </param>
internal sealed record ExpiryClock(TimeSpan Period)
{
    public const int MarksPerPeriod = 16;

    /// <summary>The declared period, while it is shorter than the one that applies; otherwise zero.</summary>
    public TimeSpan Shorter { get; init; }

    /// <summary>The <see cref="Running"/> time at which the silos began to declare the shorter period.</summary>
    public TimeSpan ShorterSince { get; init; }

    /// <summary>The sum of the times that leaders have waited between reading this record and replacing it.</summary>
    public TimeSpan Running { get; init; }

    /// <summary>
    /// The version of the provider's gate. A move keeps the versions of states, so marks hold for one gate only.
    /// </summary>
    public long Gate { get; init; }

    /// <summary>All states below this version are deleted.</summary>
    public long Swept { get; init; }

    /// <summary>The number of deleted states. It lacks those of a leader that was lost during its sweep.</summary>
    public long Deleted { get; init; }

    /// <summary>The number of expired states that the last sweep has kept, because they wait for a trigger.</summary>
    public long Kept { get; init; }

    /// <summary>Running times of the last two periods with the versions of this record at those times, the oldest first.</summary>
    public ImmutableArray<(TimeSpan Running, long Version)> Marks { get; init; } = [];

    /// <summary>The version of the record; 0 if it is not stored.</summary>
    public long Version { get; init; }

    /// <summary>The running time that is left until the shorter period applies.</summary>
    public TimeSpan ShorterIn => ShorterSince + Period - Running;

    public static ExpiryClock Decode(in StateRecord record)
    {
        var reader = FieldReader.Record(record.Value);
        var clock = new ExpiryClock(new TimeSpan(reader.Int64()))
        {
            Shorter = new(reader.Int64()),
            ShorterSince = new(reader.Int64()),
            Running = new(reader.Int64()),
            Gate = reader.Int64(),
            Swept = reader.Int64(),
            Deleted = reader.Int64(),
            Version = record.Version,
        };
        var marks = ImmutableArray.CreateBuilder<(TimeSpan, long)>();
        while (!reader.IsEnd)
            marks.Add((new(reader.Int64()), reader.Int64()));
        return marks is [(_, < 0 and var kept), ..]
            ? clock with { Kept = -kept, Marks = marks.ToImmutable().RemoveAt(0) }
            : clock with { Marks = marks.ToImmutable() };
    }

    public byte[] Encode()
    {
        var writer =
            FieldWriter.Record().Int64(Period.Ticks).Int64(Shorter.Ticks).Int64(ShorterSince.Ticks).Int64(Running.Ticks)
            .Int64(Gate).Int64(Swept).Int64(Deleted);
        if (Kept > 0)
            writer.Int64(0).Int64(-Kept);
        foreach (var (running, version) in Marks)
            writer.Int64(running.Ticks).Int64(version);
        return writer.ToArray();
    }

    /// <summary>
    /// Returns the version below which all states were written at least a period ago; 0 if there is none.
    /// </summary>
    public long ExpiredBelow(TimeSpan period) => Marks.LastOrDefault(mark => Running - mark.Running >= period).Version;

    /// <summary>Returns the next record.</summary>
    /// <param name="waited">A time that has passed since this record was read.</param>
    /// <param name="gate">The current version of the gate.</param>
    public ExpiryClock After(TimeSpan waited, long gate)
    {
        if (gate != Gate)
            return this with { Running = Running + waited, Gate = gate, Swept = 0, Kept = 0, Marks = [] };
        var oldest = ExpiredBelow(2 * Period);
        var marks = Marks.RemoveAll(mark => mark.Version < oldest);
        var isDue = marks is not [.., var last] || Running - last.Running >= Period / MarksPerPeriod;
        return this with { Running = Running + waited, Marks = isDue ? marks.Add((Running, Version)) : marks };
    }

    /// <summary>
    /// Follows the longest period that a silo declares. A shorter one applies once the former one has passed.
    /// </summary>
    public ExpiryClock Follow(TimeSpan declared) =>
        declared >= Period || (declared == Shorter && ShorterIn <= TimeSpan.Zero) ? With(declared)
        : declared == Shorter ? this
        : this with { Shorter = declared, ShorterSince = Running };

    /// <summary>Applies a period at once.</summary>
    public ExpiryClock With(TimeSpan period) => this with { Period = period, Shorter = default, ShorterSince = default };
}
