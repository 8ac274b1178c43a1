using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Orleans.EventSourcing;
using Orleans.Journaling;
using Orleans.Providers;
using Orleans.Replication.Raft;
using Orleans.Transactions;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.Releases;

// The stored data contains the names of these types and grains. Do not change them.

/// <summary>A state, an event, or the state of a journal.</summary>
[GenerateSerializer, Alias("note")]
public sealed class Note
{
    [Id(0)] public string Text { get; set; } = string.Empty;

    public void Apply(Note added) => Text += added.Text;
}

/// <summary>A large state. In format 1, a chain of operations is stored beside it.</summary>
#if FORMAT_1
[LargeState(1)]
#endif
[GenerateSerializer, Alias("book")]
public sealed record Book
{
    [Id(0)] public string Text { get; init; } = string.Empty;
}

[GenerateSerializer, Alias("add-page")]
public sealed record AddPage([property: Id(0)] string Text) : IReplicatedOperation<Book, int>
{
    public OperationResult<Book, int> Apply(Book state, in OperationContext context) => (new Book { Text = state.Text + Text }, 0);
}

/// <summary>A table of the application: each command appends to a record.</summary>
public sealed class OwnTable : IReplicatedTable
{
    public string Name => "own";

    public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
    {
        var before = state.TryGet(context.Key, out var record) ? record.Value : default;
        state.Put(context.Key, [.. before.Span, .. context.Payload.Span]);
        return CommandOutcome.Ok();
    }
#if BEFORE_0_8

    public void Reset()
    {
    }
#endif
}

public interface INoteGrain : IGrainWithStringKey
{
    Task Add(string text);

    Task<Stored> Read();
}

public interface IEventsGrain : INoteGrain;

[GrainType("events"), LogConsistencyProvider(ProviderName = "events")]
public sealed class EventsGrain : JournaledGrain<Note, Note>, IEventsGrain
{
    public Task Add(string text)
    {
        RaiseEvents([new Note { Text = text }, new Note { Text = "+" }]);
        return ConfirmEvents();
    }

    public async Task<Stored> Read()
    {
        await RefreshNow();
        var events = await RetrieveConfirmedEvents(0, Version);
        return new($"{State.Text} from {string.Join(',', events.Select(added => added.Text))}", Version);
    }
}

public interface IDurableNoteGrain : INoteGrain;

[GrainType("durable")]
public sealed class DurableNoteGrain([FromKeyedServices("lines")] IDurableList<string> lines) : DurableGrain, IDurableNoteGrain
{
    public async Task Add(string text)
    {
        lines.Add(text);
        await WriteStateAsync();
    }

    public Task<Stored> Read() => Task.FromResult(new Stored(string.Join(',', lines), lines.Count));
}

public interface IAccountGrain : IGrainWithStringKey
{
    [Transaction(TransactionOption.CreateOrJoin)]
    Task Add(string text, IAccountGrain? also);

    [Transaction(TransactionOption.CreateOrJoin)]
    Task<string> Read();
}

[GrainType("account"), Concurrency.Reentrant]
public sealed class AccountGrain([TransactionalState("balance")] ITransactionalState<Note> note) : Grain, IAccountGrain
{
    public async Task Add(string text, IAccountGrain? also)
    {
        await note.PerformUpdate(state => state.Text += text);
        if (also is not null)
            await also.Add(text, null);
    }

    public Task<string> Read() => note.PerformRead(state => state.Text);
}

public interface IUndecidedGrain : INoteGrain;

/// <summary>Uses the storage of transactional states directly. So it sees the etag, and leaves a prepared state behind.</summary>
[GrainType("undecided")]
public sealed class UndecidedGrain(ITransactionalStateStorageFactory factory) : Grain, IUndecidedGrain
{
    private ITransactionalStateStorage<Note> Storage => factory.Create<Note>("undecided", GrainContext);

    public async Task Add(string text)
    {
        var found = await Storage.Load();
        var next = found.CommittedSequenceId + found.PendingStates.Count + 1;
        var metadata = new TransactionalStateMetaData { TimeStamp = Records.Future.AddDays(next) };
        await Storage.Store(found.ETag, metadata, [Prepare(next), Prepare(next + 1)], commitUpTo: next, abortAfter: null);

        PendingTransactionState<Note> Prepare(long sequence) => new()
        {
            SequenceId = sequence,
            TransactionId = $"transaction {sequence}",
            TimeStamp = Records.Future,
            TransactionManager = new ParticipantId("manager", GrainReference, ParticipantId.Role.Manager),
            State = new Note { Text = $"{found.CommittedState.Text}{text}#{sequence}" },
        };
    }

    public async Task<Stored> Read()
    {
        var found = await Storage.Load();
        var text = new StringBuilder($"{found.CommittedSequenceId} {found.CommittedState.Text} {found.Metadata.TimeStamp:O}");
        foreach (var pending in found.PendingStates)
        {
            text.AppendJoin(' ', ";", pending.SequenceId, pending.TransactionId, pending.TimeStamp.Ticks);
            text.AppendJoin(' ', ",", pending.TransactionManager.Reference.GrainId, pending.State.Text);
        }

        return Stored.Of(text.ToString(), found.ETag);
    }
}
