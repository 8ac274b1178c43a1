using Orleans.Replication.Groups.ReadLeases;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Providers.States.Leased;

/// <summary>
/// Decides when a reader writes the record of a lease, without I/O. It stores and keeps the lease of a state that is read
/// often, and removes the announcements of writers that have died. All times are those of the reader's monotonic clock.
/// </summary>
/// <param name="key">The key of the lease.</param>
internal sealed class LeaseUpkeep(byte[] key)
{
    /// <summary>The minimum time between two commands, which may fail for long.</summary>
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(1);

    /// <summary>It differs between the readers, so that usually only the first one writes.</summary>
    private readonly TimeSpan _keepAfter = ReadLeaseSweeper.Interval * (0.25 + (0.25 * Random.Shared.NextDouble()));

    private TimeSpan? _lastAnswer;
    private TimeSpan? _lastCommand;

    /// <summary>The last <see cref="ReadLease.KeptAt"/>, and when it was first read.</summary>
    private (long Version, TimeSpan Since) _kept;

    /// <summary>The announcements up to this id were open at this time.</summary>
    private (long Id, TimeSpan Since) _watched;

    /// <summary>Returns the command that should follow a read from the leader; usually null.</summary>
    /// <param name="lease">The stored lease; null if there is none.</param>
    /// <param name="wanted">The declared lease; zero for none.</param>
    /// <param name="asked">The start of the read.</param>
    /// <param name="now">Its end.</param>
    public Command? OnRead(ReadLease? lease, TimeSpan wanted, TimeSpan asked, TimeSpan now)
    {
        // A lease would only cost commits if no second read comes before a copy ends.
        var isReadOften = wanted > TimeSpan.Zero && asked - _lastAnswer < wanted;
        _lastAnswer = now;
        if (lease is not null && lease.KeptAt != _kept.Version)
            _kept = (lease.KeptAt, now);
        if (lease is { Open: [var oldest, ..] } && oldest > _watched.Id)
            _watched = (lease.Open[^1], now);

        // A lease that is too long is not kept. It ends, and the next reader stores the shorter one.
        Command? command = now - _lastCommand < Pause ? null
            : lease is { Open.IsEmpty: false } && now - _watched.Since > lease.Patience
                ? ReadLeaseTable.WithdrawOld(key, _watched.Id)
            : isReadOften
                && (lease is null || lease.Length < wanted || (lease.Length == wanted && now - _kept.Since > _keepAfter))
                ? ReadLeaseTable.Keep(key, wanted)
            : null;
        if (command is not null)
            _lastCommand = now;
        return command;
    }
}
