using Orleans.Replication.JsonClasses.Classes;
using Orleans.Replication.JsonClasses.Runs;

namespace Orleans.Replication.JsonClasses.Verdicts;

/// <summary>The only exceptions to the rules. Add one only together with its description in the manual.</summary>
internal static class Limits
{
    private const string Counter = "A private 1 that a callback increments looks like a sum, and stays 1";
    private const string BuiltFlag = "A private flag 'already built' is read, as in 0.5.0";
    private const string SkippedId = "Plain Orleans skips an $id behind a private setter, as in a record of 0.5.0";
    private const string Converted = "A converter meets an unknown name, so an object behind a private setter is replaced";

    public static readonly string[] All = [Counter, BuiltFlag, SkippedId, Converted];

    /// <returns>Null unless limits explain each wrong member. No limit allows an exception.</returns>
    public static string? Find(Trial trial, Job pair)
    {
        if (trial.ErrorOf(pair) is not null || trial.Outcomes[pair].Seen[^1] != trial.WrittenBy(pair.Writer).Seen[^1])
            return null;
        var limits = trial.Suspects(pair).Select(member => Find(trial, pair, member)).ToList();
        return limits.Contains(null) ? null : limits[0];
    }

    private static string? Find(Trial trial, Job pair, Member member) => pair.Reader switch
    {
        Build.Current when member is { Kind.Name: DerivedKinds.Counter, HasPrivateSetter: true, Change: "= 1" } => Counter,
        Build.Current when member is { Kind.Name: DerivedKinds.BuiltFlag, HasPrivateSetter: true, Change: not "" } => BuiltFlag,
        Build.Current when trial.Class is { Conversion: not Conversion.None, Edit: Edit.RemovedMember }
            && (member.HasPrivateSetter || member.Kind.Beside.Contains("private set")) => Converted,
        Build.Plain when member is { Kind.Name: DerivedKinds.Selection or ObjectKinds.InitialAlias, IsBelow: true }
            && KeepsOrder(trial.Class) && !trial.IsRight(new(Build.Frozen, Build.Plain)) => SkippedId,
        _ => null,
    };

    /// <summary>True if a writer may not move the objects behind private setters to the end of the record.</summary>
    private static bool KeepsOrder(StateClass state) => state.Constructor is not (Constructor.None or Constructor.PrivateEmpty)
        || state.Members.Any(member => member.Setter is Setter.Code or Setter.PrivateCode || member.Kind.Beside.Contains("set =>"));
}
