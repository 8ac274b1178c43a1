using Orleans.Replication.Network.Transport;

namespace Orleans.Replication.Groups.Access;

/// <summary>One call of an <see cref="AccessClient"/>, with all its attempts.</summary>
/// <param name="Group">The group.</param>
/// <param name="Members">The silos that may serve the group.</param>
/// <param name="Deadline">The time limit of the whole call.</param>
/// <param name="Cancelled">The caller's token.</param>
internal sealed record AccessCall(string Group, KnownMembers Members, WaitLimit Deadline, CancellationToken Cancelled) : IDisposable
{
    /// <summary>
    /// The silence after which the call turns to another silo. It doubles each time, so that a link with frequent short
    /// stalls does not make a transfer start again and again.
    /// </summary>
    public required TimeSpan MaxSilence { get; set; }

    public void Dispose() => Deadline.Dispose();
}
