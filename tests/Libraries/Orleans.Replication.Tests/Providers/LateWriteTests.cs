using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Replication.Groups;
using Orleans.Replication.Providers.Journals;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Providers.Transactions;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Groups;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Runtime;
using Orleans.Serialization.Serializers;
using Orleans.Storage;
using Orleans.Transactions;

namespace Orleans.Replication.Tests.Providers;

/// <summary>A write has an unknown outcome, and reaches the group after the grain has read its data again.</summary>
public sealed class LateWriteTests : IClassFixture<GroupOfOne>
{
    private readonly GrainId _grain = GrainId.Create("account", Guid.NewGuid().ToString());
    private readonly IGroupClient _client = DispatchProxy.Create<IGroupClient, SlowLink>();
    private readonly GroupMember _member;

    public LateWriteTests(GroupOfOne group)
    {
        _member = ((IGroupFixture)group).Writer;
        Link.Group = _member.Client;
    }

    private static CancellationToken Stop => TestContext.Current.CancellationToken;

    private SlowLink Link => (SlowLink)_client;

    private static OrleansGrainStorageSerializer Serializer => new(SiloServices.Serializer);

    [Theory]
    [InlineData(0, false)]
    [InlineData(0, true)]
    [InlineData(1, false)]
    [InlineData(1, true)]
    public async Task A_commit_that_a_load_missed_never_happens(int committed, bool sameActivation)
    {
        var first = Transactional();
        var etag = (await first.Load()).ETag;
        if (committed > 0)
            etag = await CommitAsync(first, etag, committed);
        await HoldAsync(() => CommitAsync(first, etag, 2));

        var next = sameActivation ? first : Transactional();
        var loaded = await next.Load();

        Assert.Equal(CommandStatus.VersionMismatch, await Link.DeliverAsync());
        Assert.Equal(committed, loaded.CommittedState.Amount);
        await CommitAsync(next, loaded.ETag, 3);
        Assert.Equal(3, (await Transactional().Load()).CommittedState.Amount);
    }

    [Fact]
    public async Task A_former_activation_cannot_make_the_first_commit_after_a_load()
    {
        var former = Transactional();
        Assert.Null((await former.Load()).ETag);
        Assert.Null((await Transactional().Load()).ETag);
        await Assert.ThrowsAsync<InconsistentStateException>(() => CommitAsync(former, null, 1));
    }

    [Fact]
    public async Task A_state_that_was_only_loaded_can_be_stored_without_a_load()
    {
        await CommitAsync(Transactional(), (await Transactional().Load()).ETag, 1);
        Assert.Equal(1, (await Transactional().Load()).CommittedState.Amount);
    }

    [Fact]
    public async Task A_commit_between_the_read_and_the_fence_is_loaded()
    {
        var etag = await CommitAsync(Transactional(), null, 1);
        await HoldAsync(() => CommitAsync(Transactional(), etag, 2));
        Link.BeforeNext = _ => Link.DeliverAsync();
        Assert.Equal(2, (await Transactional().Load()).CommittedState.Amount);
    }

