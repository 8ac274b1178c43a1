using System.ComponentModel;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft;

/// <summary>The <see cref="RaftGroupOptions.StateMachineVersion"/> of each member of a group.</summary>
/// <param name="ConfigurationIndex">
/// The configuration whose members were asked. If a command has another <see cref="CommandContext.ConfigurationIndex"/>,
/// the members have changed since.
/// </param>
/// <param name="Members">The versions by member id. Null: the member did not answer. 0: it declares no version.</param>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed record MemberVersions(long ConfigurationIndex, IReadOnlyDictionary<string, int?> Members);

/// <content>Asks the members for the versions of their tables.</content>
public sealed partial class RaftGroup
{
    /// <summary>
    /// Asks all voters and learners for their <see cref="RaftGroupOptions.StateMachineVersion"/>. Waits for at most
    /// <see cref="RaftOptions.AppendTimeout"/>. A member may restart with another version after it has answered.
    /// </summary>
    /// <returns>Null if this process is not a member, or has not applied the last change of the members yet.</returns>
    /// <exception cref="GroupUnavailableException">The group is not started or out of service on this member.</exception>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public async Task<MemberVersions?> GetStateMachineVersionsAsync(CancellationToken cancellationToken = default)
    {
        var replica = Serving;

        // Read the index first. If the members change in between, the index is too old, and the caller can detect that.
        var index = AppliedConfiguration.IndexOf(replica.State.Get(StateKeys.Configuration));
        var logged = replica.Engine.Configuration;
        if (logged.Index > replica.Engine.AppliedIndex || logged.Configuration.Find(LocalId) is null)
            return null;
        var ids = logged.Configuration.Members.Select(member => member.Id).ToList();
        var versions = await Task.WhenAll(ids.Select(AskAsync)).ConfigureAwait(false);
        return new MemberVersions(index, ids.Zip(versions).ToDictionary());

        async Task<int?> AskAsync(string member)
        {
            if (member == LocalId)
                return _options.StateMachineVersion;
            if (!replica.Peers.TryGetValue(member, out var channel))
                return null;
            try
            {
                var request = new GroupRequest { Status = new Status() };
                var status = await channel.CallAsync(request, _options.AppendTimeout, cancellationToken).ConfigureAwait(false);
                return status.Answer == Answer.Ok ? status.StateMachineVersion : null;
            }
            catch (PeerUnavailableException)
            {
                return null;
            }
        }
    }
}
