using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Contracts;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Cluster.Catalog;

/// <summary>The names in the settings and attributes of silos.</summary>
internal interface IClaimSource
{
    /// <summary>The claims of this silo. The service is the first, and a group comes before the providers that use it.</summary>
    IReadOnlyList<CatalogEntry> Own { get; }

    /// <summary>Returns the keys (<see cref="CatalogRules.KeysOf"/>) of all active silos; null while some are unknown.</summary>
    IReadOnlySet<string>? ReadAll();
}

/// <summary>
/// Compares this silo with the catalog, and registers its new names. A conflict stops a silo that starts. A silo that runs
/// already, or that had to start without a leader, refuses the calls for that name instead.
/// </summary>
/// <param name="host">Null on a silo without a replica.</param>
internal sealed partial class CatalogCheck(
    DataRoutes routes,
    IClaimSource claims,
    IOptions<RaftReplicationOptions> options,
    KnownSets sets,
    BreakPolicy policy,
    [SiloClock] TimeProvider time,
    ILoggerFactory loggers,
    IServiceProvider services,
    ILocalReplicas? host = null,
    ShardReplicas? shards = null) : ICatalogCheck
{
    private const int MaxChangeBytes = 256 << 10;

    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(50);

    /// <summary>How long a start waits for a group that has not answered so far, or for a new cluster's version.</summary>
    private static readonly TimeSpan ShortWait = TimeSpan.FromSeconds(5);

    /// <summary>When the catalog is created, silos whose settings fit the stored data have this much time to register first.</summary>
    private static readonly TimeSpan Precedence = TimeSpan.FromSeconds(10);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Catalog);
    private readonly RecordSearch _records = new(routes, time);

    /// <summary>The permits that could not be used, with the reason.</summary>
    private readonly ConcurrentDictionary<string, string> _refused = [];

    /// <summary>The providers whose new serializer was reported.</summary>
    private readonly ConcurrentDictionary<string, bool> _warned = [];
    private volatile bool _hasBegun;
    private volatile bool _hasUnwritten;
    private bool _hasAgreed;
    private long? _writableSince;

    /// <summary>True if a check may change something, although the catalog is unchanged.</summary>
    public bool IsDue => !routes.View.IsConfirmed || (_hasUnwritten && CanWrite(routes.View.Catalog));

    /// <summary>Null on a silo without a replica.</summary>
    public LocalData? Data => field ??= host is null || shards is null ? null : new(host, shards, sets, options.Value);

    private RaftGroup? Replica => host?.Find(ReplicationGroups.Default);

    private SiloClaims Silo => new(claims.Own)
    {
        HasReplicas = host is not null,
        IsStarting = !_hasAgreed,
        Permits = [.. options.Value.CatalogChanges.Except(_refused.Keys)],
    };

    /// <summary>Stops a silo before it creates and waits for shard sets. Sends a request only if the local copy shows a conflict.</summary>
    /// <exception cref="ReplicationConfigurationException">The silo contradicts the catalog.</exception>
    public async Task RefuseEarlyAsync(CancellationToken cancellationToken)
    {
        // The shard maps report another number of shards. They also know about restored sets.
        if (Replica?.GetStatus().Leader is null || CatalogRules.Compare(ReadLocal(), Silo).Conflicts.All(conflict => conflict.IsOfCount))
            return;
        try
        {
            var catalog = await routes.ReadCatalogAsync(cancellationToken).ConfigureAwait(false);
            Refuse([.. CatalogRules.Compare(catalog, Silo).Conflicts.Where(conflict => !conflict.IsOfCount)]);
        }
        catch (ReplicationUnavailableException)
        {
            // StartAsync tries again.
        }
    }

    /// <summary>The check before the silo serves. Without an answer of the group, the first call that needs a leader repeats it.</summary>
    /// <exception cref="ReplicationConfigurationException">The silo contradicts the catalog.</exception>
    public async Task StartAsync(CancellationToken cancellationToken)
    {
        var local = ReadLocal();
        var verdict = CatalogRules.Compare(local, Silo);
        routes.View = new(local, verdict.Conflicts, IsConfirmed: local.Version > 0 && verdict is { Conflicts: [], Writes: [] });
        _hasBegun = true;
        var group = routes.ClientOf(ReplicationGroups.Default);
        if (!group.HasLeader && verdict.Conflicts.Count == 0)
            return;
        var limit = group.Incarnation is not null && options.Value.CatchUpTimeout > ShortWait ? options.Value.CatchUpTimeout : ShortWait;
        if (await TryCheckAsync(limit, cancellationToken).ConfigureAwait(false))
            Refuse(routes.View.Conflicts);
    }

    public async Task CheckAsync()
    {
        while (_hasBegun)
        {
            var catalog = await routes.ReadCatalogAsync(CancellationToken.None).ConfigureAwait(false);
            var switches = await FindNewSerializersAsync(catalog).ConfigureAwait(false);
            var canWrite = CanWrite(catalog);
            var (conflicts, writes, isComplete) = Compare(catalog, canWrite);
            conflicts = [.. conflicts, .. switches];
            _hasUnwritten = !isComplete || (conflicts.Count == 0 && writes.Count > 0);
            if (conflicts.Count == 0 && writes.Count > 0 && canWrite && await TryWriteAsync(catalog, writes).ConfigureAwait(false))
                continue;
            foreach (var conflict in conflicts.Select(conflict => conflict.ToString())
                .Except(routes.View.Conflicts.Select(known => known.ToString())))
                LogConflict(conflict);
            _hasAgreed |= conflicts.Count == 0;
            routes.View = new(catalog, conflicts);
            return;
        }
    }

    /// <summary>Returns a conflict for each provider with data that gets a serializer which it has never had.</summary>
    private async Task<List<CatalogConflict>> FindNewSerializersAsync(CatalogContent catalog)
    {
        List<CatalogConflict> conflicts = [];

        // The records that appear after the agreement may be this silo's own.
        foreach (var claim in _hasAgreed ? [] : claims.Own)
        {
            if (catalog.Find(claim.Name) is not { } entry || !CatalogRules.ChangesSerializer(entry, claim))
                continue;
            var conflict = new CatalogConflict(claim, entry.Places, entry.Generation) { FormerSerializers = entry.Serializers };
            if (options.Value.CatalogChanges.Contains(conflict.Permit) || Data?.IsEmpty(catalog.Locate(entry)) == true
                || !await _records.MayHaveAnyAsync(claim.Name, CancellationToken.None).ConfigureAwait(false))
                continue;
            if (await policy.RefusesAsync(CancellationToken.None).ConfigureAwait(false))
                conflicts.Add(conflict);
            else if (_warned.TryAdd(claim.Name, true))
                LogNewSerializer(conflict);
        }

        return conflicts;
    }

    private void Refuse(IReadOnlyList<CatalogConflict> conflicts)
    {
        if (conflicts.Count == 0)
            return;
        var lines = string.Join(Environment.NewLine, conflicts.Select((conflict, i) => conflict.Describe(i)).Concat(_refused.Values));
        throw new ReplicationConfigurationException($"This silo would not find its data, so it does not start. {lines}");
    }

    private (IReadOnlyList<CatalogConflict> Conflicts, IReadOnlyList<CatalogEntry> Writes, bool IsComplete) Compare(
        CatalogContent catalog, bool canWrite)
    {
        if (canWrite)
            _writableSince ??= time.GetTimestamp();
        var looks = !_hasAgreed || (_writableSince is { } since && time.GetElapsedTime(since) < Precedence);
        var silo = looks && Data is { } data ? Silo with { FindElsewhere = claim => data.FindElsewhere(claim, claims.Own) } : Silo;

        // The first catalog also gets the providers that only other silos have, or none. Then their data is checked too.
        if (catalog.Version == 0 && canWrite && Data is { } stored)
            silo = silo with { Claims = [.. silo.Claims.UnionBy(stored.FindProviders(), claim => claim.Name)] };
        var (conflicts, writes) = CatalogRules.Compare(catalog, silo);

        // Data in another place may have been left there long ago. So it never stops a silo that serves already.
        return _hasAgreed
            ? ([.. conflicts.Where(conflict => conflict.Generation > 0)], writes, conflicts.All(conflict => conflict.Generation > 0))
            : (conflicts, writes, true);
    }

    /// <summary>The silos with replicas create the catalog, because only they know which providers have data.</summary>
    private bool CanWrite(CatalogContent catalog) => catalog.Version > 0 || Replica is not null;

    /// <returns>False if the group will never accept the change.</returns>
    private async Task<bool> TryWriteAsync(CatalogContent catalog, IReadOnlyList<CatalogEntry> writes)
    {
        var left = Math.Min(MaxChangeBytes, options.Value.MaxCommandBytes / 2);
        var change = new CatalogChange { Put = { writes.TakeWhile((entry, i) => (left -= entry.CalculateSize()) >= 0 || i == 0) } };
        try
        {
            if (!await TryPrepareAsync(catalog, change).ConfigureAwait(false))
                return true;
            var group = routes.ClientOf(ReplicationGroups.Default);
            var result = await group.ProposeAsync(CatalogTable.Change(catalog, change), CancellationToken.None).ConfigureAwait(false);
            foreach (var entry in change.Put.Where(entry => result.Status == CommandStatus.Ok
                && catalog.Find(entry.Name)?.Generation < entry.Generation))
                LogChanged(entry.Name, entry.Places);
            return true;
        }
        catch (ReplicationOutcomeUnknownException error)
        {
            // The caller's own write has not begun.
            throw new ReplicationUnavailableException("The catalog has not confirmed the names of this silo in time.", error);
        }
        catch (Exception error) when (error is ArgumentException or OperationRejectedException)
        {
            _hasUnwritten = false;
            LogNotRegistered(change.Put[0].Name, error.Message);
            return false;
        }
    }

    /// <summary>A permit has the same conditions as <c>catalog set</c>.</summary>
    /// <returns>False if a permit was refused. The next comparison reports its conflict.</returns>
    private async Task<bool> TryPrepareAsync(CatalogContent catalog, CatalogChange change)
    {
        foreach (var next in change.Put)
        {
            if (catalog.Find(next.Name) is not { } entry || entry.Generation == next.Generation || DataKinds.Of(next.Name) is not { } kind)
                continue;
            try
            {
                // The same change may register the new place.
                var groups = change.Put.Where(other => DataNames.KindOf(other.Name) == DataNames.Group);
                var known = new CatalogContent(catalog.Version, catalog.Entries.UnionBy(groups, other => other.Name));
                await kind.PrepareSetAsync(known, next, services, CancellationToken.None).ConfigureAwait(false);
            }
            catch (Exception error) when (error is ArgumentException or ReplicationConfigurationException or OperationRejectedException)
            {
                _refused[new CatalogConflict(next, entry.Places, entry.Generation).Permit] = error.Message;
                LogConflict(error.Message);
                return false;
            }
        }

        return true;
    }

    private async Task<bool> TryCheckAsync(TimeSpan limit, CancellationToken cancellationToken)
    {
        using var deadline = new CancellationTokenSource(limit, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, cancellationToken);
        try
        {
            // A new cluster serves with the newest version. A slow upgrade is awaited longer than a missing founder.
            var began = time.GetTimestamp();
            while (Replica?.Replica?.Versions is { UpgradesAtOnce: true } versions
                && time.GetElapsedTime(began) < (versions.Obstacles.Count == 0 ? limit : ShortWait) / 2)
                await Task.Delay(RetryDelay / 5, time, either.Token).ConfigureAwait(false);
            while (true)
            {
                try
                {
                    await routes.RefreshAsync(either.Token).ConfigureAwait(false);
                    return true;
                }
                catch (ReplicationUnavailableException)
                {
                    await Task.Delay(RetryDelay, time, either.Token).ConfigureAwait(false);
                }
            }
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            LogUnchecked(limit);
            return false;
        }
    }

    private CatalogContent ReadLocal() => CatalogTable.ReadLocal(Replica);

    [LoggerMessage(Level = LogLevel.Error, Message = "This silo contradicts the catalog, and refuses the calls for this data. {Conflict}")]
    private partial void LogConflict(string conflict);

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "The catalog has '{Name}' in {Places} now, as CatalogChanges allows. Remove that setting: it has no further effect.")]
    private partial void LogChanged(string name, IEnumerable<string> places);

    [LoggerMessage(Level = LogLevel.Warning, Message = "'{Name}' and later names cannot be added to the catalog, so they are not checked. {Reason}")]
    private partial void LogNotRegistered(string name, string reason);

    [LoggerMessage(Level = LogLevel.Warning, Message = "{Conflict}")]
    private partial void LogNewSerializer(CatalogConflict conflict);

    [LoggerMessage(Level = LogLevel.Information, Message =
        "The catalog could not be read within {Timeout}. The silo starts, and compares its settings when the group 'default' answers.")]
    private partial void LogUnchecked(TimeSpan timeout);
}
