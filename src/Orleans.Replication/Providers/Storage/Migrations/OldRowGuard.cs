using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.ProviderSupport;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage.Migrations;

/// <summary>Fails a grain that would start empty because its row is not where it reads, until an operator accepts that.</summary>
internal sealed class OldRowGuard(IServiceProvider services) : IOldRowGuard
{
    /// <summary>True while any storage provider of this silo moves in.</summary>
    public bool IsAnyMovingIn => Array.Exists(Providers, static moves => moves.IsMovingIn);

    /// <summary>All storage providers of this silo.</summary>
    public StateMigrations[] Providers => field ??=
    [
        .. services.GetServices<ProviderClaim>().Select(claim => DataNames.Split(claim.Name)).Distinct()
            .Where(claim => claim.Kind == DataNames.Storage).Select(claim => StateMigrations.Of(services, claim.Name)),
    ];

    public async Task RequireNoRowAsync(GrainId grain, string stateName)
    {
        foreach (var moves in Providers.Where(moves => moves.HasMoveIn))
        {
            if (!moves.Declarations.Of(grain.Type).Any(state => state.StateName == stateName && state.Storage == moves.Provider))
            {
                await AskOtherAsync(moves, new(grain, stateName), CancellationToken.None).ConfigureAwait(false);
                continue;
            }

            await (moves.In?.PrepareReadAsync(CancellationToken.None) ?? Task.CompletedTask).ConfigureAwait(false);
            if (moves is { In: null, IsMovingIn: true })
                throw new ReplicationConfigurationException(moves.InMark.MissingSetting);
            await RequireNotStrandedAsync(moves, new(grain, stateName), CancellationToken.None).ConfigureAwait(false);
            await RequireNotMistakenAsync(moves, new(grain, stateName), CancellationToken.None).ConfigureAwait(false);
        }
    }

    /// <summary>The same for a state of grain storage that has neither a record nor a row.</summary>
    public async Task RequireNoRowAsync(StateMigrations own, StateId state, CancellationToken cancellationToken)
    {
        await RequireNotMistakenAsync(own, state, cancellationToken).ConfigureAwait(false);
        foreach (var moves in Providers.Where(moves => !own.HasMoveIn || moves.Store != own.Store))
            await AskOtherAsync(moves, state, cancellationToken).ConfigureAwait(false);
    }

    private static async Task AskOtherAsync(StateMigrations moves, StateId state, CancellationToken cancellationToken)
    {
        try
        {
            if (moves.IsMovingIn)
                await RequireNotStrandedAsync(moves, state, cancellationToken).ConfigureAwait(false);
        }
        catch (ReplicationUnavailableException)
        {
            // The store of another provider must not stop this one. Its move lists the row, if there is one.
        }
    }

    private static async Task RequireNotStrandedAsync(StateMigrations moves, StateId state, CancellationToken cancellationToken)
    {
        var key = OldKeys.Of(moves.Placement.Format, state);
        if (await JudgeAsync(moves, key, cancellationToken).ConfigureAwait(false) is { IsStranded: true, Fault: { } fault })
            await RequireAcceptedAsync(moves, state, fault, cancellationToken).ConfigureAwait(false);
    }

    private static async Task RequireNotMistakenAsync(StateMigrations moves, StateId state, CancellationToken cancellationToken)
    {
        if (moves.IsMovingIn && moves.Placement is { Format: not OldKeys.AdoNet } placement
            && OldKeys.Mistaken(placement.Format, state) is { } key && placement.IsMistaken(key)
            && await JudgeAsync(moves, key, cancellationToken).ConfigureAwait(false) is { Fault: { } fault })
            await RequireAcceptedAsync(moves, state, fault, cancellationToken).ConfigureAwait(false);
    }

    /// <returns>Null if there is no such row.</returns>
    private static async Task<RowVerdict?> JudgeAsync(StateMigrations moves, byte[] key, CancellationToken cancellationToken)
    {
        var source = moves.IsMovingIn ? moves.In : null;
        if (await moves.Rows.FindAsync(key, cancellationToken).ConfigureAwait(false) is { } row)
            return (await moves.Review.JudgeAsync([row], cancellationToken).ConfigureAwait(false))[0];
        return source is not null && await source.ReadOldAsync(key, cancellationToken).ConfigureAwait(false) is { } payload
            ? await moves.Placement.JudgeAsync(key, payload, cancellationToken).ConfigureAwait(false)
            : null;
    }

    private static async Task RequireAcceptedAsync(StateMigrations moves, StateId state, RowKind fault, CancellationToken cancellationToken)
    {
        var name = moves.InMark.Name;
        if (moves.InMark.Exists
            && (await MigrationTable.ReadAsync(moves.Routes, name, cancellationToken).ConfigureAwait(false)).HasAccepted(fault, moves.Store))
            return;
        throw new ReplicationConfigurationException(
            $"The {state} would start empty, although it has a row from the old store. {fault.Text}. {fault.Remedy} To let such grains "
            + $"start empty instead, run 'stores compare' for {DataNames.ForShell(name)}, and 'stores accept' when it lists them.");
    }
}
