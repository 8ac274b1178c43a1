using Orleans.Replication.BinaryClasses.Classes;
using Orleans.Replication.Serialization.Contracts;

namespace Orleans.Replication.BinaryClasses.Runs;

/// <summary>What the comparison of state contracts finds for one direction of a pair. It must agree with the real reads.</summary>
/// <param name="isUndone">True if the former build follows the next one. That undoes the edit, which can be a break.</param>
internal sealed class Verdict(ClassPair pair, bool isUndone, ContractSet writer, ContractSet reader)
{
    private readonly ContractFindings _found = Compare(ContractText.Parse(ContractText.Write(writer)), reader);

    public bool IsBreak => _found.Breaks.Count > 0;

    private Member Edited => pair.Former.Except(pair.Next).First();

    private string NewNumber => pair.Next.Except(pair.Former).Single().Type;

    /// <summary>
    /// True if the reader drops a stored member, and the edit does not only remove. The reads confirm that the same members
    /// have no value: see <see cref="Comparison"/>.
    /// </summary>
    private bool LosesValue => HasOwnMember(pair.Former, pair.Next) && HasOwnMember(pair.Next, pair.Former);

    /// <summary>An undone change of a number narrows it, unless it was an enum. A decimal gets the error of a stored double.</summary>
    private bool MustBreak => LosesValue
        || (pair.ChangesNumber && (isUndone ? !NewNumber.Contains("Level") : NewNumber.Contains("decimal")));

    /// <summary>Undoing these edits moves members, which the manual does not call safe.</summary>
    private bool MayBreak => MustBreak || (isUndone && pair.Edit is Edit.RenameBesideNew or Edit.PullUp) || HindersKeeping;

    /// <summary>Without a mark, a member cannot be removed from immutable items, because saves could not keep its value.</summary>
    private bool HindersKeeping => (isUndone ? HasOwnMember(pair.Next, pair.Former) : HasOwnMember(pair.Former, pair.Next))
        && _found.Breaks.TrueForAll(text => text.Contains("changed by copying them"));

    /// <param name="wasRefused">True if the reader's type could not hold a value.</param>
    /// <returns>Null if the verdict is right.</returns>
    public string? FindFault(bool wasRefused)
    {
        if (IsBreak && !MayBreak)
            return $"A safe edit is called a break: {_found.Summary}";
        if (MustBreak && !_found.Breaks.Exists(NamesEdited))
            return $"The break of {Edited.Name} is not named. {_found.Summary}";
        var isAnnounced = IsBreak || _found.Notes.Exists(note => note.Contains("cannot be read") && NamesEdited(note));
        return wasRefused && !isAnnounced ? "A read was refused, but the edit is called safe, without a note on that." : null;
    }

    /// <param name="noted">The former contract, as a later build reads it from its text.</param>
    private static ContractFindings Compare(ContractSet noted, ContractSet now) =>
        ContractComparison.Compare(noted, noted.States.Values.Single(), now, now.States.Values.Single(), new());

    private static bool HasOwnMember(Member[] build, Member[] other) =>
        Array.Exists(build, member => Member.NameIn(other, build, member.Name) is null);

    private bool NamesEdited(string finding) => finding.Contains($".{Edited.Name}");
}
