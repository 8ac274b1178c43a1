using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Network.Rpc;
using Orleans.Runtime;

namespace Orleans.Replication.Data;

/// <summary>Makes a data command take part in the moves from and to other stores, or refuses it. Lives for one request.</summary>
/// <param name="services">The silo's services; null for a backup.</param>
internal sealed class RunningMigrations(DataMap map, IServiceProvider? services)
{
    private const int MaxParallel = 16;

    private readonly List<Migration> _own = [.. services?.GetServices<Migration>() ?? []];

    /// <summary>Brings the entries of a grain here. Refuses to read all grains while some may be in the old store.</summary>
    public async Task PrepareReadAsync(StateFilter filter, GrainId? grain, CancellationToken cancellationToken)
    {
        foreach (var provider in map.Select(filter.Provider).Select(selected => selected.Name))
        {
            if (grain is { } one && Find(DataNames.MoveIn, provider) is IMigrationIn move)
                await move.FetchAsync(one, filter.Name, cancellationToken).ConfigureAwait(false);
            else
                RequireCopied(provider);
        }
    }

    /// <exception cref="ReplicationUnavailableException">The old store may have entries that match.</exception>
    public void RequireListable(StateFilter filter)
    {
        if (map.Select(filter.Provider).FirstOrDefault(one => IsCopying(one.Name) && MayHave(one.Name, filter.GrainType)) is { } provider)
        {
            throw new ReplicationUnavailableException(
                $"'{DataNames.Of(DataNames.MoveIn, provider.Name)}' has not copied all data yet. List again when it is complete, "
                + $"or set {nameof(StateFilter)}.{nameof(StateFilter.Provider)} to another provider.");
        }
    }

    /// <summary>Brings entries here before they are changed, so that they count as existing.</summary>
    public async Task PrepareChangeAsync(IEnumerable<EntryId> entries, CancellationToken cancellationToken)
    {
        foreach (var same in entries.GroupBy(entry => entry.Provider))
        {
            if (Find(DataNames.MoveOut, same.Key) is { } leaving)
            {
                await leaving.BeginAsync(cancellationToken).ConfigureAwait(false);
            }
            else if (map.Catalog.Find(DataNames.Of(DataNames.MoveOut, same.Key)) is { Name: var name })
            {
                throw new RpcException(FailureKind.Rejected, $"This silo lacks the setting of '{name}', so the target would miss the change. "
                    + $"Ask a silo that has it. If the move is over: orleans-replication catalog forget {DataNames.ForShell(name)}");
            }

            if (Find(DataNames.MoveIn, same.Key) is IMigrationIn move)
                await ForEachAsync(same, move.FetchAsync, cancellationToken).ConfigureAwait(false);
            else
                RequireCopied(same.Key);
        }
    }

    /// <summary>Copies changed entries to the targets. Continues if the tool is gone.</summary>
    /// <exception cref="ReplicationOutcomeUnknownException">A target lacks a change. Its move is no longer complete.</exception>
    public Task FollowAsync(IEnumerable<EntryId> entries) => Task.WhenAll(entries.GroupBy(entry => entry.Provider).Select(same =>
        Find(DataNames.MoveOut, same.Key) is IMigrationOut move ? ForEachAsync(same, move.FollowAsync, CancellationToken.None) : Task.CompletedTask));

    private static Task ForEachAsync(
        IEnumerable<EntryId> entries, Func<GrainId, string, CancellationToken, Task> use, CancellationToken cancellationToken) =>
        Parallel.ForEachAsync(
            entries,
            new ParallelOptions { MaxDegreeOfParallelism = MaxParallel, CancellationToken = cancellationToken },
            (entry, _) => new(use(entry.Grain, entry.Name, cancellationToken)));

    private Migration? Find(string direction, string provider) => _own.Find(move => move.Mark.Name == DataNames.Of(direction, provider));

    /// <summary>False if the grain class declares states, and all are in other Raft providers. Reminders are never declared.</summary>
    private bool MayHave(string provider, GrainType? type)
    {
        if (type is not { } known || provider == DataNames.Reminders)
            return true;
        var name = System.Text.Encoding.UTF8.GetString(DataNames.WithoutArguments(known.AsSpan()));
        return map.Catalog.Entries.Where(entry => entry.GrainType == name).SelectMany(entry => entry.Places).DefaultIfEmpty(provider)
            .Any(place => place == provider || place == DataNames.Outside);
    }

    /// <summary>True while the old store of a provider may have entries that the cluster lacks.</summary>
    public bool IsCopying(string provider) => MigrationMark.IsCopying(map.Catalog.Find(DataNames.Of(DataNames.MoveIn, provider)))
        || Find(DataNames.MoveIn, provider) is { IsCopied: false };

    private void RequireCopied(string provider)
    {
        var name = DataNames.Of(DataNames.MoveIn, provider);
        if (!IsCopying(provider))
            return;
        throw services is null
            ? new IOException($"'{name}' has not copied all data yet in this backup. Use a later backup, or name another --provider.")
            : new RpcException(FailureKind.Rejected, $"'{name}' has not copied all data yet. Wait until 'stores' shows it as complete.");
    }
}
