using Orleans.Configuration;
using Orleans.Replication.Groups.Catalog;

namespace Orleans.Replication.Serialization.Contracts;

/// <summary>
/// A trigger for which records may still wait. The <see cref="ContractTable"/> keeps a note of it beside the contract of its
/// state, because a rollback drops the index. While the note exists, a build without the trigger must not remove a member.
/// </summary>
/// <remarks>
/// The note is a record of its own, with the provider <c>trigger/NAME</c>. Release 0.7.0 takes it for a state that it does
/// not declare, so the note also outlasts a rollback to that release.
/// </remarks>
internal readonly record struct TriggerRecord(string GrainType, string StateName, string Name)
{
    private const string Kind = "trigger";

    private static readonly byte[] Record = new CatalogContract([0], [], default).Encode();

    /// <summary>The value of <c>CatalogChanges</c> with which a build without the trigger gives the waiting records up.</summary>
    public string Permit => DataNames.Of(Kind, Name);

    private StateAddress Address => new(GrainType, StateName, Permit);

    public static List<TriggerRecord> AllIn(CatalogContracts noted) =>
    [
        .. from address in noted.States.Keys
           let provider = DataNames.Split(address.Provider)
           where provider.Kind == Kind
           select new TriggerRecord(address.GrainType, address.StateName, provider.Name),
    ];

    public bool IsOf(StateAddress state) => state.GrainType == GrainType && state.StateName == StateName;

    /// <summary>Returns the change that writes or removes this note; null if none is needed.</summary>
    public ContractTable.Change? ToChange(CatalogContracts noted, bool mayWait) => noted.States.ContainsKey(Address) == mayWait
        ? null
        : new(ContractTable.KeyOf(Address), mayWait ? Record : default);

    /// <summary>Adds a break to the verdict of a new build that lacks this trigger, if the build removes a member.</summary>
    /// <remarks>After a rollback, such a build has a break of its own. The remedy may then be the trigger, so the text names it.</remarks>
    public ContractVerdict Judge(ContractVerdict verdict)
    {
        var lack = $"lacks the trigger '{Name}', for which records may still wait. Run a build with that trigger until 'status' "
            + "shows that no state waits for it.";
        return verdict switch
        {
            _ when !IsOf(verdict.Own.Address) => verdict,
            { Break: { } other } => verdict with { Break = other with { Text = $"It {lack} Also: {other.Text}" } },
            { Removed: { } members } => verdict with { Break = new(verdict.Own.Hash, Permit, $"It removes {members}, and {lack}") },
            _ => verdict,
        };
    }

    /// <summary>For a build that lacks this trigger, and starts all the same.</summary>
    public string DescribeDropped() =>
        $"This build lacks the trigger '{Name}', for which the state '{StateName}' of some '{GrainType}' grains may still wait. "
        + "These grains are not called, and no member of that state should be removed. To give those calls up, add "
        + $"'{Permit}' to {nameof(RaftReplicationOptions.CatalogChanges)}.";
}
