using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Records;
using Orleans.Runtime;

namespace Orleans.Replication.Serialization.Kept;

/// <summary>What a save does with a stored member that its class lacks.</summary>
internal enum MemberFate
{
    Keep,

    /// <summary>No build of this cluster has had the member. It is kept too, but its loss refuses no write.</summary>
    KeepIfPossible,
    Drop,
}

/// <summary>What other builds have declared for the objects in one place of a state. This class knows nothing. Thread-safe.</summary>
internal class MemberHistory
{
    public static MemberHistory Unknown { get; } = new();

    /// <returns>Also the name of the member, if it is known.</returns>
    public virtual (MemberFate Fate, string? Name) Find(Type owner, MemberKey member) => (MemberFate.Keep, null);

    /// <summary>Returns the history of the objects in a member; null if nothing within it is ever read.</summary>
    public virtual MemberHistory? Inside(Type owner, MemberKey member) => this;
}

/// <summary>A state of a grain.</summary>
/// <param name="Provider">As in its contract, such as <c>storage/Default</c>.</param>
internal readonly record struct KeptState(GrainId Grain, string Name, string Provider)
{
    /// <summary>Without type arguments, as in a contract.</summary>
    public string GrainType => Grain.Type.ToString()?.Split('[')[0] ?? "";

    /// <summary>The value of <c>CatalogChanges</c> that accepts the loss of a member which cannot be placed.</summary>
    public string Permit => DataNames.AsListItem($"lose-members/{DataNames.Of(GrainType, Name)}");
}

/// <summary>Decides about the unknown members of one state.</summary>
internal sealed record KeptRules(KeptState State, MemberHistory History, bool AcceptsLoss)
{
    public ArgumentException Refuse(string problem) => new(
        $"The state '{State.Name}' of grain {State.Grain} has a stored value that this build lacks, and would lose. {problem} "
        + "Nothing was written. Run a build with that member, or accept such losses with the entry "
        + $"'{State.Permit}' in {DataNames.PermitsOption}.");
}

/// <summary>Finds the rules in the contracts that the cluster has noted.</summary>
internal interface IKeptRules
{
    /// <summary>Uses the replica of this silo, or else an earlier answer. It never waits, so the leader's thread can call it.</summary>
    KeptRules Find(KeptState state);

    /// <summary>Knows each build that has stored anything before the call.</summary>
    /// <exception cref="ReplicationUnavailableException">The group <c>default</c> has not answered.</exception>
    ValueTask<KeptRules> FindAsync(KeptState state, CancellationToken cancellationToken);

    /// <summary>False if no build has declared a member of a replicated state or of its items that a type lacks. Never waits.</summary>
    bool MayHaveOtherMembers(KeptState state, Type stored);
}
