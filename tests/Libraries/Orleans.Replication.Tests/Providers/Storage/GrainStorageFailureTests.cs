using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Providers;
using Orleans.Replication.Groups;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Tests.Groups;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Providers.Storage;

/// <summary>What grain storage says, and what is true, when the group cannot do what it is asked.</summary>
[Trait("Takes", "medium")]
public sealed class GrainStorageFailureTests
{
    private const string Name = "deposit";

    private static readonly GrainId Grain = GrainId.Create("account", "1");
    private static readonly TestGroupOptions Impatient = new() { ProposalTimeout = TimeSpan.FromSeconds(1), ReadTimeout = TimeSpan.FromSeconds(1) };

    [Fact]
    public async Task Without_a_majority_nothing_is_written_and_the_error_reports_it()
    {
        await using var group = new TestGroup(3, Impatient);
        await group.Members[0].StartAsync();
        var state = new GrainState<Deposit>(new("Ada", 1));

        var error = await Assert.ThrowsAsync<RaftGrainStorageException>(() => Storage(group.Members[0]).WriteStateAsync(Name, Grain, state));
        Assert.False(error.OutcomeUnknown);
        Assert.IsType<ReplicationUnavailableException>(error.InnerException);
        Assert.Null(state.ETag);
        Assert.False(state.RecordExists);
        Assert.Equal(new("Ada", 1), state.State);

        await Assert.ThrowsAsync<RaftGrainStorageException>(() => Storage(group.Members[0]).ReadStateAsync(Name, Grain, state));
        await Assert.ThrowsAsync<RaftGrainStorageException>(() => Storage(group.Members[0]).ClearStateAsync(Name, Grain, state));

        // The first start of a group needs all of its voters.
        await Task.WhenAll(group.Members[1].StartAsync(), group.Members[2].StartAsync());
        await FoundedCluster.WaitForSettingsAsync(group.Members.Select(member => member.Group));
        Assert.False((await ReadPatientlyAsync(group.Members[0])).RecordExists);
    }

    [Fact]
    public async Task A_silo_that_stops_without_a_majority_gives_up_stream_subscriptions_but_not_grain_states()
    {
        await using var group = new TestGroup(3, new() { ProposalTimeout = TimeSpan.FromMinutes(1), ReadTimeout = TimeSpan.FromMinutes(1) });
        var member = group.Members[0];
        await member.StartAsync();
        var lifecycle = new SiloLifecycleSubject(NullLogger<SiloLifecycleSubject>.Instance);
        member.Services.GetRequiredService<ShutdownLimit>().Participate(lifecycle);
        await lifecycle.OnStart();
        await lifecycle.OnStop();

        var ofGrain = Storage(member).WriteStateAsync(Name, Grain, new GrainState<Deposit>(new("Ada", 1)));
        var subscriptions = member.Storage(ProviderConstants.DEFAULT_PUBSUB_PROVIDER_NAME);
        foreach (var access in (Func<Task>[])[
            () => subscriptions.WriteStateAsync(Name, Grain, new GrainState<Deposit>(new("Ada", 1))), () => subscriptions.ReadStateAsync(Name, Grain, new GrainState<Deposit>())])
        {
            Assert.IsType<TimeoutException>((await Assert.ThrowsAsync<RaftGrainStorageException>(access)).InnerException);
        }

        Assert.False(ofGrain.IsCompleted);
        await member.StopAsync();
        await Assert.ThrowsAsync<RaftGrainStorageException>(() => ofGrain);
    }

    [Fact]
    public async Task After_an_unknown_outcome_the_next_write_is_a_conflict_when_the_first_one_happened()
    {
        await using var group = await TestGroup.StartAsync(3, Impatient);
        var leader = await group.WaitForLeaderAsync();
        var state = await WriteNewPatientlyAsync(leader);
        var (other, third) = Others(group, leader);
        await third.StopAsync();

        // Only the leader gets the entry. The other cannot win an election without the leader's vote, and it lacks the entry: so when the two
        // meet again, the leader leads on and the entry is committed.
        await WriteIntoTheVoidAsync(group, state, () => group.Network.Cut(leader.PeerId, other.PeerId), leader);
        var before = state.ETag;
        group.Network.Heal();
        await group.WaitForLeaderAsync();
        await EventuallyReadAsync(leader, read => read.State!.Owner == "void");

        state.State = new("next", 3);
        var conflict = await Assert.ThrowsAsync<InconsistentStateException>(
            () => RetryAsync(() => Storage(leader).WriteStateAsync(Name, Grain, state)));
        Assert.Equal(before, conflict.CurrentEtag);
        Assert.Equal((await ReadPatientlyAsync(leader)).ETag, conflict.StoredEtag);
        Assert.Equal("void", (await ReadPatientlyAsync(leader)).State!.Owner);
    }