    [Fact]
    public async Task A_load_fails_if_its_fence_is_refused_and_repeats_one_with_an_unknown_outcome()
    {
        await CommitAsync(Transactional(), null, 1);
        var storage = Transactional();
        Link.BeforeNext = _ => throw new ReplicationUnavailableException("The data is moving.");
        await Assert.ThrowsAsync<ReplicationUnavailableException>(storage.Load);
        Link.BeforeNext = Hold;
        var loaded = await storage.Load();
        Assert.Equal(CommandStatus.VersionMismatch, await Link.DeliverAsync());
        await CommitAsync(storage, loaded.ETag, 2);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public async Task A_commit_in_grain_storage_that_its_grain_missed_never_happens(int committed)
    {
        var storage = GrainStorage(caller: _grain);
        var first = await ReadAsync(storage);
        first.State!.CommittedSequenceId = committed;
        if (committed > 0)
            await storage.WriteStateAsync("vault", _grain, first, Stop);
        first.State.CommittedSequenceId = 2;
        await HoldAsync(() => storage.WriteStateAsync("vault", _grain, first, Stop));

        var next = await ReadAsync(GrainStorage(caller: _grain));

        Assert.Equal(CommandStatus.VersionMismatch, await Link.DeliverAsync());
        var seen = await ReadAsync(GrainStorage(caller: GrainId.Create("reader", "other")));
        Assert.Equal((next.ETag, committed > 0, committed), (seen.ETag, seen.RecordExists, seen.State!.CommittedSequenceId));
        await storage.WriteStateAsync("vault", _grain, next, Stop);
    }

    [Fact]
    public async Task A_late_clear_keeps_the_events_that_were_confirmed_since()
    {
        var journal = new Journal(JournalTable.Header("journals", _grain), () => _client);
        var position = await journal.AppendAsync(default, Guid.NewGuid(), [new byte[] { 1 }], Stop);
        await HoldAsync(() => journal.ClearAsync(Stop));
        await journal.AppendAsync(position!.Value, Guid.NewGuid(), [new byte[] { 2 }], Stop);

        await Link.DeliverAsync();

        using var reading = await journal.OpenAsync(default, Stop);
        Assert.Equal(2, reading.Events.Count());
    }

    private static Task<string> CommitAsync(RaftTransactionalStateStorage<Vault> storage, string? etag, int number) => storage.Store(
        etag, new(), [new() { SequenceId = number, TransactionId = "tx", State = new() { Amount = number } }], number, null);

    private RaftTransactionalStateStorage<Vault> Transactional() => new RaftTransactionalStateStorageFactory(
        "bank", new(Serializer), _ => _client, SiloServices.Serializer).Create<Vault>("vault", _grain);

    private RaftGrainStorage GrainStorage(GrainId caller) => new(new StateRecords(
        "bank",
        new() { GrainStorageSerializer = Serializer },
        new(Serializer),
        _ => _client,
        _member.Services.GetRequiredService<IActivatorProvider>(),
        NullLogger.Instance))
    {
        Contexts = new RunningGrain(caller),
    };

    private async Task<GrainState<TransactionalStateRecord<Vault>>> ReadAsync(RaftGrainStorage storage)
    {
        var state = new GrainState<TransactionalStateRecord<Vault>>();
        await storage.ReadStateAsync("vault", _grain, state, Stop);
        return state;
    }

    private Task Hold(Command command)
    {
        Link.Held = command;
        throw new ReplicationOutcomeUnknownException("The proposal is held back.");
    }

    private async Task HoldAsync(Func<Task> write)
    {
        Link.BeforeNext = Hold;
        Assert.IsType<ReplicationOutcomeUnknownException>((await Record.ExceptionAsync(write))?.GetBaseException());
    }

    /// <summary>Forwards all calls to a group, and lets the test act before the next proposal.</summary>
    public class SlowLink : DispatchProxy
    {
        internal IGroupClient Group { get; set; } = null!;

        internal Func<Command, Task>? BeforeNext { get; set; }

        internal Command Held { get; set; }

        internal async Task<CommandStatus> DeliverAsync() => (await Group.ProposeAsync(Held, Stop)).Status;

        protected override object? Invoke(MethodInfo? targetMethod, object?[]? args) =>
            args is [Command command, _] ? new ValueTask<CommandResult>(ProposeAsync(command)) : targetMethod?.Invoke(Group, args);

        private async Task<CommandResult> ProposeAsync(Command command)
        {
            (var before, BeforeNext) = (BeforeNext, null);
            await (before?.Invoke(command) ?? Task.CompletedTask);
            return await Group.ProposeAsync(command, Stop);
        }
    }

    /// <summary>An activation that has an id, and no components.</summary>
    public class BareActivation : DispatchProxy
    {
        public GrainId Grain { get; set; }

        protected override object? Invoke(MethodInfo? targetMethod, object?[]? args) => targetMethod!.Name switch
        {
            "get_GrainId" => Grain,
            "get_Deactivated" => Task.CompletedTask,
            _ => null,
        };
    }

    private sealed class RunningGrain(GrainId grain) : IGrainContextAccessor
    {
        public IGrainContext GrainContext
        {
            get
            {
                var activation = DispatchProxy.Create<IGrainContext, BareActivation>();
                ((BareActivation)activation).Grain = grain;
                return activation;
            }
        }
    }
}
