using Orleans.Replication.Raft;
using Orleans.Replication.Testing.Silos;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing;

/// <summary>
/// The replicas of a test cluster: finds their leader, and causes faults. Get it with <c>cluster.GetReplicas()</c>.
/// Cause one fault at a time. To stop, restart and add silos, use the methods of the cluster.
/// </summary>
public sealed class TestReplicas
{
    /// <summary>A leader that is separated from its majority does not answer. Then the search starts again.</summary>
    private static readonly TimeSpan ConfirmationTimeout = TimeSpan.FromSeconds(1);

    private readonly SiloGroup _group;
    private readonly Func<IEnumerable<InProcessSiloHandle>> _silos;
    private readonly Func<InProcessSiloHandle, Task> _kill;
    private readonly Func<InProcessSiloHandle, Task<InProcessSiloHandle>> _restart;

    internal TestReplicas(
        SiloGroup group,
        Func<IEnumerable<InProcessSiloHandle>> silos,
        Func<InProcessSiloHandle, Task> kill,
        Func<InProcessSiloHandle, Task<InProcessSiloHandle>> restart) =>
        (_group, _silos, _kill, _restart) = (group, silos, kill, restart);

    /// <summary>Waits until a group has a leader that a majority confirms, and returns its silo.</summary>
    /// <param name="group">The name of a group, or of a shard such as <c>orders.0</c>.</param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    /// <exception cref="ArgumentException">The silos have no such group.</exception>
    /// <exception cref="InvalidOperationException">No majority of the group's voters is running and connected.</exception>
    /// <exception cref="TimeoutException">The group had no leader for three minutes.</exception>
    public async Task<InProcessSiloHandle> GetLeaderAsync(
        string group = ReplicationGroups.Default, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrEmpty(group);
        InProcessSiloHandle? leader = null;
        await Waiting.UntilAsync(
            () => $"group '{group}' has a leader. {_group}",
            async () => (leader = await FindLeaderAsync(group, cancellationToken).ConfigureAwait(false)) is not null,
            cancellationToken).ConfigureAwait(false);
        return leader!;
    }

    /// <summary>
    /// Kills the silo that leads a group. The silo does not transfer its leadership, and its folder stays. Waits until the
    /// group has a new leader, and the other silos know that the silo is dead.
    /// </summary>
    /// <returns>The killed silo. <c>cluster.RestartSiloAsync</c> starts it again.</returns>
    /// <exception cref="InvalidOperationException">
    /// The group would have no majority without its leader, for example in a cluster of two silos. Nothing was killed.
    /// </exception>
    /// <inheritdoc cref="GetLeaderAsync"/>
    public async Task<InProcessSiloHandle> KillLeaderAsync(
        string group = ReplicationGroups.Default, CancellationToken cancellationToken = default)
    {
        var leader = await GetLeaderAsync(group, cancellationToken).ConfigureAwait(false);
        var member = HostOf(leader).Member;
        if (!HasMajority(member.Find(group)!, without: member))
        {
            throw new InvalidOperationException(
                $"Without its leader, group '{group}' would have no majority to elect another one. Use at least three silos, "
                + "and restart stopped silos first. To test a group without a majority, pass the result of "
                + $"{nameof(GetLeaderAsync)}() to cluster.KillSiloAsync(). {_group}");
        }

        await _kill(leader).ConfigureAwait(false);
        await GetLeaderAsync(group, cancellationToken).ConfigureAwait(false);
        return leader;
    }

    /// <summary>
    /// Separates the replicas of some silos from those of all other silos, until <see cref="Heal"/>. The given silos still
    /// reach each other. A silo that is restarted is no longer separated.
    /// </summary>
    /// <remarks>
    /// Orleans' own connections stay, so no silo is declared dead, and grain calls still reach every silo. On a side
    /// without a majority, writes and linearizable reads fail. Stale reads work.
    /// </remarks>
    /// <param name="silos">Running silos of this cluster: at least one, and not all.</param>
    /// <exception cref="ArgumentException">There are no silos on one side, or a silo does not run in this cluster.</exception>
    /// <exception cref="InvalidOperationException">A silo has replaced its <see cref="ISiloTransport"/> too late.</exception>
    public void Separate(params IEnumerable<SiloHandle> silos)
    {
        ArgumentNullException.ThrowIfNull(silos);
        var side = silos.Select(silo => HostOf(silo).Member).ToHashSet();
        var running = Running().Select(silo => HostOf(silo).Member).ToList();
        if (side.Count == 0 || side.Count == running.Count)
            throw new ArgumentException("Pass the silos of one side: at least one silo, and not all.", nameof(silos));
        if (running.Exists(member => member.Transport is null))
        {
            throw new InvalidOperationException(
                $"These silos have their own {nameof(ISiloTransport)}, and cannot be separated. Configure the transport "
                + "before you call AddRaftReplication() on the builder of the cluster.");
        }

        _group.Separate(side);
    }

    /// <summary>Ends all separations. Does not wait: the replicas that were separated catch up soon after.</summary>
    public void Heal() => _group.Heal();

