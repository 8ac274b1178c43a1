using System.Reflection;
using System.Runtime.CompilerServices;
using DotNext.Diagnostics;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Threading;
using Microsoft.Extensions.Logging;

namespace Orleans.Replication.Raft.Adapter;

/// <summary>The timing settings of the consensus engine. SAFETY S17: use a wide range of election timeouts, and a heartbeat interval far below it.</summary>
internal sealed class ClusterTiming(RaftGroupOptions options, bool standby) : IClusterMemberConfiguration
{
    /// <summary>The heartbeat interval, as a part of the minimum election timeout.</summary>
    public const double HeartbeatPart = 1.0 / 3;

    public double HeartbeatThreshold => HeartbeatPart;

    public ElectionTimeout ElectionTimeout { get; } = new()
    {
        LowerValue = (int)options.MinElectionTimeout.TotalMilliseconds,
        UpperValue = (int)options.MaxElectionTimeout.TotalMilliseconds,
    };

    public bool Standby => standby;

    /// <summary>
    /// SAFETY S9: do not use the engine's own lease, because it stays valid while the process is paused.
    /// <see cref="Rules.LeaseRule"/> replaces it.
    /// </summary>
    public bool IsLeaderLeaseEnabled => false;
}

/// <summary>
/// Changes the engine's election timeouts while it runs. DotNext 6.12.2 reads them only when the engine is created, and has no method to change them. Creating a new engine would
/// cause an election, and writes would fail until all vote promises have ended. These fields only affect when elections start. They do not affect promises: <see
/// cref="Engine.VotePromise"/> has its own length.
/// </summary>
internal static class EngineTimeouts
{
    public static void Set(RaftCluster<PeerMember> engine, ElectionTimeout timeouts)
    {
        Fields<PeerMember>.Range(engine) = timeouts;
        Volatile.Write(ref Fields<PeerMember>.Drawn(engine), timeouts.RandomTimeout(Random.Shared));
    }

    /// <summary>Sets the time that the engine waits for votes. It reads this time once, when it has become a candidate.</summary>
    public static void WaitForVotes(RaftCluster<PeerMember> engine, TimeSpan time) =>
        Volatile.Write(ref Fields<PeerMember>.Drawn(engine), (int)time.TotalMilliseconds);

    /// <summary>Lets the engine vote, although it has received a message of a leader a short time ago. Without this, a transfer of leadership takes an election timeout.</summary>
    public static void ForgetLeader(RaftCluster<PeerMember> engine) =>
        Timestamp.VolatileWrite(ref Fields<PeerMember>.HeardAt(engine), default);

    private static class Fields<TMember>
        where TMember : class, IRaftClusterMember, IDisposable
    {
        [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "electionTimeoutProvider")]
        public static extern ref ElectionTimeout Range(RaftCluster<TMember> engine);

        [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "electionTimeout")]
        public static extern ref int Drawn(RaftCluster<TMember> engine);

        [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "lastUpdated")]
        public static extern ref Timestamp HeardAt(RaftCluster<TMember> engine);
    }
}

/// <summary>
/// Pauses the engine's election timer. DotNext 6.12.2 does this itself while it writes log entries, but has no public method for it.
/// </summary>
internal sealed class ElectionTimer(RaftCluster<PeerMember> engine)
{
    private static readonly FieldInfo? StateField = typeof(RaftCluster<PeerMember>).GetField("state", BindingFlags.Instance | BindingFlags.NonPublic);

    private volatile FollowerState? _follower;
    private volatile bool _isPaused;

    /// <summary>True from <see cref="TryPause"/> until the timer may run again.</summary>
    public bool IsPaused => _isPaused;

    /// <summary>Stops the timer. Can be repeated.</summary>
    /// <returns>False if there is no timer, because this member is not a follower with a vote.</returns>
    public bool TryPause()
    {
        if (StateField?.GetValue(engine) is not { } state)
            return false;
        if (_follower is not { } follower || follower.State != state)
            _follower = follower = new FollowerState(state);
        return _isPaused = follower.TryPause();
    }

    /// <summary>Call this when the engine itself may have started its timer.</summary>
    public void OnRestarted() => _isPaused = false;

    /// <summary>Starts a paused timer again, with its full time.</summary>
    public void Resume()
    {
        _isPaused = false;
        if (StateField?.GetValue(engine) is { } state)
            new FollowerState(state).Resume();
    }

    /// <summary>The engine's state while it follows. The timer restarts with each <c>refreshEvent</c>. While <c>suppressionEvent</c> is not set, it does not run.</summary>
    private sealed class FollowerState(object state)
    {
        private readonly AsyncAutoResetEvent? _restart = Read<AsyncAutoResetEvent>(state, "refreshEvent");
        private readonly AsyncManualResetEvent? _run = Read<AsyncManualResetEvent>(state, "suppressionEvent");

        public object State => state;

        public bool TryPause()
        {
            if (_restart is null || _run is null)
                return false;
            try
            {
                if (_run.IsSet && _run.Reset())
                    _restart.Set();
                return true;
            }
            catch (ObjectDisposedException)
            {
                return false; // The engine has another state now.
            }
        }

        public void Resume()
        {
            try
            {
                _run?.Set();
            }
            catch (ObjectDisposedException)
            {
                // The engine has another state now.
            }
        }

        private static T? Read<T>(object state, string field) where T : class => state.GetType().Name.StartsWith("FollowerState", StringComparison.Ordinal)
            ? state.GetType().BaseType?.GetField(field, BindingFlags.Instance | BindingFlags.NonPublic)?.GetValue(state) as T
            : null;
    }
}

/// <summary>
/// Logs the engine's messages with a lower level. The engine logs each step of an election as information, and short delays of members as warnings. Both are normal for an
/// operator. So only errors keep their level. The group itself logs the important events.
/// </summary>
internal sealed class EngineLogger(ILogger inner) : ILogger
{
    public IDisposable? BeginScope<TState>(TState state) where TState : notnull => inner.BeginScope(state);

    public bool IsEnabled(LogLevel logLevel) => inner.IsEnabled(Demote(logLevel));

    public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
    {
        var demoted = Demote(logLevel);
        inner.Log(demoted, eventId, state, exception, formatter);
    }

    private static LogLevel Demote(LogLevel level) => level is LogLevel.Information or LogLevel.Warning ? LogLevel.Debug : level;
}