    [Fact]
    public async Task After_an_unknown_outcome_the_next_write_succeeds_when_the_first_one_did_not_happen()
    {
        await using var group = await TestGroup.StartAsync(3, Impatient);
        var leader = await group.WaitForLeaderAsync();
        var state = await WriteNewPatientlyAsync(leader);
        var (other, third) = Others(group, leader);

        // The two others elect a leader of their own, whose log replaces the entry.
        await WriteIntoTheVoidAsync(group, state, () => group.Network.Isolate(leader.PeerId, group.Members.Select(m => m.PeerId)), leader);
        await Eventually.TrueAsync("a leader among the others", () => other.IsLeader || third.IsLeader);
        var survivor = other.IsLeader ? other : third;
        Assert.Equal(state.ETag, (await ReadPatientlyAsync(survivor)).ETag);

        group.Network.Heal();
        await Eventually.TrueAsync("the old leader to follow", () => !leader.IsLeader && leader.Group.GetStatus().Leader is not null);
        state.State = new("next", 3);
        await group.PatientlyAsync(() => Storage(leader).WriteStateAsync(Name, Grain, state));
        Assert.Equal("next", (await ReadPatientlyAsync(survivor)).State!.Owner);
    }

    [Fact]
    public async Task Every_member_can_immediately_read_the_write_of_another()
    {
        await using var group = await TestGroup.StartAsync(3);
        var state = await WriteNewAsync(group.Members[0]);
        for (var i = 0; i < 30; i++)
        {
            state.State = new("Ada", i);
            await Storage(group.Members[i % 3]).WriteStateAsync(Name, Grain, state);
            foreach (var member in group.Members)
                Assert.Equal((i, state.ETag), await AmountAndETagAsync(member));
        }
    }

    [Fact]
    public async Task States_survive_a_restart()
    {
        await using var group = await TestGroup.StartAsync(1);
        var state = await WriteNewAsync(group.Members[0]);
        await group.Members[0].StopAsync();
        await group.Members[0].StartAsync();
        await group.WaitForLeaderAsync();
        var read = await ReadAsync(group.Members[0]);
        Assert.Equal((state.State, state.ETag), (read.State, read.ETag));
    }

    [Fact]
    public async Task A_state_that_is_too_large_is_refused_and_changes_nothing()
    {
        await using var group = await TestGroup.StartAsync(1, new() { MaxCommandBytes = 4096 });
        var state = await WriteNewAsync(group.Members[0]);
        state.State = new(new string('a', 5000), 1);
        var error = await Assert.ThrowsAsync<RaftGrainStorageException>(() => Storage(group.Members[0]).WriteStateAsync(Name, Grain, state));
        Assert.False(error.OutcomeUnknown);
        Assert.Contains("MaxCommandBytes", error.Message, StringComparison.Ordinal);
        Assert.Equal(new("Ada", 1), (await ReadAsync(group.Members[0])).State);
    }

    [Fact]
    public async Task A_state_that_is_nested_too_deep_to_be_read_is_not_written()
    {
        await using var group = await TestGroup.StartAsync(1);
        var error = await Assert.ThrowsAsync<RaftGrainStorageException>(() => Storage(group.Members[0]).WriteStateAsync(
            Name, Grain, new GrainState<Tests.Groups.States.Nest>(Tests.Groups.States.Nest.Of(1_000))));
        Assert.Contains("the limit is 256 levels", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_unreadable_state_does_not_change_the_activation()
    {
        await using var group = await TestGroup.StartAsync(1);
        await Storage(group.Members[0]).WriteStateAsync(Name, Grain, new GrainState<string>("no deposit"));
        var state = new GrainState<Deposit>(new("Ada", 1), "5") { RecordExists = true };
        await Assert.ThrowsAsync<UnreadableRecordException>(() => Storage(group.Members[0]).ReadStateAsync(Name, Grain, state));
        Assert.Equal((new Deposit("Ada", 1), "5", true), (state.State, state.ETag, state.RecordExists));
    }

    [Theory]
    [InlineData(TestGroup.Tombstones)]
    [InlineData(TestGroup.Deletes)]
    public async Task An_unreadable_state_can_be_cleared_with_its_etag_and_is_not_overwritten_without_it(string provider)
    {
        await using var group = await TestGroup.StartAsync(1);
        var storage = group.Members[0].Storage(provider);
        var written = new GrainState<string>("no deposit");
        await storage.WriteStateAsync(Name, Grain, written);
        var state = new GrainState<Deposit>();
        var first = await Assert.ThrowsAsync<UnreadableRecordException>(() => storage.ReadStateAsync(Name, Grain, state));
        await Assert.ThrowsAsync<InconsistentStateException>(() => storage.WriteStateAsync(Name, Grain, state));
        await Assert.ThrowsAsync<InconsistentStateException>(() => storage.ClearStateAsync(Name, Grain, state));

        await storage.WriteStateAsync(Name, Grain, written);
        state.ETag = first.ETag;
        await Assert.ThrowsAsync<InconsistentStateException>(() => storage.ClearStateAsync(Name, Grain, state));
        state.ETag = (await Assert.ThrowsAsync<UnreadableRecordException>(() => storage.ReadStateAsync(Name, Grain, state))).ETag;
        await storage.ClearStateAsync(Name, Grain, state);
        Assert.False(state.RecordExists);
        state.State = new("Ada", 1);
        await storage.WriteStateAsync(Name, Grain, state);
    }

    [Fact]
    public async Task A_cancelled_call_throws_an_OperationCanceledException()
    {
        await using var group = new TestGroup(3);
        await group.Members[0].StartAsync();
        using var cancelled = new CancellationTokenSource(TimeSpan.FromMilliseconds(50));
        var state = new GrainState<Deposit>(new("Ada", 1));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => Storage(group.Members[0]).WriteStateAsync(Name, Grain, state, cancelled.Token));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => Storage(group.Members[0]).ReadStateAsync(Name, Grain, state, cancelled.Token));
    }

