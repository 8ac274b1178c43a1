using static Orleans.ServiceLifecycleStage;

namespace Orleans.Replication.Lifecycle;

/// <summary>
/// The steps that replication adds to the lifecycle of a silo. A start runs them from top to bottom, and a stop from bottom to top.
/// After a failed start, only the steps that were reached stop. Steps with the same number run at the same time.
/// </summary>
/// <remarks>
/// Orleans' own stages are used too. Background work runs in <see cref="Active"/>. <see cref="Last"/> completes the start, and is the
/// first to notice a stop.
/// </remarks>
internal static class ReplicationStages
{
    /// <summary>Start: refuses a port that is in use, before a replica opens its files.</summary>
    public const int PortCheck = Host - 2;

    /// <summary>Start: work that runs beside the start of the replicas.</summary>
    public const int BesideHost = Host - 1;

    /// <summary>Start: opens the replicas, before anything uses a group. Stop: closes them.</summary>
    public const int Host = RuntimeInitialize - 1_000;

    /// <summary>Start: watches the data folder. Stop: waits for other stopping silos that still need this replica.</summary>
    public const int AfterHost = Host + 1;

    /// <summary>Stop: keeps the replicas running while votes move. All of Orleans has stopped by then.</summary>
    public const int Handover = Host + 2;

    /// <summary>Stop: comes directly before Orleans writes that the silo is dead. A failed start passes it too.</summary>
    public const int BeforeDead = RuntimeInitialize + 2;

    /// <summary>Start: Orleans has read the membership table, and has not joined. Stop: releases the activation lease.</summary>
    public const int BeforeJoin = RuntimeGrainServices + 1;

    /// <summary>Start: takes the activation lease and renews it, before the first activation.</summary>
    public const int LeaseRenewal = BeforeJoin + 1;

    /// <summary>Start: the checks begin. They may read much data, so a slow start does not count as stuck from here on.</summary>
    public const int ChecksBegin = CatchUp - 2;

    /// <summary>Start: refuses what the catalog already shows to be wrong, without waiting for the other groups.</summary>
    public const int EarlyChecks = CatchUp - 1;

    /// <summary>
    /// Start: waits until the replicas have all acknowledged writes. The silo has joined the membership table, and no application
    /// service or call has read from the replicas yet.
    /// </summary>
    public const int CatchUp = ApplicationServices - 1_000;

    /// <summary>Start: compares the providers, groups and state contracts with the catalog.</summary>
    public const int CatalogChecks = CatchUp + 1;

    /// <summary>Start: the catalog has accepted this build. Work that writes to the cluster begins, and so do the providers' checks.</summary>
    public const int Accepted = CatchUp + 2;

    /// <summary>Start: notes the state contracts of this build.</summary>
    public const int ContractRecorder = CatchUp + 3;

    /// <summary>Start: the checks have passed.</summary>
    public const int ChecksEnd = CatchUp + 10;

    /// <summary>Start: refuses a provider that hides stored data. Other providers have started, and no grain runs yet.</summary>
    public const int HiddenProviderCheck = BeforeValidation - 1;

    /// <summary>Start: comes directly before Orleans validates the connections to all active silos.</summary>
    public const int BeforeValidation = Active - 101;

    /// <summary>Start: each active silo of the membership table has answered, and this silo is not active yet.</summary>
    public const int AfterValidation = BeforeValidation + 2;

    /// <summary>Start: judges the state contracts that need the application's startup tasks. The silo is active, but not ready.</summary>
    public const int AfterStartupTasks = Last - 1;

    /// <summary>Stop: waits for the answers to forwarded calls.</summary>
    public const int ForwardedCalls = AfterDeactivations - 1;

    /// <summary>Stop: the last grain has been deactivated.</summary>
    public const int AfterDeactivations = GrainDeactivation - 1;
}
