using System.Diagnostics;
using System.Runtime.ExceptionServices;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Testing.Silos;

/// <summary>
/// Wraps the host of a test silo. When its start returns, the silo takes part in its groups, and the running silos know
/// it. A start that cannot succeed fails early. A kill is a crash for the other silos.
/// </summary>
internal sealed class TestSiloHost(IHost inner, SiloGroup group) : IHost, IAsyncDisposable
{
    /// <summary>Silos that are started together do not begin at the same moment.</summary>
    private static readonly TimeSpan MaxTimeWithoutMajority = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan MaxTimeToCancel = TimeSpan.FromSeconds(30);

    /// <summary>The member, from the start until it is released.</summary>
    private TestMember? _member;
    private bool _hasFailed;
    private int _isDisposed;

    public IServiceProvider Services => inner.Services;

    public bool IsRunning => _member?.Running is not null;

    public TestMember Member { get => field ?? throw new InvalidOperationException("The silo has not started."); private set; }

    public async Task StartAsync(CancellationToken cancellationToken = default)
    {
        _member = Member = Services.GetRequiredService<TestMember>();
        using var starting = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var start = Task.Run(() => StartAndJoinAsync(starting.Token), CancellationToken.None);
        try
        {
            await SuperviseAsync(start, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error)
        {
            _hasFailed = true;
            if (!group.Members.Any(member => member.HasJoined))
                group.FoundingError ??= error;
            await starting.CancelAsync().ConfigureAwait(false);
            await start.WaitAsync(MaxTimeToCancel, CancellationToken.None).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await ((IAsyncDisposable)inner).DisposeAsync().AsTask().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await ReleaseAsync().ConfigureAwait(false);

            // Orleans reports a cancellation between two stages with an exception of its own.
            if (error is OrleansLifecycleCanceledException)
                cancellationToken.ThrowIfCancellationRequested();
            throw;
        }
    }

    /// <param name="cancellationToken">Orleans passes a cancelled token to kill the silo.</param>
    public async Task StopAsync(CancellationToken cancellationToken = default)
    {
        if (_hasFailed)
            return;
        var killed = cancellationToken.IsCancellationRequested ? _member?.Running : null;
        _member?.Running = null;

        // A killed silo must not hand anything over.
        if (killed is not null)
            group.Separate([Member]);

        // Without a majority, a silo cannot record its end. A real one would try for seconds.
        if (_member is not null && !group.Majority.Contains(Member))
            Services.GetRequiredService<IOptions<RaftReplicationOptions>>().Value.ShutdownTimeout = TimeSpan.FromMilliseconds(1);

        try
        {
            await inner.StopAsync(cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            await ReleaseAsync().ConfigureAwait(false);
        }

        if (killed is not null)
            await DeclareDeadAsync(killed.Address).ConfigureAwait(false);
    }

    public void Dispose() => DisposeAsync().AsTask().GetAwaiter().GetResult();

    public async ValueTask DisposeAsync()
    {
        // The inner host disposes of its services, and this object is one of them.
        if (_hasFailed || Interlocked.Exchange(ref _isDisposed, 1) != 0)
            return;
        await ReleaseAsync().ConfigureAwait(false);
        await ((IAsyncDisposable)inner).DisposeAsync().ConfigureAwait(false);
    }

    /// <summary>Repeats a change of the members until it succeeds. The changes of other silos may be pending.</summary>
    private Task ChangeMembersAsync(Func<Task> change, CancellationToken cancellationToken)
    {
        var refusal = "";
        return Waiting.UntilAsync(() => $"silo {Member.SiloName} is a member. {refusal} {group}", TryAsync, cancellationToken);

        async Task<bool> TryAsync()
        {
            try
            {
                await change().ConfigureAwait(false);
                return true;
            }
            catch (RaftException error)
            {
                refusal = error.Message;
                return false;
            }
        }
    }

    /// <summary>Waits for the start, and throws as soon as it cannot succeed. A silo itself would wait without end.</summary>
    private async Task SuperviseAsync(Task start, CancellationToken cancellationToken)
    {
        var lastMajority = Stopwatch.GetTimestamp();
        await Waiting.UntilAsync(() => $"silo {Member.SiloName} has started. {group}", HasEnded, cancellationToken).ConfigureAwait(false);
        await start.ConfigureAwait(false);

        bool HasEnded()
        {
            if (start.IsCompleted)
                return true;
            if (!group.Members.Any(member => member.HasJoined))
            {
                if (group.FoundingError is { } error)
                    ExceptionDispatchInfo.Throw(error);
                lastMajority = Stopwatch.GetTimestamp();
            }
            else if (group.Majority.Contains(Member))
            {
                lastMajority = Stopwatch.GetTimestamp();
            }

            if (Stopwatch.GetElapsedTime(lastMajority) <= MaxTimeWithoutMajority)
                return false;
            throw new InvalidOperationException(
                $"Silo {Member.SiloName} cannot start: it does not reach a majority of the {group.Voters} voters. Start several "
                + "silos at once, with StartSilosAsync(count) or StartAdditionalSilosAsync(count). If silos are separated, call "
                + $"Heal() first. {group}");
        }
    }

    private async Task StartAndJoinAsync(CancellationToken cancellationToken)
    {
        Member.Replication = Services.GetRequiredService<IReplicationHost>();
        var isFirst = group.Members.All(member => member.Running is null);
        var admission = Member.HasJoined || Member.Index < group.Voters ? Task.CompletedTask : AdmitAsync(cancellationToken);
        await inner.StartAsync(cancellationToken).ConfigureAwait(false);
        await admission.ConfigureAwait(false);

        var self = new RunningSilo(Services);
        (Member.Running, Member.HasJoined) = (self, true);
        await PromoteAsync(cancellationToken).ConfigureAwait(false);
        await Waiting.UntilAsync(() => $"silo {Member.SiloName} is ready. {group}", IsReady, cancellationToken).ConfigureAwait(false);

        // A client that has lost all its silos refuses calls until it has found this one.
        if (isFirst && self.Gateway is not null && group.Client is { } client)
            await Waiting.UntilAsync(() => "the client is connected.", client.IsConnectedAsync, cancellationToken).ConfigureAwait(false);

        bool IsReady() => Member.CommonGroups.All(TakesPart) && group.Members.Where(other => other.Side == Member.Side)
            .All(other => other.Running is not { } silo || (silo.Knows(self) && self.Knows(silo)));
    }

    /// <summary>False while a replica with an empty folder receives its data. It does not vote until then.</summary>
    private bool TakesPart(RaftGroup replica) => replica.GetStatus() is { WaitsFor: null } status
        && (status.Role != RaftRole.Learner || !status.Members.Any(IsVotingSelf));

    private bool IsVotingSelf(RaftMember member) => member.Id == Member.PeerId && member.Role == RaftMemberRole.Voter;

    /// <summary>Adds this silo to the groups as a learner, as an operator would.</summary>
    private async Task AdmitAsync(CancellationToken cancellationToken)
    {
        TestMember? voter = null;
        await Waiting.UntilAsync(
            () => $"silo {Member.SiloName} finds a running voter. {group}",
            () => Member.Groups.Count > 0
                && (voter = group.Majority.FirstOrDefault(member => member.Running is not null)) is not null,
            cancellationToken).ConfigureAwait(false);
        var peer = Member.Replication!.ReadPeer(Member.Address)!;
        foreach (var replica in voter!.CommonGroups.ToList())
        {
            await ChangeMembersAsync(
                () => replica.IsMember(peer.Id) ? Task.CompletedTask : replica.AddLearnerAsync(peer, cancellationToken),
                cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Raises the number of voters when the cluster has grown to three or five silos.</summary>
    private async Task PromoteAsync(CancellationToken cancellationToken)
    {
        var voters = SiloGroup.VotersAmong(group.Members.TakeWhile(member => member.HasJoined).Count());
        foreach (var learner in group.Members.Take(voters).Skip(group.Voters))
        {
            foreach (var replica in Member.CommonGroups.ToList())
            {
                await ChangeMembersAsync(() => replica.PromoteAsync(learner.PeerId, cancellationToken), cancellationToken)
                    .ConfigureAwait(false);
            }
        }

        group.Voters = Math.Max(group.Voters, voters);
    }

    /// <summary>Lets the others declare a killed silo dead now, as they do when a process ends. Probes would take long.</summary>
    private Task DeclareDeadAsync(SiloAddress killed) => Waiting.UntilAsync(
        () => $"the other silos know that silo {Member.SiloName} is dead. {group}",
        async () =>
        {
            var others = group.Majority.Select(member => member.Running).OfType<RunningSilo>();
            if (others.FirstOrDefault(silo => !silo.KnowsDead(killed)) is not { } unaware)
                return true;
            await unaware.DeclareDeadAsync(killed).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            return false;
        },
        CancellationToken.None);

    /// <summary>Closes the files and the port, if the silo has not, and lets another silo use them.</summary>
    private async Task ReleaseAsync()
    {
        if (Interlocked.Exchange(ref _member, null) is not { } member)
            return;
        if (member.Replication is IAsyncDisposable replication)
            await replication.DisposeAsync().ConfigureAwait(false);
        group.Release(member);
    }
}

/// <summary>What Orleans on a running silo knows of the cluster. Can still be asked after the silo has stopped.</summary>
internal sealed class RunningSilo(IServiceProvider services)
{
    private readonly ILocalSiloDetails _details = services.GetRequiredService<ILocalSiloDetails>();
    private readonly IClusterMembershipService _membership = services.GetRequiredService<IClusterMembershipService>();
    private readonly ISiloStatusOracle _statuses = services.GetRequiredService<ISiloStatusOracle>();
    private readonly IClusterManifestProvider _manifests = services.GetRequiredService<IClusterManifestProvider>();

    public SiloAddress Address => _details.SiloAddress;

    /// <summary>Null if the silo accepts no clients.</summary>
    public SiloAddress? Gateway => _details.GatewayAddress;

    /// <summary>True if this silo can place grains on the other one.</summary>
    public bool Knows(RunningSilo other) => _statuses.GetApproximateSiloStatus(other.Address) == SiloStatus.Active
        && _manifests.Current.Silos.ContainsKey(other.Address);

    public bool KnowsDead(SiloAddress silo) => _statuses.GetApproximateSiloStatus(silo) is SiloStatus.Dead or SiloStatus.None;

    public async Task DeclareDeadAsync(SiloAddress silo)
    {
        await _membership.Refresh().ConfigureAwait(false);
        if (!KnowsDead(silo))
            await _membership.TryKill(silo).ConfigureAwait(false);
    }
}
