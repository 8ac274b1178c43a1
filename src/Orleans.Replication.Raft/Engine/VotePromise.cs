using System.Globalization;
using System.Runtime.InteropServices;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Engine;

/// <summary>
/// The promise of a voter that makes the leader's lease possible (<see cref="Rules.LeaseRule"/>). After each message of a
/// leader, the member does not vote, not even for itself, for <see cref="RaftOptions.MinElectionTimeout"/> on its own clock. It
/// reports this time in its answer.
/// </summary>
/// <remarks>
/// The setting can change at any time, but each promise keeps its original length. A member may have given a promise just before a restart. So the maximum length is written to
/// disk before the promise is given, and after a start, the member waits for this time before it votes.
/// <para>
/// The promise is renewed before the engine processes a leader's message. It is checked before <em>and</em> after a vote. The engine processes messages one after the other. So if
/// a vote and an append arrive together, there are two cases. If the vote comes first, the append is refused because of its old term. If the append comes first, the vote is not
/// sent.
/// </para>
/// <para>
/// <see cref="Reserve"/> ends the promise early, for the candidate that the leader has chosen as its successor. This is safe with any delay of messages, pause of a process or clock drift, because it does
/// not use a clock: the leader gives up its lease for the rest of its term before it sends the request, and no leader of an earlier term had a lease any more when this leader was elected. A promise to a
/// leader of a later term ends the reservation.
/// </para>
/// </remarks>
internal sealed class VotePromise
{
    private readonly RaftGroupOptions _options;
    private readonly TimeProvider _clock;
    private readonly string? _path;
    private readonly Lock _gate = new();

    /// <summary>The length of the promise on disk. It is at least as long as any promise that is still valid.</summary>
    private TimeSpan _recorded;
    private long _boundUntil;

    /// <summary>The highest term of a leader that has a promise or a reservation.</summary>
    private long _leaderTerm;
    private Reservation? _reservation;

    /// <summary>Shared heartbeats of earlier terms get no promise.</summary>
    private long _lowestTerm;

    /// <summary>The last term whose leader has stepped down for this member.</summary>
    private long _endedTerm = -1;

    /// <summary>The heartbeats whose repetitions renew the last promise, with the length of that promise.</summary>
    private (HeartbeatSeries Series, TimeSpan Length)? _repeated;

    /// <param name="options">The group's options.</param>
    /// <param name="clock">The clock for leases.</param>
    /// <param name="path">The file that stores the length of the promise. Null keeps it in memory only.</param>
    public VotePromise(RaftGroupOptions options, TimeProvider clock, string? path = null)
    {
        _options = options;
        _clock = clock;
        _path = path;
        _recorded = Read(path);
        _boundUntil = After(_recorded > TimeSpan.Zero ? _recorded : options.MinElectionTimeout);
    }

    /// <summary>True while a promise is valid, so that this member may not vote. Also ends the series of heartbeats, which could otherwise renew the promise after a vote.</summary>
    public bool Binds
    {
        get
        {
            lock (_gate)
            {
                EndSeries();
                return _clock.GetTimestamp() < _boundUntil;
            }
        }
    }

    /// <summary>True if the next <see cref="Renew"/> may write to disk.</summary>
    public bool NeedsDisk => _options.MinElectionTimeout != _recorded;

    /// <summary>While leadership is transferred: the only candidate that this member may vote for, in spite of its promise. Otherwise null.</summary>
    public string? ReservedFor
    {
        get
        {
            lock (_gate)
                return _reservation is { } last && _clock.GetTimestamp() < last.Until ? last.Candidate : null;
        }
    }

    /// <summary>Renews the promise, because a message of a leader has arrived.</summary>
    /// <param name="term">The leader's term.</param>
    /// <returns>The length of the new promise.</returns>
    public TimeSpan Renew(long term)
    {
        lock (_gate)
        {
            EndSeries();
            if (term > _leaderTerm)
                (_leaderTerm, _reservation) = (term, null);

            var length = _options.MinElectionTimeout;

            // Write a longer promise to disk before giving it. Write a shorter one only after all longer promises have ended.
            if (length > _recorded || (length < _recorded && After(length) >= _boundUntil))
                length = Record(length);
            Invariant.Holds(length <= _recorded, "A promise is not longer than the length on disk.");
            _boundUntil = Math.Max(_boundUntil, After(length));
            return length;
        }
    }

    /// <summary>
    /// Renews the promise for a shared heartbeat, and for its repetitions. The engine does not see these messages, so this lock
    /// orders them and the votes: an earlier vote refuses the heartbeat, and a later vote finds the promise (SAFETY S9).
    /// </summary>
    /// <returns>The length of the new promise; null if the heartbeat is refused.</returns>
    public TimeSpan? TryRenew(long term, HeartbeatSeries series)
    {
        lock (_gate)
        {
            if (term < _lowestTerm)
                return null;
            var length = Renew(term);
            _repeated = (series, length);
            return length;
        }
    }

