using Newtonsoft.Json.Linq;
using Orleans.Replication.Serialization.Contracts;

namespace Orleans.Replication.JsonClasses.Runs;

/// <summary>
/// An edit with two changes at once that has led to a member of a generated class. The former build is not compiled: its
/// record and its contract are made from those of the class.
/// </summary>
/// <param name="UndoInRecord">Returns what the former build has stored instead of the member.</param>
/// <param name="UndoInContract">Returns what the former build has declared instead. It may add classes to the set.</param>
internal sealed record DoubleEdit(
    string Name, Func<JProperty, JProperty> UndoInRecord, Func<ContractSet, MemberContract, MemberContract> UndoInContract)
{
    private const string Former = "Former";

    public static readonly DoubleEdit[] All =
    [
        new("was renamed and got another type", _ => new(Former, new Guid(1, 2, 3, new byte[8])), (_, _) => new(Former, new("Guid"))),
        new("has moved out of an object", stored => new(Former, new JObject(new JProperty(stored))), InObject),
    ];

    /// <summary>True if the comparison with the former contract finds a break that names the former member.</summary>
    public bool IsNamed(ContractSet contract, TypeContract owner, MemberContract member)
    {
        var former = ContractText.Parse(ContractText.Write(contract));
        var earlier = former.Find(owner.Format, owner.Type)!;
        var members = owner.IdMembers.Contains(member) ? earlier.IdMembers : earlier.Members;
        members[members.FindIndex(one => one.Name == member.Name)] = UndoInContract(former, member);
        return ContractComparison.Compare(former, former.States.Values.Single(), contract, contract.States.Values.Single(), new())
            .Breaks.Exists(found => found.Contains(Former));
    }

    private static MemberContract InObject(ContractSet former, MemberContract member)
    {
        var holder = new TypeContract(StateContract.Json, TypeKind.Class, new("Holder")) { Members = [member] };
        former.TryAdd(holder);
        return new(Former, holder.Type);
    }
}