    [Fact]
    public async Task The_exception_is_serialized_between_silos_with_its_message()
    {
        await using var services = new ServiceCollection().AddSerializer().BuildServiceProvider();
        var serializer = services.GetRequiredService<Serializer>();
        var error = new RaftGrainStorageException("failed", new ReplicationOutcomeUnknownException("late"));
        var copy = Assert.IsType<RaftGrainStorageException>(serializer.Deserialize<Exception>(serializer.SerializeToArray<Exception>(error)));
        Assert.True(copy.OutcomeUnknown);
        Assert.Equal("failed", copy.Message);
        Assert.IsType<ReplicationOutcomeUnknownException>(copy.InnerException);
    }

    private static IGrainStorage Storage(GroupMember member) => member.Storage(TestGroup.Tombstones);

    private static (GroupMember, GroupMember) Others(TestGroup group, GroupMember leader) =>
        group.Members.Where(m => m != leader).ToArray() is [var first, var second] ? (first, second) : throw new InvalidOperationException();

    private static async Task<GrainState<Deposit>> WriteNewAsync(GroupMember member)
    {
        var state = new GrainState<Deposit>(new("Ada", 1));
        await Storage(member).WriteStateAsync(Name, Grain, state);
        return state;
    }

    private static async Task<GrainState<Deposit>> ReadAsync(GroupMember member)
    {
        var state = new GrainState<Deposit>();
        await Storage(member).ReadStateAsync(Name, Grain, state);
        return state;
    }

    /// <summary>On a busy machine, a call can miss the time limits of <see cref="Impatient"/>.</summary>
    private static async Task<GrainState<Deposit>> ReadPatientlyAsync(GroupMember member)
    {
        var state = new GrainState<Deposit>();
        await RetryAsync(() => Storage(member).ReadStateAsync(Name, Grain, state));
        return state;
    }

    private static async Task<GrainState<Deposit>> WriteNewPatientlyAsync(GroupMember member)
    {
        // A conflict means that an earlier attempt has been written.
        await RetryAsync(async () =>
        {
            if (await Record.ExceptionAsync(() => WriteNewAsync(member)) is { } error and not InconsistentStateException)
                throw error;
        });
        return await ReadPatientlyAsync(member);
    }

    private static async Task<(int, string?)> AmountAndETagAsync(GroupMember member)
    {
        var read = await ReadAsync(member);
        return (read.State!.Amount, read.ETag);
    }

    /// <summary>
    /// Writes on a leader that was cut off a moment ago and does not know it. When it noticed first, nothing entered its log: then the cut is
    /// healed and made again.
    /// </summary>
    private static async Task WriteIntoTheVoidAsync(TestGroup group, GrainState<Deposit> state, Action cut, GroupMember leader)
    {
        for (var attempt = 0; attempt < 10; attempt++)
        {
            await TransferBackAsync(group, leader);
            var (etag, exists) = (state.ETag, state.RecordExists);
            state.State = new("void", 2);
            cut();
            var error = await Assert.ThrowsAsync<RaftGrainStorageException>(() => Storage(leader).WriteStateAsync(Name, Grain, state));
            Assert.Equal((new Deposit("void", 2), etag, exists), (state.State, state.ETag, state.RecordExists));
            if (error.OutcomeUnknown)
                return;
            group.Network.Heal();
        }
        Assert.Fail("The leader noticed in each of ten attempts that it was cut off before it had taken the write.");
    }

    private static Task TransferBackAsync(TestGroup group, GroupMember leader) => RetryAsync(async () =>
    {
        var current = await group.WaitForLeaderAsync();
        if (current != leader)
            await current.Group.TransferLeadershipAsync(leader.PeerId);
        if (!leader.IsLeader)
            throw new RaftGrainStorageException("The member does not lead yet.");
    });

    private static Task EventuallyReadAsync(GroupMember member, Func<GrainState<Deposit>, bool> condition) => RetryAsync(async () =>
    {
        if (!condition(await ReadAsync(member)))
            throw new RaftGrainStorageException("not yet");
    });

    // Right after a fault is healed the group may still be electing.
    private static Task RetryAsync(Func<Task> call) =>
        Eventually.SucceedsAsync(call, error => error is RaftGrainStorageException or Raft.RaftException);
}
