using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;

namespace Orleans.Replication.Providers.Storage.Migrations;

/// <summary>Reviews the rows of a finished move on the silo that needs the result. Several silos may do so at once.</summary>
internal sealed partial class BackgroundReviews(IServiceProvider services, ILoggerFactory loggers) : IRowReviews, IDisposable
{
    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.StoreMoves);
    private readonly CancellationTokenSource _stop = new();
    private readonly Dictionary<StateMigrations, Task<bool>> _reviews = [];

    public bool Start(MigrationMark mark)
    {
        if (!mark.IsCopied || DataNames.Split(DataNames.Split(mark.Name).Name) is not (DataNames.Storage, var name)
            || services.GetKeyedService<StateMigrations>(name) is not { Routes.HasReplicas: true } moves)
            return false;
        _ = ShareAsync(moves);
        return true;
    }

    /// <summary>Waits until the rows that an earlier release has misplaced are recovered.</summary>
    /// <exception cref="ReplicationUnavailableException">They are not.</exception>
    public async Task RequireRecoveredAsync(StateMigrations moves, CancellationToken cancellationToken)
    {
        if (!await moves.Unchecked.NeedRecoveryAsync(cancellationToken).ConfigureAwait(false)
            || (moves.Routes.HasReplicas && await ShareAsync(moves).WaitAsync(cancellationToken).ConfigureAwait(false)))
            return;
        throw new ReplicationUnavailableException(
            $"An earlier release may have misplaced rows of '{moves.InMark.Name}'. 'orleans-replication stores' starts their recovery.");
    }

    public void Dispose()
    {
        // The container has this instance under two types.
        if (!_stop.IsCancellationRequested)
            _stop.Cancel();
        _stop.Dispose();
    }

    private Task<bool> ShareAsync(StateMigrations moves)
    {
        lock (_reviews)
        {
            return _reviews.GetValueOrDefault(moves) is { IsCompleted: false } running
                ? running
                : _reviews[moves] = Task.Run(() => TryReviewAsync(moves), CancellationToken.None);
        }
    }

    private async Task<bool> TryReviewAsync(StateMigrations moves)
    {
        var name = moves.InMark.Name;
        try
        {
            var census = new RowCensus();
            await moves.ReviewAsync(census, visit: null, _stop.Token).ConfigureAwait(false);
            if (!await census.SaveAsync(moves.Routes, name, moves.InMark.Store, _stop.Token).ConfigureAwait(false))
                LogUnplaced(name, string.Join(' ', census.Listed.Select(rows => new UnplacedRows(rows))));

            // Rows that were accepted meanwhile need another review.
            var saved = await MigrationTable.ChangeAsync(
                moves.Routes, name, progress => progress.IsReviewed = !(census.HasHeldRows && progress.HasReleased(moves.InMark.Store)),
                _stop.Token).ConfigureAwait(false);
            return saved.IsReviewed || await TryReviewAsync(moves).ConfigureAwait(false);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            if (!_stop.IsCancellationRequested)
                LogFailed(error, name);
            return false;
        }
    }

    [LoggerMessage(Level = LogLevel.Warning, Message = "{Move} has rows that no grain reads. {Rows}")]
    private partial void LogUnplaced(string move, string rows);

    [LoggerMessage(Level = LogLevel.Warning, Message = "The rows of {Move} could not be checked. 'stores' tries again.")]
    private partial void LogFailed(Exception exception, string move);
}
