using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;

namespace Orleans.Replication.Cluster.Migrations;

/// <summary>
/// A move of one provider's data from or to another store, on a silo that has its setting. <see cref="MigrationRunner"/> runs its
/// passes on one silo. That only saves work: two passes at once, or a pass that was paused for long, must do no harm.
/// </summary>
internal abstract class Migration(IServiceProvider services, MigrationMark mark, StoreMoveOptions options)
{
    private const int MaxAttempts = 20;

    /// <summary>How long a call waits for the manifests of silos that have just started, and for old silos that are stopping.</summary>
    protected static readonly TimeSpan SiloWait = TimeSpan.FromSeconds(5);

    protected static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(100);

    private readonly Lock _lock = new();
    private Task _beginning = Task.CompletedTask;
    private volatile bool _isChecked;

    public MigrationMark Mark => mark;

    public StoreMoveOptions Options => options;

    public DataRoutes Routes { get; } = services.GetRequiredService<DataRoutes>();

    public TimeProvider Time { get; } = SiloTime.Of(services);

    public MigrationSilos Silos => MigrationSilos.Read(services, mark.Name);

    /// <summary>Why the last attempt of this silo to begin has failed; null if none has.</summary>
    public string? Refusal { get; private set; }

    /// <summary>Why no pass may run now; null if one may.</summary>
    public virtual string? Obstacle => null;

    /// <summary>The old store in the setting of this silo (<see cref="MigrationMark.StoreOf"/>); empty for a move out.</summary>
    public virtual string Store => "";

    /// <summary>True if the cluster has all rows of this silo's old store. Until then, this silo reads through.</summary>
    public bool IsCopied => mark.HasCopied(Store, KeyFormat);

    /// <summary>True if the move has begun with another store, address or key format.</summary>
    public bool HasOtherStore => mark.Exists && (mark.Store != Store || mark.KeyFormat != KeyFormat);

    protected IServiceProvider Services => services;

    public virtual string? KeyFormat => null;

    /// <summary>Adds the move to the catalog, unless it is there. Callers at the same time share one attempt.</summary>
    /// <exception cref="ReplicationException">The move cannot begin.</exception>
    public Task BeginAsync(CancellationToken cancellationToken)
    {
        if (mark.Exists && (_isChecked || !HasOtherStore))
            return Task.CompletedTask;
        lock (_lock)
        {
            if (_beginning.IsCompleted)
                _beginning = Task.Run(AddMarkAsync, CancellationToken.None);
            return _beginning.WaitAsync(cancellationToken);
        }
    }

    /// <summary>
    /// Begins the move again if this silo has another store. Only the runner does that, so silos with different settings do not
    /// undo each other's work. For the same store at a new address, it costs two passes.
    /// </summary>
    /// <exception cref="ReplicationException">The move cannot begin again.</exception>
    public async Task ReopenAsync(CancellationToken cancellationToken)
    {
        if (!HasOtherStore)
            return;

        // The store may be the target, whose changes must not come back.
        if (mark.IsCopied && MigrationMark.Out(Routes, DataNames.Split(mark.Name).Name) is { Exists: true, Name: var other })
            throw new ReplicationConfigurationException(Refusal = $"'{mark.Name}' cannot begin with another store while '{other}' exists.");
        if (this is IMigrationIn move)
            await move.Clears.KeepDoubtAsync(cancellationToken).ConfigureAwait(false);
        await ResetAsync().ConfigureAwait(false);
        await mark.ReopenAsync(Store, KeyFormat, cancellationToken).ConfigureAwait(false);
    }

    /// <inheritdoc cref="Bypasses.ReportAsync"/>
    public Task ReportBypassAsync(CancellationToken cancellationToken) =>
        Bypasses.ReportAsync(services, mark, cancellationToken);

    /// <summary>Copies or compares all rows.</summary>
    public abstract Task RunAsync(MigrationPass pass, CancellationToken cancellationToken);

    /// <summary>Throws if the other store does not fit. Runs before the move begins with it.</summary>
    protected virtual Task CheckStoreAsync() => Task.CompletedTask;

    /// <summary>Repeats an idempotent step during an election. Otherwise each one would restart a comparison of hours.</summary>
    public static async Task RepeatAsync(Func<Task> step, TimeProvider time, CancellationToken cancellationToken)
    {
        for (var attempt = 1; ; attempt++)
        {
            try
            {
                await step().ConfigureAwait(false);
                return;
            }
            catch (ReplicationException error) when (
                attempt < MaxAttempts && error is ReplicationUnavailableException or ReplicationOutcomeUnknownException)
            {
                await Task.Delay(RetryDelay * attempt, time, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    private async Task AddMarkAsync()
    {
        try
        {
            await mark.AddAsync(KeyFormat, Store, PrepareAsync, CancellationToken.None).ConfigureAwait(false);
            if (HasOtherStore && !_isChecked)
                await CheckAsync().ConfigureAwait(false);
            Refusal = null;
        }
        catch (Exception error)
        {
            Refusal = MigrationPass.Printable(error.Message);
            throw;
        }
    }

    private async Task PrepareAsync()
    {
        await CheckAsync().ConfigureAwait(false);

        // An operator may have given up an earlier move with this name.
        await ResetAsync().ConfigureAwait(false);
    }

    private async Task CheckAsync()
    {
        // Nothing may be read from the old store while an old silo can still change it.
        for (var began = Time.GetTimestamp(); mark.IsMoveIn && options.WaitForAllSilos && Silos.Obstacle is { } obstacle;)
        {
            if (Time.GetElapsedTime(began) >= SiloWait)
                throw new ReplicationUnavailableException($"'{mark.Name}' has not begun. {obstacle}");
            await Task.Delay(RetryDelay, Time).ConfigureAwait(false);
        }

        await CheckStoreAsync().ConfigureAwait(false);
        _isChecked = true;
    }

    private async Task ResetAsync()
    {
        await MigrationTable.ChangeAsync(Routes, mark.Name, Reset, CancellationToken.None).ConfigureAwait(false);

        static void Reset(StoreProgress progress)
        {
            (progress.Passes, progress.Cursor, progress.RowsSoFar, progress.IsEqual, progress.WasEqual) = (0, "", 0, false, false);
            progress.Listed.Clear();
        }
    }
}