    /// <summary>
    /// Kills a silo, deletes all its data except its identity, and starts it again. Waits until it has received the data
    /// from the other silos.
    /// </summary>
    /// <param name="silo">A running silo of this cluster.</param>
    /// <returns>The silo after its restart.</returns>
    /// <exception cref="ArgumentException">The silo does not run in this cluster.</exception>
    /// <exception cref="InvalidOperationException">
    /// One of the silo's groups would have no majority that could repair it. Nothing was deleted.
    /// </exception>
    /// <exception cref="TimeoutException">The silo did not start within three minutes.</exception>
    public async Task<InProcessSiloHandle> WipeDiskAsync(SiloHandle silo)
    {
        var member = HostOf(silo).Member;
        if (member.Groups.FirstOrDefault(group => !HasMajority(group, without: member)) is { } lost)
        {
            throw new InvalidOperationException(
                $"Without silo {silo.Name}, group '{lost.Name}' would have no majority to repair it. Use at least three "
                + $"silos, and restart stopped silos first. {_group}");
        }

        await _kill((InProcessSiloHandle)silo).ConfigureAwait(false);
        member.DeleteData();
        return await _restart((InProcessSiloHandle)silo).ConfigureAwait(false);
    }

    /// <summary>
    /// Waits until no state is due for any trigger, and all calls of triggers have returned. That includes the states that
    /// those calls have made due. With a fake clock, call it after <c>Advance</c>.
    /// </summary>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    /// <exception cref="InvalidOperationException">
    /// No running silo declares a trigger; or a trigger is paused; or its calls have left a state due for half a minute.
    /// </exception>
    /// <exception cref="TimeoutException">States were still due after three minutes.</exception>
    public Task WaitForTriggersAsync(CancellationToken cancellationToken = default)
    {
        var wait = new TriggerWait(() => Running().Select(silo => silo.SiloHost.Services));
        return Waiting.UntilAsync(() => $"no trigger is due. {wait.Obstacle}", () => wait.IsOverAsync(cancellationToken), cancellationToken);
    }

    private static async Task<bool> ConfirmAsync(RaftGroup replica, CancellationToken cancellationToken)
    {
        try
        {
            await replica.ReadBarrierAsync(cancellationToken).AsTask()
                .WaitAsync(ConfirmationTimeout, cancellationToken).ConfigureAwait(false);
            return replica.GetStatus().Role == RaftRole.Leader;
        }
        catch (Exception error) when (error is RaftException or TimeoutException)
        {
            return false;
        }
    }

    private async Task<InProcessSiloHandle?> FindLeaderAsync(string group, CancellationToken cancellationToken)
    {
        var silos = Running().Select(silo => (Silo: silo, ((TestSiloHost)silo.SiloHost).Member)).ToList();
        if (silos.Count == 0)
            throw new InvalidOperationException("No silo of this test cluster is running. Call DeployAsync() first.");
        if (!silos.Exists(silo => silo.Member.Knows(group)))
        {
            throw new ArgumentException(
                $"The silos have no group '{group}'. Add it to the option Groups. A shard has a name such as 'orders.0'.",
                nameof(group));
        }

        var replicas = silos.Select(silo => (silo.Silo, silo.Member, Replica: silo.Member.Find(group)!))
            .Where(silo => silo.Replica is not null).ToList();
        if (replicas.Count > 0 && !replicas.Exists(silo => HasMajority(silo.Replica)))
        {
            throw new InvalidOperationException(
                $"Group '{group}' cannot have a leader: no majority of its voters is running and connected. Restart stopped "
                + $"silos, or call {nameof(Heal)}(). {_group}");
        }

        foreach (var (silo, member, replica) in replicas.Where(silo => silo.Replica.GetStatus().Role == RaftRole.Leader))
        {
            if (_group.FindMajority(VotersOf(replica)).Contains(member)
                && await ConfirmAsync(replica, cancellationToken).ConfigureAwait(false))
            {
                return silo;
            }
        }

        return null;
    }

    private static List<string> VotersOf(RaftGroup replica) =>
        [.. replica.GetStatus().Members.Where(member => member.Role == RaftMemberRole.Voter).Select(member => member.Id)];

    // A replica that is just being opened knows no voters yet.
    private bool HasMajority(RaftGroup replica, TestMember? without = null) =>
        VotersOf(replica) is var voters && (voters.Count == 0 || _group.FindMajority(voters, without).Count > 0);

    private IEnumerable<InProcessSiloHandle> Running() =>
        _silos().Where(silo => silo.SiloHost is TestSiloHost { IsRunning: true });

    private TestSiloHost HostOf(SiloHandle silo)
    {
        ArgumentNullException.ThrowIfNull(silo);
        return Running().FirstOrDefault(running => running == silo)?.SiloHost as TestSiloHost ?? throw new ArgumentException(
            $"Silo {silo.Name} does not run in this test cluster. After a restart, use the new handle.", nameof(silo));
    }
}
