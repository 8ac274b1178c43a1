using System.Diagnostics;
using System.Threading.Channels;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Diagnostics;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Snapshots;

/// <summary>Takes snapshots on its own thread, while entries are applied. Starts after a number of applied entries or bytes, after a time interval, or on request.</summary>
internal sealed partial class SnapshotTaker(
    RaftGroupOptions options, SnapshotStore snapshots, StateStore state, DiskSpace disk, ILogger logger, TimeProvider time, GroupMetrics? metrics = null) : IAsyncDisposable
{
    private readonly Channel<TaskCompletionSource<long>?> _orders = Channel.CreateBounded<TaskCompletionSource<long>?>(16);
    private Task _taking = Task.CompletedTask;
    private long _entries;
    private long _bytes;
    private long _appliedBytes;
    private int _ordered;
    private bool _renews;
    private string? _failure;
    private ITimer? _interval;

    /// <summary>The reason why the last attempt failed; null if it succeeded. The replica continues to serve.</summary>
    public string? Failure => Volatile.Read(ref _failure);

    /// <summary>The size of all entries that were applied since the start.</summary>
    public long AppliedBytes => Volatile.Read(ref _appliedBytes);

    /// <summary>Called after each snapshot.</summary>
    public Action? Taken { get; set; }

    /// <summary>The space that <see cref="RenewAsync"/> would free, in bytes.</summary>
    public long FormerBytes => snapshots.BytesBeside(state);

    public void Start()
    {
        snapshots.Damaged += Order;
        _taking = TakeAllAsync();
        if (options.SnapshotInterval > TimeSpan.Zero)
            _interval = time.CreateTimer(_ => OrderIfBehind(), null, options.SnapshotInterval, options.SnapshotInterval);
    }

    /// <summary>Counts an applied entry. Called on the thread that applies log entries.</summary>
    public void OnApplied(long bytes)
    {
        _entries++;
        _bytes += bytes;
        Volatile.Write(ref _appliedBytes, _appliedBytes + bytes);
        if (_entries < options.SnapshotEntries && _bytes < options.SnapshotBytes && (_bytes < disk.ReserveBytes / 4 || !disk.IsTight))
            return;
        (_entries, _bytes) = (0, 0);
        Order();
    }

    /// <summary>Requests a snapshot, if entries were applied since the last one, or if the last attempt failed.</summary>
    public void OrderIfBehind()
    {
        if (Failure is not null || state.Position.Index > (snapshots.Current?.Index ?? 0))
            Order();
    }

    private void Order()
    {
        if (Interlocked.Exchange(ref _ordered, 1) == 0 && !_orders.Writer.TryWrite(null))
            Volatile.Write(ref _ordered, 0);
    }

    /// <summary>Takes a snapshot now.</summary>
    /// <returns>The log index of the snapshot; 0 if no entry was ever applied.</returns>
    public async Task<long> TakeAsync(CancellationToken cancellationToken)
    {
        var order = new TaskCompletionSource<long>(TaskCreationOptions.RunContinuationsAsynchronously);
        await _orders.Writer.WriteAsync(order, cancellationToken).ConfigureAwait(false);
        return await order.Task.WaitAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Takes a snapshot now, even without a new entry, so that no snapshot keeps the files from before a merge.</summary>
    public Task RenewAsync(CancellationToken cancellationToken)
    {
        _renews = true;
        return TakeAsync(cancellationToken);
    }

    public async ValueTask DisposeAsync()
    {
        if (_interval is { } interval)
            await interval.DisposeAsync().ConfigureAwait(false);
        snapshots.Damaged -= Order;
        _orders.Writer.TryComplete();
        await _taking.ConfigureAwait(false);
    }

    private async Task TakeAllAsync()
    {
        while (await _orders.Reader.WaitToReadAsync().ConfigureAwait(false))
        {
            // One snapshot serves all orders that wait. On a slow disk, they arrive faster than snapshots end.
            var orders = new List<TaskCompletionSource<long>?>();
            while (_orders.Reader.TryRead(out var waiting))
                orders.Add(waiting);
            Volatile.Write(ref _ordered, 0);
            var began = Stopwatch.GetTimestamp();
            try
            {
                // RocksDB flushes and links files synchronously.
                var index = await Platform.Current.RunBlockingAsync(Take).ConfigureAwait(false);
                _failure = null;
                LogTaken(options.Name, index);
                metrics?.SnapshotTaken(began, ok: true);
                Taken?.Invoke();
                orders.ForEach(order => order?.TrySetResult(index));
            }
            catch (Exception e)
            {
                // The replica keeps its longer log. The disk watch requests another attempt. Damage to the state is reported separately.
                if (_failure is null)
                    LogFailed(e, options.Name, options.DiskProbeInterval);
                _failure = e.Message;
                metrics?.SnapshotTaken(began, ok: false);
                orders.ForEach(order => order?.TrySetException(e));
            }
        }
    }

    private long Take()
    {
        var last = snapshots.Current is { IsDamaged: false } current ? current.Index : 0;
        var renews = Interlocked.Exchange(ref _renews, false);
        if (last >= state.Position.Index && !(renews && FormerBytes > 0))
            return last;
        try
        {
            last = snapshots.Take(state, renews).Index;
        }
        catch (IOException e) when (e is not DirectoryNotFoundException && !state.HasFailed)
        {
            if (!snapshots.TryGiveUp(state, evenWithRoom: renews))
                throw;
            last = snapshots.Take(state).Index;
        }

        if (disk.IsTight)
            snapshots.Reclaim(last, needsSpace: true);
        return last;
    }

    [LoggerMessage(Level = LogLevel.Information, Message = "A snapshot of group '{Group}' was taken at log index {Index}.")]
    private partial void LogTaken(string group, long index);

    [LoggerMessage(Level = LogLevel.Error, Message = "Taking a snapshot of group '{Group}' failed. The replica still serves, but its log grows until a snapshot succeeds. The next attempt is in {Interval}.")]
    private partial void LogFailed(Exception exception, string group, TimeSpan interval);
}
