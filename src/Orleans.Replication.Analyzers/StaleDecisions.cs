using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.Operations;

namespace Orleans.Replication.Analyzers;

/// <summary>A call that changes a state without a check of its own.</summary>
internal sealed class UncheckedChange(IInvocationOperation call, ISymbol state)
{
    public IInvocationOperation Call => call;

    /// <summary>The parameter, variable or member through which the state may have been read.</summary>
    public ISymbol State => state;

    /// <summary>The argument that must not be computed from a read.</summary>
    public IOperation? Value { get; set; }

    public bool IsWrongAfterRead { get; set; }

    public bool IsWrongAfterCondition { get; set; }
}

/// <summary>Finds the changes in a file that rest on an earlier read of their state.</summary>
internal sealed class StaleDecisions(SourceFile file, Copies copies)
{
    /// <summary>The most changes of a method that are checked at each of its calls.</summary>
    private const int MaxChangesOfMethod = 16;

    /// <summary>Returns each call that makes such a change, itself or through a method of the same class.</summary>
    public IEnumerable<(IInvocationOperation Site, UncheckedChange Change)> Among(IEnumerable<UncheckedChange> changes)
    {
        // A change that is wrong for every caller is reported only in its own method.
        var byFault = changes.ToLookup(change => RestsOnRead(change, change.Call));
        var byMethod = byFault[false].ToLookup(change => file.BodyOf(change.Call).Member, SymbolEqualityComparer.Default);
        var ofCallers =
            from site in file.All<IInvocationOperation>()
            where site.Instance is IInstanceReferenceOperation
            from change in byMethod[site.TargetMethod.OriginalDefinition].Take(MaxChangesOfMethod)
            where RestsOnRead(change, site) || PassesRead(change, site)
            select (Site: site, change);
        return byFault[true].Select(change => (Site: change.Call, change)).Concat(ofCallers)
            .GroupBy(found => found.Site, (_, all) => all.First());
    }

    private bool RestsOnRead(UncheckedChange change, IInvocationOperation site) =>
        (change.Value is { } value && copies.DependsOn(value, change.State))
        || (change.IsWrongAfterRead && copies.IsAfterRead(site, change.State))
        || (change.IsWrongAfterCondition && copies.IsAfterCondition(site, change.State));

    private bool PassesRead(UncheckedChange change, IInvocationOperation site) => change.Value is { } value
        && site.Arguments.Any(argument =>
            copies.DependsOn(argument.Value, change.State) && file.Parameters[value].Any(used => used.IsSame(argument.Parameter)));
}
