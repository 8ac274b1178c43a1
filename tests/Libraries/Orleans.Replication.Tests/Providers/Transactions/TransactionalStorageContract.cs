using Orleans.Replication.Providers.Transactions;
using Orleans.Replication.Tests.Groups;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Runtime;
using Orleans.Storage;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.Tests.Providers.Transactions;

/// <summary>The contract of <see cref="ITransactionalStateStorage{TState}"/>, sentence by sentence. Each test has a grain of its own.</summary>
public abstract class TransactionalStorageContract
{
    private static readonly DateTime Time = new(2026, 2, 3, 4, 5, 6, 789, DateTimeKind.Utc);

    private readonly GrainId _grain = GrainId.Create("account", "Ада/" + Guid.NewGuid());
    private readonly IGroupFixture _group;
    private readonly RaftTransactionalStateStorage<Vault> _writer;
    private readonly RaftTransactionalStateStorage<Vault> _reader;

    private protected TransactionalStorageContract(IGroupFixture group)
    {
        _group = group;
        _writer = Storage(group.Writer);
        _reader = Storage(group.Reader);
    }

    [Fact]
    public async Task A_state_that_was_never_stored_is_new_and_has_no_etag()
    {
        var loaded = await _reader.Load();
        Assert.Null(loaded.ETag);
        Assert.Equal((0, 0), (loaded.CommittedSequenceId, loaded.CommittedState.Amount));
        Assert.Empty(loaded.PendingStates);
        Assert.Empty(loaded.Metadata.CommitRecords);
    }

    [Fact]
    public async Task Prepared_states_are_loaded_in_order_and_are_not_committed()
    {
        var etag = await StoreAsync(null, [Pending(1, 10), Pending(2, 20)]);
        await StoreAsync(etag, [Pending(300, 30), Pending(3, 31)]);
        var loaded = await _reader.Load();
        Assert.Equal([(1, 10), (2, 20), (3, 31), (300, 30)], Amounts(loaded));
        Assert.Equal((0, 0), (loaded.CommittedSequenceId, loaded.CommittedState.Amount));
        var first = loaded.PendingStates[0];
        Assert.Equal(("tx-1", Time), (first.TransactionId, first.TimeStamp));
    }

    [Fact]
    public async Task An_unreadable_state_causes_an_error_and_is_not_replaced_by_a_new_one()
    {
        var other = _group.Writer.CreateTransactionalStorage("bank").Create<Parcel>("vault", _grain);
        PendingTransactionState<Parcel> pending = new() { SequenceId = 1, TransactionId = "tx-1", TimeStamp = Time, State = new() { Label = "Посылка" } };
        var etag = await other.Store(null, new(), [pending], null, null);
        await Assert.ThrowsAsync<UnreadableRecordException>(_reader.Load);
        await other.Store(etag, new(), [], 1, null);
        await Assert.ThrowsAsync<UnreadableRecordException>(_reader.Load);
        Assert.Equal("Посылка", (await other.Load()).CommittedState.Label);
    }

    [Fact]
    public async Task Preparing_the_same_number_again_replaces_the_state()
    {
        var etag = await StoreAsync(null, [Pending(1, 10), Pending(2, 20)]);
        await StoreAsync(etag, [Pending(2, 21)]);
        Assert.Equal([(1, 10), (2, 21)], Amounts(await _reader.Load()));
    }

    [Fact]
    public async Task A_commit_stores_the_prepared_state_and_removes_all_up_to_it()
    {
        var etag = await StoreAsync(null, [Pending(1, 10), Pending(2, 20), Pending(3, 30)]);
        await StoreAsync(etag, commitUpTo: 2);
        var loaded = await _reader.Load();
        Assert.Equal((2, 20), (loaded.CommittedSequenceId, loaded.CommittedState.Amount));
        Assert.Equal([(3, 30)], Amounts(loaded));
    }

    [Fact]
    public async Task A_state_can_be_prepared_and_committed_in_the_same_change()
    {
        await StoreAsync(null, [Pending(1, 10), Pending(2, 20)], commitUpTo: 1);
        var loaded = await _reader.Load();
        Assert.Equal((1, 10), (loaded.CommittedSequenceId, loaded.CommittedState.Amount));
        Assert.Equal([(2, 20)], Amounts(loaded));
    }

    [Fact]
    public async Task Committing_a_committed_state_again_changes_only_the_metadata()
    {
        var etag = await StoreAsync(null, [Pending(1, 10), Pending(2, 20)], commitUpTo: 1);
        await StoreAsync(etag, commitUpTo: 1);
        var loaded = await _reader.Load();
        Assert.Equal((1, 10), (loaded.CommittedSequenceId, loaded.CommittedState.Amount));
        Assert.Equal([(2, 20)], Amounts(loaded));
    }

    [Fact]
    public async Task Committing_a_state_that_was_never_prepared_fails_and_changes_nothing()
    {
        var etag = await StoreAsync(null, [Pending(1, 10)]);
        await Assert.ThrowsAsync<InvalidOperationException>(() => StoreAsync(etag, [Pending(3, 30)], commitUpTo: 2));
        var loaded = await _writer.Load();
        Assert.Equal((etag, 0L), (loaded.ETag, loaded.CommittedSequenceId));
        Assert.Equal([(1, 10)], Amounts(loaded));
    }

