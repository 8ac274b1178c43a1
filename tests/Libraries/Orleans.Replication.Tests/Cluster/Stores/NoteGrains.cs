using Microsoft.Extensions.DependencyInjection;
using Orleans.Concurrency;
using Orleans.EventSourcing;
using Orleans.Providers;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Runtime;
using Orleans.Storage;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.Tests.Cluster.Stores;

[GenerateSerializer]
public sealed class Note
{
    [Id(0)]
    public string? Text { get; set; }
}

public interface INote : IGrain
{
    Task<string?> Read();
}

public interface INumberNote : INote, IGrainWithIntegerKey;

public interface IOtherNumberNote : INote, IGrainWithIntegerCompoundKey;

public interface IGuidNote : INote, IGrainWithGuidCompoundKey;

public interface ITextNote : INote, IGrainWithStringKey;

public interface IGenericNote<T> : INote, IGrainWithStringKey;

/// <summary>All these grains have the state name "state".</summary>
[StorageProvider(ProviderName = Notes.Provider)]
public abstract class NoteGrain : Grain<Note>, INote
{
    public Task<string?> Read() => Task.FromResult(State.Text);
}

public sealed class NumberNoteGrain : NoteGrain, INumberNote;

public sealed class OtherNumberNoteGrain : NoteGrain, IOtherNumberNote;

public sealed class GuidNoteGrain : NoteGrain, IGuidNote;

public sealed class TextNoteGrain([PersistentState("note", Notes.Provider)] IPersistentState<Note> note) : Grain, ITextNote
{
    public Task<string?> Read() => Task.FromResult(note.State.Text);
}

public sealed class GenericNoteGrain<T>([PersistentState("a/b", Notes.Provider)] IPersistentState<Note> note) : Grain, IGenericNote<T>
{
    public Task<string?> Read() => Task.FromResult(note.State.Text);
}

public interface IDiary : IGrainWithStringKey
{
    /// <summary>Returns the whole text.</summary>
    Task<string?> Append(string? text);
}

[StorageProvider(ProviderName = Notes.Provider), LogConsistencyProvider(ProviderName = Notes.Provider)]
public sealed class JournaledNoteGrain : JournaledGrain<Note, Note>, IDiary
{
    public async Task<string?> Append(string? text)
    {
        if (text is not null)
            await RaiseConditionalEvent(new Note { Text = text });
        return State.Text;
    }

    protected override void TransitionState(Note state, Note @event) => state.Text += @event.Text;
}

public interface IDeed : IGrainWithStringKey
{
    Task Activate();

    [Transaction(TransactionOption.Create)]
    Task<string?> Append(string? text);
}

[Reentrant]
public sealed class TransactionalNoteGrain([TransactionalState("deed", Notes.Provider)] ITransactionalState<Note> deed) : Grain, IDeed
{
    public Task<string?> Append(string? text) => deed.PerformUpdate<string?>(note => note.Text += text);

    public Task Activate() => Task.CompletedTask;
}

/// <summary>Reads and writes notes in any storage, as an activation would.</summary>
internal static class Notes
{
    public const string Provider = "notes";

    public static IGrainStorage Storage(this IServiceProvider services, string name = Provider) =>
        services.GetRequiredKeyedService<IGrainStorage>(name);

    public static async Task<string?> ReadNoteAsync(this IGrainStorage storage, StateId id)
    {
        var state = new GrainState<Note>(new());
        await storage.ReadStateAsync(id.Name, id.Grain, state);
        return state.RecordExists ? state.State!.Text : null;
    }

    /// <param name="text">Null clears the state.</param>
    public static async Task WriteNoteAsync(this IGrainStorage storage, StateId id, string? text)
    {
        var state = new GrainState<Note>(new());
        await storage.ReadStateAsync(id.Name, id.Grain, state);
        state.State = new() { Text = text };
        await (text is null ? storage.ClearStateAsync(id.Name, id.Grain, state) : storage.WriteStateAsync(id.Name, id.Grain, state));
    }

    public static async Task<StoreMoveStatus> StatusAsync(this IServiceProvider services, string move) =>
        (await services.GetRequiredService<IStoreMoves>().GetStatusAsync()).Single(status => status.Name == move);
}
