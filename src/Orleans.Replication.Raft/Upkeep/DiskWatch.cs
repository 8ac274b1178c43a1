using System.Buffers;
using System.Text;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Upkeep;

/// <summary>
/// Watches a disk that is nearly full. Raises the alarm, and frees space by removing data that is not needed. A new snapshot allows the log before it to be deleted. The space of
/// deleted and replaced records becomes free only when RocksDB merges the state's files. A merge needs space itself, so RocksDB leaves it to <see cref="SpaceReturn"/> then.
/// </summary>
internal sealed partial class DiskWatch(
    RaftGroupOptions options, DiskSpace disk, StateStore state, SnapshotTaker snapshots, LogRetention retention,
    ReserveLoan loan, IConsensusEngine engine, ILogger logger, TimeProvider time)
{
    private static readonly TimeSpan MakesRoomFor = TimeSpan.FromMinutes(1);

    private long _commands;
    private long _changedAt;
    private bool _wasLow;
    private bool _isAlarmed;

    /// <summary>Runs until the token is cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        while (true)
        {
            state.MayCompact = state.Limits.AllowsAutomatic(disk.FreeBytes, state.FileBytes);
            if (disk.FreeBytes > disk.ReserveBytes / 2)
                state.ResumeMerging();
            await retention.ReviewAsync().ConfigureAwait(false);
            var isLow = disk.IsLow;
            if (isLow || snapshots.Failure is not null)
                snapshots.OrderIfBehind();
            if (engine.Leadership is { } leadership && engine.HasLowVoter && IsWorthwhile())
                AppendNothing(leadership);
            if (!engine.IsGroupLow)
                loan.End();
            Report(isLow);
            await Task.Delay(options.DiskProbeInterval, time, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// True if an empty entry can help to free space: a command was applied recently, and the disk still has some space. On an almost full disk, a write could make the log fail,
    /// and with it the replica.
    /// </summary>
    private bool IsWorthwhile()
    {
        if (state.Position.Commands != _commands)
            (_commands, _changedAt) = (state.Position.Commands, time.GetTimestamp());
        return time.GetElapsedTime(_changedAt) < MakesRoomFor && disk.FreeBytes > disk.ReserveBytes / 4;
    }

    /// <summary>
    /// Appends an entry without commands. The log before a snapshot is deleted only when another entry is written, and a new snapshot needs a later entry than the old one. While
    /// writes are refused, there may be no other entry.
    /// </summary>
    private void AppendNothing(LeaderTerm leadership)
    {
        var (entry, position) = (new ArrayBufferWriter<byte>(), state.Position);
        EntryFormat.WriteHeader(entry, Encoding.UTF8.GetBytes(options.Name), new EntryHeader(position.Time, position.LastCommands));
        EffectFormat.WriteSessions(entry, []);
        try
        {
            engine.Append(leadership, entry.WrittenMemory);
        }
        catch (Exception)
        {
            // Another member leads, or the log has failed. The replica's health reports a failed log.
        }
    }

    /// <summary>Raises or ends the alarm, after two equal checks in a row. A single check is not enough, because the next snapshot may free the space.</summary>
    private void Report(bool isLow)
    {
        if (isLow && _wasLow && !_isAlarmed)
        {
            _isAlarmed = true;
            LogLow(options.Name, Math.Max(0, disk.FreeBytes) >> 20, disk.ReserveBytes >> 20);
        }
        else if (!isLow && !_wasLow && _isAlarmed)
        {
            _isAlarmed = false;
            LogEnough(options.Name, disk.FreeBytes >> 20);
        }

        _wasLow = isLow;
    }

    [LoggerMessage(
        Level = LogLevel.Error,
        Message = "The disk of group '{Group}' is nearly full: {Free} MiB are free, and {Reserve} MiB are kept in reserve. Delete data, or add space. Writes are refused when the disks of a majority are nearly full, or when the group's data fills this disk. Reads and deletions still work.")]
    private partial void LogLow(string group, long free, long reserve);

    [LoggerMessage(Level = LogLevel.Warning, Message = "The disk of group '{Group}' has enough free space again: {Free} MiB are free.")]
    private partial void LogEnough(string group, long free);
}
