using Orleans.Replication.Groups.Messages;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Groups.Access;

/// <summary>Translates the failures in a silo's answers to exceptions for the caller. The exception still shows whether something was written.</summary>
internal static class AccessFailures
{
    /// <summary>True when nothing was written, and a retry, or another silo, may succeed.</summary>
    public static bool IsWorthAnotherTry(FailureKind kind) => IsOfTheSilo(kind) || kind is FailureKind.Busy or FailureKind.Unavailable;

    /// <summary>True when the cause is the configuration of the silo or of the caller. Another silo may be configured differently.</summary>
    public static bool IsOfTheSilo(FailureKind kind) => kind is FailureKind.NotAllowed or FailureKind.WrongVersion or FailureKind.OtherCluster or FailureKind.NoGroup;

    /// <summary>Creates the exception for the caller.</summary>
    /// <param name="failure">The failure in the silo's answer.</param>
    /// <param name="request">The request that failed.</param>
    public static Exception ToError(Failure failure, AccessRequest request) => failure.Kind switch
    {
        FailureKind.DiskFull => new ReplicationDiskFullException(failure.Message),
        FailureKind.Busy => new ReplicationBusyException(failure.Message),
        FailureKind.Unavailable => new ReplicationUnavailableException(failure.Message),
        FailureKind.Rejected => DuplicateRefusal.ToError(failure.Message, failure.Code, failure.Index),
        FailureKind.NotKept => new VersionNotKeptException(request.ReadAt?.Version ?? 0, failure.Version),
        FailureKind.NotReached => NotReached(request.ReadAt?.Version ?? 0, failure.Message),
        FailureKind.Invalid or FailureKind.Malformed => new ArgumentException(failure.Message),
        FailureKind.Unreadable or FailureKind.NotAllowed or FailureKind.WrongVersion or FailureKind.OtherCluster or FailureKind.NoGroup =>
            new ReplicationConfigurationException(failure.Message).WithCode(failure.Code),
        FailureKind.SessionEnded => new SessionEndedException(failure.Message),

        // Also for failure kinds of later versions.
        _ => request.Propose is null ? new ReplicationUnavailableException(failure.Message) : new ReplicationOutcomeUnknownException(failure.Message),
    };

    private static ArgumentOutOfRangeException NotReached(long version, string message) => new(nameof(version), version, message);
}

/// <summary>The group has ended the session of a write. Nothing was written.</summary>
internal sealed class SessionEndedException(string message) : Exception(message);

/// <summary>The last failure of each silo that received one request.</summary>
internal sealed class AccessFailureList
{
    private readonly Dictionary<string, (FailureKind Kind, string Reason)> _last = [];

    /// <summary>Why an attempt of a write may have been applied; null if none has written anything.</summary>
    public string? Doubt { get; set; }

    /// <summary>True when all failures are caused by the configuration of the caller or of the silos, so that a retry cannot succeed.</summary>
    public bool IsFinal => _last.Count > 0 && _last.Values.All(failure => AccessFailures.IsOfTheSilo(failure.Kind));

    /// <summary>The last failure of each silo.</summary>
    public string Reasons => string.Join(" ", _last.Select(failure => $"{failure.Key}: {failure.Value.Reason}"));

    /// <summary>True if an earlier attempt on the silo has failed.</summary>
    public bool Has(string peer) => _last.ContainsKey(peer);

    /// <summary>Adds the failure in a silo's answer.</summary>
    public void Add(string peer, Failure failure) => _last[peer] = (failure.Kind, failure.Message);

    /// <summary>Adds a silo that did not answer.</summary>
    public void Add(string peer, string reason) => _last[peer] = (FailureKind.Unspecified, reason);

    /// <summary>Creates the exception for a write with a <see cref="Doubt"/> that is not repeated again.</summary>
    public ReplicationOutcomeUnknownException ToUnknown(string reason) =>
        new($"{Doubt} The write may have been applied. Its repetition has failed: {reason}");

    /// <summary>Creates the exception for the caller. Without a <see cref="Doubt"/>, nothing was written.</summary>
    public ReplicationException ToError(string group)
    {
        var reasons = Reasons;
        if (Doubt is not null)
            return ToUnknown($"no silo served it in time. {reasons}");
        var message = $"No silo served the request for group '{group}'. Nothing was written. {(reasons.Length > 0 ? reasons : "The time limit was reached before a silo was asked.")}";
        if (IsFinal)
            return new ReplicationConfigurationException(message);
        return _last.Values.Any(failure => failure.Kind == FailureKind.Busy) && _last.Values.All(failure => failure.Kind is FailureKind.Busy or FailureKind.Unspecified)
            ? new ReplicationBusyException(message)
            : new ReplicationUnavailableException(message);
    }
}
