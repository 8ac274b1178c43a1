using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Catalog;
using Orleans.Replication.Cluster.Sites;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>Why an index or a feed may lack states that grains have stored.</summary>
/// <param name="IsCertain">False if a wrapper of the storage may still pass them on.</param>
internal sealed record HiddenProvider(string Reason, bool IsCertain);

/// <summary>Finds out whether the grains of this silo store a state where its index or its feed looks for it.</summary>
internal sealed class HiddenStates
{
    private readonly Dictionary<DeclaredState, ProviderProbe> _probes = [];

    /// <remarks>It is created before any grain, so that each read of a state counts.</remarks>
    public HiddenStates(DeclaredRules own, GrainClasses classes, IServiceProvider services)
    {
        foreach (var state in own.Indexes.Select(index => index.State).Concat(own.Feeds.Select(feed => feed.State)))
        {
            var source = state.Source;
            if (classes.Find(source.GrainType) is null || services.GetKeyedService<ProviderProbe>(source.Provider) is not { } probe)
                continue;
            _probes[state] = probe;
            probe.States.Expect(source.GrainType, source.StateName);
        }
    }

    /// <param name="reader">"index" or "feed".</param>
    /// <returns>Null if they do.</returns>
    public async Task<HiddenProvider?> FindAsync(DeclaredState state, string reader, CancellationToken cancellationToken)
    {
        var (type, name, provider) = (state.Source.GrainType, state.Source.StateName, state.Source.Provider);
        if (!_probes.TryGetValue(state, out var probe) || !probe.HasOther || probe.States.HasArrived(type, name))
            return null;
        if (probe.OrleansProvider is { } other)
        {
            return new(
                $"Grains get {other} in place of '{provider}', so the {reader} lacks their states. The last registration with a "
                + $"name wins. Remove the other one, or the {reader}.",
                IsCertain: true);
        }

        if (await probe.FindRenamedAsync(type, name, cancellationToken).ConfigureAwait(false) is var (storedType, storedName))
        {
            return new(
                $"A wrapper of '{provider}' stores the {state.Source} as '{storedName}' of '{storedType}', so the {reader} lacks "
                + $"those states. Let the wrapper keep both names, or remove the {reader}.",
                IsCertain: true);
        }

        return probe.States.HasArrived(type, name) ? null : new(
            $"Grains get another class in place of '{provider}', and no read of the {state.Source} has passed through it yet. "
            + "If that class stores it elsewhere, queries lack those states.",
            IsCertain: false);
    }
}
