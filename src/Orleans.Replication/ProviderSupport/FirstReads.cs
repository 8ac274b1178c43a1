using System.Diagnostics.CodeAnalysis;
using Orleans.Core.Internal;
using Orleans.Metadata;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.ProviderSupport;

/// <summary>
/// The command that has entered an activation into a Raft directory. It follows each write to its group that was
/// acknowledged before. So it serves as the read barrier for the states that the activation loads (SAFETY 35).
/// </summary>
/// <param name="Routes">The silo's routes.</param>
/// <param name="Catalog">The catalog that the silo had before it sent the command.</param>
/// <param name="Group">The group of the entry, by that catalog.</param>
/// <param name="Version">The version of the entry.</param>
internal sealed record Registration(DataRoutes Routes, CatalogContent Catalog, string Group, long Version)
{
    /// <summary>Reads a record from this silo's replica, if that is known to have all writes from before the registration.</summary>
    /// <returns>False if the caller must ask the leader.</returns>
    public bool TryFind(IGroupClient client, string table, ReadOnlySpan<byte> key, out StateRecord? record)
    {
        record = null;

        // The catalog comes last, because it must be the one that has chosen the replica.
        return client.LocalReplica is { } replica && IsInGroupOf(replica) && IsCatalogUnchanged()
            && replica.TryFindApplied(table, key, Version, out record);
    }

    private bool IsInGroupOf(LocalGroupClient replica) => replica.Name == Group;

    /// <summary>A move, or a migration from another store, may put earlier writes into the group after the registration.</summary>
    private bool IsCatalogUnchanged() => Routes.View.Catalog.Version == Catalog.Version;
}

/// <summary>
/// Passes the <see cref="Registration"/> of an activation from the directory to grain storage. It counts only while Orleans
/// loads the states before <c>OnActivateAsync</c>, and once for each state. This is a component of the activation.
/// </summary>
internal sealed class FirstReads : ILifecycleObserver
{
    // The lock guards the fields below it. A registration ends outside the turns of its activation.
    private readonly Lock _lock = new();
    private Registration? _registration;
    private string[] _readStates = [];
    private bool _hasEnded;

    /// <summary>Returns null if the silo has no Raft directory. Call it in a turn of the activation.</summary>
    public static FirstReads? Of(IGrainContext? activation) => activation?.GetComponent<FirstReads>();

    public void OnRegistered(Registration registration)
    {
        lock (_lock)
            _registration = _hasEnded ? null : registration;
    }

    /// <summary>Returns the registration for the first read of a state, and null for any other read.</summary>
    public Registration? Take(string stateName)
    {
        lock (_lock)
        {
            if (_registration is null || _readStates.Contains(stateName))
                return null;
            _readStates = [.. _readStates, stateName];
            return _registration;
        }
    }

    /// <summary>Runs when all states are loaded.</summary>
    public Task OnStart(CancellationToken cancellationToken = default)
    {
        lock (_lock)
        {
            _hasEnded = true;
            _registration = null;
            _readStates = [];
        }

        return Task.CompletedTask;
    }

    public Task OnStop(CancellationToken cancellationToken = default) => Task.CompletedTask;

    /// <summary>Gives each new activation its component.</summary>
    internal sealed class Configurator : IConfigureGrainContextProvider, IConfigureGrainContext
    {
        public bool TryGetConfigurator(
            GrainType grainType, GrainProperties properties, [NotNullWhen(true)] out IConfigureGrainContext? configurator)
        {
            configurator = this;
            return true;
        }

        public void Configure(IGrainContext context)
        {
            // Other kinds of contexts are not registered, and may have no lifecycle.
            if (context is not IGrainManagementExtension)
                return;
            var reads = new FirstReads();
            context.SetComponent(reads);
            context.ObservableLifecycle.Subscribe(nameof(FirstReads), GrainLifecycleStage.SetupState + 1, reads);
        }
    }
}
