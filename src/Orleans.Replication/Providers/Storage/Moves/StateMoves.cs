using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Stores;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage.Moves;

/// <summary>
/// What moves from and to other stores add to the calls of a storage provider. Every provider has this, because a move also
/// concerns silos without its setting. Without a move, it sends no request.
/// </summary>
internal sealed class StateMoves
{
    private readonly MovedRows _rows;
    private readonly MoveMark _inMark;
    private readonly MoveMark _outMark;
    private readonly StatesMoveIn? _in;
    private readonly StatesMoveOut? _out;

    /// <param name="name">The name of the storage provider.</param>
    public StateMoves(IServiceProvider services, string name)
    {
        _rows = RowsOf(services, name);
        var routes = _rows.Records.Route.Routes;
        (_inMark, _outMark) = (new(routes, NameOf(DataNames.MoveIn, name)), new(routes, NameOf(DataNames.MoveOut, name)));
        _in = services.GetKeyedService<StatesMoveIn>(_inMark.Name);
        _out = services.GetKeyedService<StatesMoveOut>(_outMark.Name);
    }

    /// <summary>True if the provider has or had a move. Valid after a call of the group has returned, or after <see cref="ConfirmAsync"/>.</summary>
    public bool Exist => _in is not null || _out is not null || _inMark.Exists || _outMark.Exists;

    private bool IsCopied => _in?.IsCopied ?? _inMark.IsCopied;

    public static string NameOf(string direction, string name) => DataNames.Of(direction, DataNames.Of(DataNames.Storage, name));

    public static MovedRows RowsOf(IServiceProvider services, string name)
    {
        var group = services.GetRequiredService<IOptionsMonitor<RaftGrainStorageOptions>>().Get(name).Group;
        var route = services.GetRoute(DataNames.Storage, name, group);
        return new(name, new(services, route, GrainStorageTable.TableName), new(route.Routes, NameOf(DataNames.MoveIn, name)));
    }

    /// <exception cref="OrleansConfigurationException">The silo has no such provider.</exception>
    public static IServiceProvider Require(IServiceProvider services, string name) =>
        services.GetServices<ProviderClaim>().Any(claim => claim.Name == DataNames.Of(DataNames.Storage, name))
            ? services
            : throw new OrleansConfigurationException($"States cannot move in or out of '{name}'. Add that provider with AddRaftGrainStorage.");

    public Task ConfirmAsync(CancellationToken cancellationToken) => _inMark.ConfirmAsync(isWrite: true, cancellationToken);

    /// <summary>Creates the record of a state that has none, if the old store has or had a row for it.</summary>
    /// <param name="canRead">Returns true if a payload can be deserialized as the state's type.</param>
    /// <returns>False if the state is certainly new.</returns>
    /// <exception cref="ReplicationException">Whether the old store has a row is unknown.</exception>
    public async Task<bool> AdoptAsync(StateId state, Func<byte[], ValueTask<bool>> canRead, CancellationToken cancellationToken)
    {
        if (_in is not null)
        {
            await _in.BeginAsync(cancellationToken).ConfigureAwait(false);
            _in.RequireSameKeys();
        }

        // This order matters: a row that is missing after the copy is complete does not exist.
        var (format, isCopied) = (_inMark.KeyFormat, IsCopied);
        if (format is null)
            return false;
        var key = OldKeys.Of(format, state);
        var row = await _rows.FindAsync(key, cancellationToken).ConfigureAwait(false);
        if (row is null)
        {
            if (!isCopied && _in is null)
                throw new ReplicationConfigurationException(_inMark.MissingSetting);
            if (isCopied || !await _in!.ReadThroughAsync(key, cancellationToken).ConfigureAwait(false))
                return false;
            row = await _rows.FindAsync(key, cancellationToken).ConfigureAwait(false);
        }

        if (row is not null)
            await _rows.AdoptAsync(state, row, canRead, cancellationToken).ConfigureAwait(false);
        return true;
    }

    /// <summary>Runs before a write or a clear.</summary>
    public Task PrepareAsync(CancellationToken cancellationToken) => _out?.BeginAsync(cancellationToken) ?? Task.CompletedTask;

    /// <summary>
    /// True if a clear must leave a record. Otherwise a late copy would bring the state back, or the target would keep it.
    /// </summary>
    public async Task<bool> NeedsTombstoneAsync(StateId state, CancellationToken cancellationToken) => _outMark.Exists || (IsCopied
        ? await _rows.FindAsync(state, cancellationToken).ConfigureAwait(false) is not null
        : _in is not null || _inMark.Exists);

    /// <summary>Runs after a write, a clear, or an adoption.</summary>
    /// <exception cref="ReplicationOutcomeUnknownException">The target of a move out lacks the write.</exception>
    public async Task FinishAsync<T>(StateId state, bool isClear, CancellationToken cancellationToken)
    {
        if (_out is not null)
            await _out.FollowAsync<T>(state, cancellationToken).ConfigureAwait(false);
        try
        {
            // A clear in the old store would have removed the payload for all grains with this old key.
            if (isClear && await _rows.FindAsync(state, cancellationToken).ConfigureAwait(false) is { Payload: not null } row && row.Owner == state)
                await _rows.PutAsync([row with { Payload = null, IsShared = false, Expected = null }], cancellationToken).ConfigureAwait(false);
        }
        catch (ReplicationException)
        {
            // The state is cleared. Its owner never reads the payload again.
        }
    }
}