    /// <summary>Refuses the shared heartbeats of earlier terms from now on. Called before a term or a vote is written.</summary>
    public void RefuseBefore(long term)
    {
        lock (_gate)
        {
            if (term <= _lowestTerm)
                return;
            _lowestTerm = term;
            EndSeries();
        }
    }

    /// <summary>Called when the leader of a term has stepped down for this member. Its late messages must not stop the election.</summary>
    public void EndTerm(long term)
    {
        lock (_gate)
        {
            _endedTerm = term;
            RefuseBefore(term + 1);
        }
    }

    /// <summary>True after <see cref="EndTerm"/> for this term.</summary>
    public bool HasEnded(long term)
    {
        lock (_gate)
            return term == _endedTerm;
    }

    /// <summary>Refuses further repetitions of the last shared heartbeat. The promise of the last repetition stays valid.</summary>
    public void EndSeries()
    {
        lock (_gate)
        {
            if (_repeated is not var (series, length))
                return;
            series.End();
            _boundUntil = Math.Max(_boundUntil, series.Last + TicksOf(length));
            _repeated = null;
        }
    }

    /// <summary>For twice the maximum election timeout, this member votes only for this candidate, and not for itself. Ignored if this member has already heard from a later leader.</summary>
    /// <param name="term">The term of the leader that steps down. It must have given up its lease in this term.</param>
    /// <param name="candidate">The leader's successor.</param>
    public void Reserve(long term, string candidate)
    {
        lock (_gate)
        {
            if (term < _leaderTerm)
                return;
            _leaderTerm = term;
            _reservation = new Reservation(candidate, After(2 * _options.MaxElectionTimeout));
        }
    }

    private long After(TimeSpan length) => _clock.GetTimestamp() + TicksOf(length);

    private long TicksOf(TimeSpan length) => (long)(length.TotalSeconds * _clock.TimestampFrequency);

    /// <returns>The length that may be promised. If the disk refuses the write, it is not longer than the length on disk.</returns>
    private TimeSpan Record(TimeSpan length)
    {
        try
        {
            if (_path is not null)
                DurableFile.WriteText(_path, string.Create(CultureInfo.InvariantCulture, $"{length.Ticks} {length.Ticks}"));
            return _recorded = length;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return length < _recorded ? length : _recorded;
        }
    }

    /// <returns>
    /// The maximum length of a promise that this member may have given; zero if it has never given one. The file contains the number twice. If the numbers differ or are invalid,
    /// the file is damaged, and the longest possible promise is assumed.
    /// </returns>
    private static TimeSpan Read(string? path)
    {
        if (path is null || !File.Exists(path))
            return TimeSpan.Zero;
        return File.ReadAllText(path).Split(' ') is [var first, var second] && first == second && long.TryParse(first, NumberStyles.None, CultureInfo.InvariantCulture, out var ticks)
            && ticks > 0 && ticks <= RaftGroupSettings.LongestPromise.Ticks
            ? new TimeSpan(ticks)
            : RaftGroupSettings.LongestPromise;
    }

    private sealed record Reservation(string Candidate, long Until);
}

/// <summary>
/// The clock for leases. On Linux and macOS, <see cref="TimeProvider.System"/> stops while the machine is suspended. After
/// that, a leader could rely on a lease that has expired. This clock continues during that time. But if a virtual machine
/// is paused or moved, and its host hides this, no clock can detect it. Do not use reads by lease on such machines.
/// </summary>
internal sealed class LeaseClock : TimeProvider
{
    private const long NanosecondsPerSecond = 1_000_000_000;

    /// <summary><c>CLOCK_MONOTONIC_RAW</c> of macOS, or <c>CLOCK_BOOTTIME</c> of Linux. Both count the time of a sleep.</summary>
    private static readonly int ClockId = OperatingSystem.IsMacOS() ? 4 : 7;

    private LeaseClock()
    {
    }

    public override long TimestampFrequency => NanosecondsPerSecond;

    /// <summary>Returns the clock for leases, if <paramref name="time"/> is the clock for everything else. Only the system clock is replaced.</summary>
    public static TimeProvider Of(TimeProvider time) =>
        ReferenceEquals(time, System) && (OperatingSystem.IsLinux() || OperatingSystem.IsMacOS()) && clock_gettime(ClockId, out _) == 0
            ? new LeaseClock()
            : time;

    /// <exception cref="InvalidOperationException">The clock cannot be read any more.</exception>
    public override long GetTimestamp() => clock_gettime(ClockId, out var now) == 0
        ? (now.Seconds * NanosecondsPerSecond) + now.Nanoseconds
        : throw new InvalidOperationException("The clock for leases cannot be read.");

    [DllImport("libc", EntryPoint = "clock_gettime")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
    private static extern int clock_gettime(int clock, out Timespec time);

    /// <summary>The layout of the C library on 64-bit systems. RocksDB's package supports only these.</summary>
    [StructLayout(LayoutKind.Sequential)]
    private struct Timespec
    {
        public long Seconds;
        public long Nanoseconds;
    }
}
