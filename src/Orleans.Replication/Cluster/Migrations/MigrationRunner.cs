using Microsoft.Extensions.Logging;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Raft.Time;
using Orleans.Runtime;

namespace Orleans.Replication.Cluster.Migrations;

/// <summary>Runs the passes of a move while this silo is its <see cref="MigrationSilos.Runner"/>, and stores their results.</summary>
internal sealed partial class MigrationRunner(Migration move, SiloAddress self, ILogger logger)
{
    private static readonly Backoff Pauses = new(TimeSpan.FromMilliseconds(500), TimeSpan.FromSeconds(10));
    private static readonly TimeSpan SaveInterval = TimeSpan.FromSeconds(1);

    /// <summary>The pause after a comparison that had to copy rows, if the options have a longer one.</summary>
    private static readonly TimeSpan ShortInterval = TimeSpan.FromSeconds(10);

    private string? _lastError;

    public string Name => move.Mark.Name;

    /// <summary>The progress as this silo has stored it last; null while another silo is the runner.</summary>
    public StoreProgress? Progress { get; private set; }

    /// <summary>True if the next pass should begin.</summary>
    private static bool IsDue(StoreProgress progress, IEnumerable<string> silos, TimeSpan interval, DateTimeOffset now)
    {
        // A new silo may have other settings, or may have run without the move's setting.
        if (progress.Passes < 2 || progress.Requested > progress.Answered || silos.Except(progress.Silos).Any())
            return true;
        var hurries = !progress.IsEqual && progress.Conflicts + progress.Problems == 0 && interval > ShortInterval;
        return new TimeSpan(now.UtcTicks - progress.FinishedTicks).Duration() >= (hurries ? ShortInterval : interval);
    }

    public async Task RunAsync(CancellationToken stopping)
    {
        for (var pause = Pauses.First; ; await Task.Delay(pause, move.Time, stopping).ConfigureAwait(false))
        {
            try
            {
                await move.BeginAsync(stopping).ConfigureAwait(false);
                if (MayRun())
                    await RunDuePassAsync(stopping).ConfigureAwait(false);
                else
                    await WaitAsync(stopping).ConfigureAwait(false);
                pause = Pauses.First;
            }
            catch (PassEndedException)
            {
                pause = Pauses.First;
            }
            catch (Exception error) when (!stopping.IsCancellationRequested)
            {
                await ReportAsync(error, stopping).ConfigureAwait(false);
                pause = Pauses.After(pause);
            }
        }
    }

    private bool MayRun() => self.Equals(move.Silos.Runner) && move.Mark.Exists && move.Obstacle is null;

    /// <summary>A silo without the setting of a move out may leave before the next pass. Its writes must still be looked for.</summary>
    private async Task WaitAsync(CancellationToken stopping)
    {
        if (move.Mark is { Exists: true, IsMoveIn: false } && self.Equals(move.Silos.Runner))
            await ChangeAsync(progress => progress.Silos.Clear(), stopping).ConfigureAwait(false);
        Progress = null;
    }

