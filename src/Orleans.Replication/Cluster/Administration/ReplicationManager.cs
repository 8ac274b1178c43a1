using Orleans.Replication.Model;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Cluster.Administration;

/// <summary>
/// Operations for administrators of the groups on this silo, by the name of a group and with addresses as text. Throws a <see cref="ReplicationException"/> instead of a
/// <see cref="RaftException"/>, except a <see cref="MembershipChangeException"/>.
/// </summary>
internal class ReplicationManager(IReplicationHost host)
{
    public virtual RaftGroupStatus GetStatus(string group) => host.GetGroup(group).GetStatus();

    public virtual IReadOnlyList<RaftGroupStatus> GetStatus() => [.. host.Groups.Select(group => group.GetStatus())];

    public Task TransferLeadershipAsync(string group, string? to, CancellationToken cancellationToken) => OnAsync(group, async found =>
    {
        await found.TransferLeadershipAsync(to, cancellationToken).ConfigureAwait(false);
        return true;
    });

    public Task<long> TakeSnapshotAsync(string group, CancellationToken cancellationToken) => OnAsync(group, found => found.TakeSnapshotAsync(cancellationToken));

    /// <param name="group">The group's name.</param>
    /// <param name="destination">The stream to write to. The stream is not closed.</param>
    /// <param name="stale">
    /// False: first wait until the replica has all writes that were acknowledged before the call. True: back up the replica as it is, which does not need a quorum.
    /// </param>
    /// <param name="cancellationToken">Cancels the backup. The data written so far is not a usable backup.</param>
    public Task<RaftBackupInfo> BackupAsync(string group, Stream destination, bool stale, CancellationToken cancellationToken) => OnAsync(group, async found =>
    {
        if (!stale)
            await found.ReadBarrierAsync(cancellationToken).ConfigureAwait(false);
        return await found.BackupAsync(destination, cancellationToken).ConfigureAwait(false);
    });

    public Task AddVoterAsync(string group, string address, CancellationToken cancellationToken) => ChangeAsync(group, found => found.AddVoterAsync(Read(address), cancellationToken));

    public Task AddLearnerAsync(string group, string address, CancellationToken cancellationToken) => ChangeAsync(group, found => found.AddLearnerAsync(Read(address), cancellationToken));

    public Task PromoteMemberAsync(string group, string peerId, CancellationToken cancellationToken) => ChangeAsync(group, found => found.PromoteAsync(peerId, cancellationToken));

    public Task DemoteMemberAsync(string group, string peerId, CancellationToken cancellationToken) => ChangeAsync(group, found => found.DemoteAsync(peerId, cancellationToken));

    public Task RemoveMemberAsync(string group, string peerId, CancellationToken cancellationToken) => ChangeAsync(group, found => found.RemoveAsync(peerId, cancellationToken));

    public Task MoveMemberAsync(string group, string address, CancellationToken cancellationToken) => ChangeAsync(group, found => found.ReplaceAddressAsync(Read(address), cancellationToken));

    public RaftGroupSettings GetSettings(string group)
    {
        try
        {
            return host.GetGroup(group).Settings;
        }
        catch (RaftException error)
        {
            throw RaftErrors.Translate(error);
        }
    }

    public Task<RaftGroupSettings> ChangeSettingsAsync(string group, Func<RaftGroupSettings, RaftGroupSettings> change, CancellationToken cancellationToken) =>
        OnAsync(group, found => found.ChangeSettingsAsync(change, cancellationToken));

    public Task SetTimeAsync(string group, DateTimeOffset time, CancellationToken cancellationToken) => ChangeAsync(group, found => found.SetTimeAsync(time, cancellationToken));

    private RaftPeer Read(string address) => host.ReadPeer(address) ?? throw new ArgumentException(
        $"'{address}' is not a valid address of a silo. An address has a TCP port and ends with the peer id of the silo, like /ip4/10.0.0.2/tcp/4001/p2p/12D3KooW….", nameof(address));

    private async Task ChangeAsync(string group, Func<RaftGroup, Task> change) => await OnAsync(group, async found =>
    {
        await change(found).ConfigureAwait(false);
        return true;
    }).ConfigureAwait(false);

    private async Task<T> OnAsync<T>(string group, Func<RaftGroup, Task<T>> act)
    {
        var found = host.GetGroup(group);
        try
        {
            return await act(found).ConfigureAwait(false);
        }
        catch (RaftException error) when (error is not MembershipChangeException)
        {
            throw RaftErrors.Translate(error);
        }
    }
}