    [Fact]
    public async Task An_abort_removes_all_later_prepared_states()
    {
        var etag = await StoreAsync(null, [Pending(1, 10), Pending(2, 20), Pending(3, 30)]);
        await StoreAsync(etag, abortAfter: 1);
        Assert.Equal([(1, 10)], Amounts(await _reader.Load()));
    }

    [Fact]
    public async Task An_abort_of_all_prepared_states_keeps_those_of_the_same_change()
    {
        var etag = await StoreAsync(null, [Pending(1, 10), Pending(2, 20)]);
        await StoreAsync(etag, [Pending(1, 11)], abortAfter: 0);
        Assert.Equal([(1, 11)], Amounts(await _reader.Load()));
    }

    [Fact]
    public async Task The_metadata_is_replaced_and_read_back()
    {
        var transaction = Guid.NewGuid();
        var metadata = new TransactionalStateMetaData { TimeStamp = Time, CommitRecords = { [transaction] = new() { Timestamp = Time, WriteParticipants = [] } } };
        await _writer.Store(null, metadata, null, null, null);
        var loaded = await _reader.Load();
        Assert.Equal((Time, Time), (loaded.Metadata.TimeStamp, loaded.Metadata.CommitRecords[transaction].Timestamp));

        await _writer.Store(loaded.ETag, new(), [], null, null);
        Assert.Empty((await _reader.Load()).Metadata.CommitRecords);
    }

    [Fact]
    public async Task Every_store_returns_a_new_etag_and_a_load_returns_the_same_one()
    {
        var first = await StoreAsync(null);
        var second = await StoreAsync(first);
        Assert.NotEqual(first, second);
        Assert.Equal(second, (await _writer.Load()).ETag);
    }

    [Theory]
    [InlineData(null)]
    [InlineData("")]
    [InlineData("0")]
    [InlineData("wrong")]
    [InlineData("9000000000000000000")]
    public async Task A_wrong_etag_is_a_conflict_and_changes_nothing(string? etag)
    {
        var stored = await StoreAsync(null, [Pending(1, 10)]);
        await Assert.ThrowsAsync<InconsistentStateException>(() => StoreAsync(etag, [Pending(1, 11)], commitUpTo: 1));
        var loaded = await _writer.Load();
        Assert.Equal((stored, 0L), (loaded.ETag, loaded.CommittedSequenceId));
        Assert.Equal([(1, 10)], Amounts(loaded));
    }

    [Theory]
    [InlineData("")]
    [InlineData("1")]
    public async Task An_etag_for_a_state_that_was_never_stored_is_a_conflict(string etag)
    {
        await Assert.ThrowsAsync<InconsistentStateException>(() => StoreAsync(etag, [Pending(1, 10)]));
        Assert.Null((await _reader.Load()).ETag);
    }

    [Fact]
    public async Task When_two_activations_store_the_one_with_the_conflict_can_load_and_continue()
    {
        var loser = Storage(_group.Reader);
        var etag = await StoreAsync(null, [Pending(1, 10)]);
        await StoreAsync(etag, commitUpTo: 1);
        await Assert.ThrowsAsync<InconsistentStateException>(() => loser.Store(etag, new(), [Pending(2, 20)], null, null));
        var loaded = await loser.Load();
        await loser.Store(loaded.ETag, loaded.Metadata, [Pending(2, 20)], 2, null);
        Assert.Equal((2, 20), ((await _writer.Load()).CommittedSequenceId, (await _writer.Load()).CommittedState.Amount));
    }

    [Fact]
    public async Task States_with_different_names_grains_or_providers_are_separate()
    {
        await StoreAsync(null, [Pending(1, 10)], commitUpTo: 1);
        Assert.Null((await _group.Reader.CreateTransactionalStorage("bank").Create<Vault>("other", _grain).Load()).ETag);
        Assert.Null((await _group.Reader.CreateTransactionalStorage("bank").Create<Vault>("vault", GrainId.Create("account", "2")).Load()).ETag);
        Assert.Null((await _group.Reader.CreateTransactionalStorage("other").Create<Vault>("vault", _grain).Load()).ETag);
    }

    private static PendingTransactionState<Vault> Pending(long sequence, int amount) => new()
    {
        SequenceId = sequence,
        TransactionId = $"tx-{sequence}",
        TimeStamp = Time,
        State = new() { Amount = amount },
    };

    private static IEnumerable<(long Sequence, int Amount)> Amounts(TransactionalStorageLoadResponse<Vault> loaded) =>
        loaded.PendingStates.Select(pending => (pending.SequenceId, pending.State.Amount));

    private RaftTransactionalStateStorage<Vault> Storage(GroupMember member) => member.CreateTransactionalStorage("bank").Create<Vault>("vault", _grain);

    private Task<string> StoreAsync(string? etag, List<PendingTransactionState<Vault>>? prepare = null, long? commitUpTo = null, long? abortAfter = null) =>
        _writer.Store(etag, new(), prepare, commitUpTo, abortAfter);
}