    private async Task RunDuePassAsync(CancellationToken stopping)
    {
        await move.ReopenAsync(stopping).ConfigureAwait(false);
        await move.ReportBypassAsync(stopping).ConfigureAwait(false);
        var silos = move.Silos.Known;
        var stored = await MigrationTable.ReadAsync(move.Routes, Name, stopping).ConfigureAwait(false);
        if (stored.OpenBypasses(move.Silos.All).Count > 0
            || !IsDue(stored, silos, move.Options.CompareInterval, move.Time.GetUtcNow()))
            return;
        var start = await ChangeAsync(progress => progress.Missed = false, stopping).ConfigureAwait(false);
        var isFirst = start.Passes == 0;
        var (began, rowsBefore) = (move.Time.GetTimestamp(), isFirst ? start.RowsSoFar : 0);
        var saved = began;
        var pass = new MigrationPass
        {
            IsFirst = isFirst,
            Accepts = start.Accepts,
            WasEqual = start.WasEqual,
            Cursor = isFirst ? start.Cursor : "",
            Rows = rowsBefore,
            Checkpoint = CheckpointAsync,
        };
        if (isFirst)
            LogCopying(Name, rowsBefore);
        await move.RunAsync(pass, stopping).ConfigureAwait(false);
        if (!MayRun())
            return;
        var end = await ChangeAsync(progress => Finish(progress, start, pass, silos), stopping).ConfigureAwait(false);
        _lastError = null;
        var summary = MigrationReport.Describe(move.Mark, end, move.Silos, obstacle: null).Summary;
        if (!isFirst && (!pass.IsClean || end.Undecided().Any()))
            LogDifferences(Name, summary, string.Join(' ', pass.Examples));
        else if (end.IsEqual != start.IsEqual || isFirst || pass.Accepts)
            LogProgress(Name, summary);

        async Task CheckpointAsync(MigrationPass running, CancellationToken cancellationToken)
        {
            if (move.Time.GetElapsedTime(saved) >= SaveInterval)
            {
                await ChangeAsync(progress => Save(progress, running), cancellationToken).ConfigureAwait(false);
                saved = move.Time.GetTimestamp();
            }

            if (move.Options.MaxRowsPerSecond is > 0 and var rate
                && TimeSpan.FromSeconds((running.Rows - rowsBefore) / (double)rate) - move.Time.GetElapsedTime(began) is { Ticks: > 0 } ahead)
                await Task.Delay(ahead, move.Time, cancellationToken).ConfigureAwait(false);
            if (!MayRun())
                throw new PassEndedException();
        }
    }

    private static void Save(StoreProgress progress, MigrationPass pass)
    {
        (progress.RowsSoFar, progress.Error) = (pass.Rows, "");
        progress.Cursor = pass.IsFirst && progress.Passes == 0 ? pass.Cursor : "";
        progress.IsEqual &= pass.IsClean;
    }

    private void Finish(StoreProgress progress, StoreProgress start, MigrationPass pass, IReadOnlyList<string> silos)
    {
        (progress.Cursor, progress.RowsSoFar, progress.Rows, progress.Error) = ("", 0, pass.Rows, "");
        (progress.Changed, progress.Conflicts, progress.Problems) = (pass.Changed, pass.Conflicts, pass.Problems);
        (progress.Waiting, progress.FinishedTicks) = (pass.Waiting, move.Time.GetUtcNow().UtcTicks);
        progress.Passes++;
        progress.LateRows += pass.Changed;
        progress.IsEqual = !pass.IsFirst && pass.IsClean && !progress.Missed;
        progress.WasEqual |= progress.IsEqual;
        progress.Examples.Clear();
        progress.Examples.Add(pass.Examples);
        progress.Silos.Clear();
        progress.Silos.Add(silos);
        progress.Accepts &= progress.Requested > start.Requested;
        progress.Answered = start.Requested;

        // What the operator's decision has copied is compared at once.
        if (pass is { Accepts: true, Changed: > 0 })
            progress.Requested++;
    }

    private async Task ReportAsync(Exception error, CancellationToken stopping)
    {
        var message = MigrationPass.Printable(error.Message);
        if (message != _lastError)
            LogFailed(error, Name);
        _lastError = message;
        try
        {
            if (MayRun())
                await ChangeAsync(progress => progress.Error = message, stopping).ConfigureAwait(false);
        }
        catch (ReplicationException)
        {
            // The log has the error, and the next attempt stores it.
        }
    }

    private async Task<StoreProgress> ChangeAsync(Action<StoreProgress> change, CancellationToken cancellationToken) =>
        Progress = await MigrationTable.ChangeAsync(move.Routes, Name, change, cancellationToken).ConfigureAwait(false);

    [LoggerMessage(Level = LogLevel.Information, Message = "{Move}: this silo copies, after {Rows} rows.")]
    private partial void LogCopying(string move, long rows);

    [LoggerMessage(Level = LogLevel.Information, Message = "{Move}: {Summary}")]
    private partial void LogProgress(string move, string summary);

    [LoggerMessage(Level = LogLevel.Warning, Message = "{Move}: {Summary} {Examples}")]
    private partial void LogDifferences(string move, string summary, string examples);

    [LoggerMessage(Level = LogLevel.Warning, Message = "{Move} cannot continue now, and tries again.")]
    private partial void LogFailed(Exception exception, string move);

    /// <summary>Ends a pass because another silo is the runner now, or because the move has to wait.</summary>
    private sealed class PassEndedException : Exception;
}
