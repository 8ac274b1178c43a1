using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Diagnostics;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Engine;

/// <summary>
/// The health of a replica. The first failure of its log, its state or its applier takes the replica out of service permanently (SAFETY 9, S15). It then acknowledges nothing, does
/// not vote, and refuses requests with the reason. A new replica may replace it (<see cref="RaftGroup"/>).
/// </summary>
internal sealed partial class ReplicaHealth
{
    private readonly string _group;
    private readonly ILogger _logger;
    private string? _fault;

    public ReplicaHealth(string group, ILogger logger, TimeProvider time) =>
        (_group, _logger, Loops) = (group, logger, new Loops($"group '{group}'", logger, time, Fail));

    /// <summary>Raised once, when the replica goes out of service.</summary>
    public event Action? Failed;

    /// <summary>The reason why the replica is out of service; null while it is healthy.</summary>
    public string? Fault => Volatile.Read(ref _fault);

    /// <summary>Runs the background loops of the replica.</summary>
    public Loops Loops { get; }

    /// <summary>The kind of the failure. It decides how the replica can be repaired.</summary>
    public FaultKind Kind { get; private set; }

    /// <summary>For <see cref="FaultKind.Damage"/>: which files are damaged.</summary>
    public DamageCode Damage { get; private set; }

    /// <summary>Takes the replica out of service. Only the first reason is kept.</summary>
    public void Fail(string reason, Exception? exception = null) => Fail(reason, FaultKinds.Of(exception), exception);

    /// <inheritdoc cref="Fail(string, Exception?)"/>
    public void Fail(string reason, FaultKind kind, Exception? exception = null)
    {
        var fault = exception is null ? reason : $"{reason} {exception.GetType().Name}: {exception.Message}";
        if (Interlocked.CompareExchange(ref _fault, fault, null) is not null)
            return;
        Damage = FaultKinds.DamageOf(exception);
        Kind = kind;
        LogOutOfService(exception, _group, reason, kind);
        Failed?.Invoke();
    }

    [LoggerMessage(Level = LogLevel.Critical, Message = "This replica of group '{Group}' is out of service ({Kind}): {Reason}")]
    private partial void LogOutOfService(Exception? exception, string group, string reason, FaultKind kind);
}

/// <summary>The kind of a failure. It decides how the replica can be repaired.</summary>
internal enum FaultKind
{
    /// <summary>A bug, for example in a table. Only a restart can help, maybe with another software version.</summary>
    Failure,

    /// <summary>The disk is full, or refuses reads or writes (SAFETY 9). The replica is opened again when the disk accepts writes.</summary>
    Disk,

    /// <summary>The data on disk is damaged, or differs from the group's data (SAFETY 10, S2). Only the peers can restore it.</summary>
    Damage,
}

/// <summary>Finds the kind of a failure from its exception.</summary>
internal static class FaultKinds
{
    public static FaultKind Of(Exception? exception) => exception switch
    {
        null => FaultKind.Failure,
        RaftStorageException { IsDamage: true } or DamagedLogException or DivergedLogException => FaultKind.Damage,
        PeerUnavailableException or ProtocolViolationException => FaultKind.Failure,
        IOException or UnauthorizedAccessException => FaultKind.Disk,
        AggregateException { InnerException: { } inner } => Of(inner),

        // DotNext reports in this way what has ended one of its transitions, for example a failed flush of a vote.
        System.Diagnostics.UnreachableException { InnerException: { } cause } => Of(cause),
        _ => FaultKind.Failure,
    };

    public static DamageCode DamageOf(Exception? exception) => exception switch
    {
        RaftStorageException storage => storage.Code,
        AggregateException or System.Diagnostics.UnreachableException => DamageOf(exception.InnerException),
        _ => DamageCode.Other,
    };
}
