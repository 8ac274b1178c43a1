using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.Contracts;

// The rule for stored members that the later build lacks. A member that vanishes is a break, unless the former build had
// marked it [Obsolete], or the edit only removes. So the rule needs the additions at each depth of the state.
internal sealed partial class ContractComparison
{
    private readonly List<PlacedMember> _vanished = [];

    /// <summary>The stored members that the former build has not written.</summary>
    private readonly List<PlacedMember> _gained = [];

    /// <summary>True for the types between which a renamed member is likely to have kept its value.</summary>
    private static bool IsAlike(StoredType stored, StoredType now) => stored.WithoutNull.Text == now.WithoutNull.Text
        || (FrameworkTypes.IsNumber(now.WithoutNull.Text)
            && FrameworkTypes.ReadsScalar(stored.WithoutNull.Text, now.WithoutNull.Text, isBinary: true));

    private static string DropRemedy(PlacedMember lost) =>
        $"If the value of '{lost.Name}' may be lost, first release a build that marks '{lost.Name}' [Obsolete].";

    /// <summary>Keeps a member that only the former build has for <see cref="JudgeVanished"/>.</summary>
    private void Vanish(MemberContract member, TypeContract now, MemberPath path)
    {
        if (!member.IsRetired)
            _found.Removed.Add($"{path.To(member.Name)}");
        if (member is { IsRetired: false, IsObsolete: false })
            _vanished.Add(new(member, now, path));
    }

    /// <param name="retired">The member of an earlier build in that place; null if there was none.</param>
    private void Gain(MemberContract member, MemberContract? retired, TypeContract now, MemberPath path)
    {
        _gained.Add(new(member, now, path));
        if (retired is null)
            NoteIfMayBeFilled(member, path);
        else if (retired is { IsKept: false, IsFilled: false })
            _found.Returned.Add($"{path.To(member.Name)}");
    }

    /// <summary>A member can also move into a new subclass.</summary>
    private void GainSubclass(TypeContract subclass, TypeContract parent, MemberPath path)
    {
        var own = subclass.Members.Where(member => !member.Type.IsComputed && FindByName(parent.Members, member.Name) is null);
        foreach (var member in own)
            _gained.Add(new(member, subclass, path));
    }

    private void JudgeVanished()
    {
        var unclaimed = _gained.ToList();
        foreach (var lost in _vanished)
        {
            var renamed = IsBinary ? null : unclaimed.Find(one => one.Owner == lost.Owner && IsAlike(lost.Type, one.Type));
            if (renamed is not null)
            {
                unclaimed.Remove(renamed);
                Break(renamed.Path, $"looks like '{lost.Name}' with a new name, and would not get its stored value. If it is, give "
                    + $"it [{(_now.IsTextJson ? "System.Text.Json.Serialization.JsonPropertyName" : "JsonProperty")}(\"{lost.Name}\")]."
                    + $"{(_formerSet.HasMarks ? $" {DropRemedy(lost)}" : "")}");
            }
            else if (_formerSet.HasMarks && (FindLoss(lost) ?? FindHindrance(lost)) is { } problem)
            {
                Break(lost.Path, $"{problem} {DropRemedy(lost)}");
            }
        }
    }

    /// <returns>Null if the edit only removes.</returns>
    private string? FindLoss(PlacedMember lost)
    {
        if (IsBinary && !lost.Member.HasId && FindByName(lost.Owner.Members, lost.Name) is not null)
            return "has another position, so it would lose its value. Give it its former position again.";
        if (lost.Owner.DeclaredNames.Contains(MemberNames.Loose(lost.Name)))
        {
            var remedy = _now.IsTextJson ? "Keep its stored name. Make it public again, or give it [JsonInclude]. Remove any [JsonIgnore]."
                : !IsBinary ? "Make it public again, or give it [JsonProperty]. Remove any [JsonIgnore] or [field: NonSerialized]."
                : lost.Member.HasId ? $"Give it [Id({lost.Member.Place.Id})] again."
                : "Make it a parameter of the record again.";
            return $"is still declared, but no longer stored, so it would lose its value. {remedy}";
        }

        var successor = _gained.Find(one => MemberNames.Loose(one.Name) == MemberNames.Loose(lost.Name))
            ?? _gained.Find(one => one.Owner == lost.Owner)
            ?? _gained.FirstOrDefault();
        return successor is null
            ? null
            : $"is gone, and the new member {successor.Path} would not get its stored value. Keep '{lost.Name}', and fill its "
                + "successor from it.";
    }

    /// <param name="Owner">The class of the later build.</param>
    private sealed record PlacedMember(MemberContract Member, TypeContract Owner, MemberPath OwnerPath)
    {
        public string Name => Member.Name;

        public StoredType Type => Member.Type;

        public MemberPath Path => OwnerPath.To(Name);
    }
}
