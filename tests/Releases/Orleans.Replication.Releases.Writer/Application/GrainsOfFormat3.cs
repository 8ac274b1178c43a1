#if !FORMAT_1 && !FORMAT_2
using System.Text.Json;
using Orleans.GrainDirectory;
using Orleans.Streams;

namespace Orleans.Replication.Releases;

// The stored data contains the names of these types and grains. Do not change them.

public interface ICollectionsGrain : INoteGrain;

[GrainType("collections")]
public sealed class CollectionsGrain(
    [ReplicatedState("dictionary")] IReplicatedDictionary<(string Text, int Number), Note> dictionary,
    [ReplicatedState("queue")] IReplicatedQueue<string> queue,
    [ReplicatedState("log")] IReplicatedLog<string> log) : Grain, ICollectionsGrain
{
    public async Task Add(string text)
    {
        await dictionary.SetAsync((text, -1), new Note { Text = "stays" });
        await dictionary.SetAsync((text, 1), new Note { Text = "expires" }, timeToLive: TimeSpan.FromDays(30_000));
        await queue.EnqueueManyAsync([text, text + "+"]);
        await queue.DequeueAsync();
        await log.AppendManyAsync([text, text + "+"]);
        await log.TrimAsync(maxItems: 3);
    }

    public async Task<Stored> Read()
    {
        var items = (await dictionary.GetRangeAsync()).Items;
        object?[] all =
        [
            await dictionary.CountAsync(), items.Select(item => $"{item.Key} {item.Value.Text} {item.ExpiresAt:O}"),
            await queue.CountAsync(), await queue.TryPeekAsync(), await log.ReadAsync(0),
        ];
        return items.Count == 0 ? Records.Missing : new(JsonSerializer.Serialize(all), items.Max(item => item.Version));
    }
}

public abstract class StoredNoteGrain(IPersistentState<Note> note) : Grain
{
    public Task Add(string text)
    {
        note.State.Text += text;
        return note.WriteStateAsync();
    }

    public async Task<Stored> Read()
    {
        await note.ReadStateAsync();
        return note.RecordExists ? Stored.Of(note.State.Text, note.Etag) : Records.Missing;
    }
}

public interface IMovedGrain : INoteGrain;

/// <summary>Its provider has moved to a shard set that no setting names.</summary>
[GrainType("moved")]
public sealed class MovedGrain([PersistentState("note", Silos.Moved)] IPersistentState<Note> note)
    : StoredNoteGrain(note), IMovedGrain;

public interface IMovingGrain : INoteGrain;

/// <summary>The silos were killed during the move of its provider.</summary>
[GrainType("moving")]
public sealed class MovingGrain([PersistentState("note", Silos.Moving)] IPersistentState<Note> note)
    : StoredNoteGrain(note), IMovingGrain;

public interface IAdoptedGrain : INoteGrain;

/// <summary>Its state has moved in from Redis.</summary>
[GrainType("adopted")]
public sealed class AdoptedGrain([PersistentState("note", Silos.Adopted)] IPersistentState<Note> note)
    : StoredNoteGrain(note), IAdoptedGrain
{
    public const string FirstText = "from Redis";
    public const string CopiedKey = "copied";

    /// <summary>With a slash, the key in Redis fits several grains. So the row waits for its first read.</summary>
    public const string WaitingKey = "still/waiting";
}

public interface ILeasedGrain : INoteGrain;

/// <summary>Runs under the activation lease. Its version is the fencing token of its last write.</summary>
[GrainType("leased"), GrainDirectory("directory")]
public sealed class LeasedGrain([ReplicatedState("token")] IReplicatedState<Note> token) : Grain, ILeasedGrain
{
    public async Task Add(string text) => await token.WriteAsync(new Note { Text = $"{this.GetFencingToken()}" });

    public async Task<Stored> Read() =>
        await token.ReadVersionedAsync() is { Exists: true } found ? Stored.Of("token", found.Value.Text) : Records.Missing;
}

public interface IInboxGrain : INoteGrain
{
    Task<string> Received();
}

/// <summary>Subscribes to its own events. In the writer, it refuses all after the first, so they stay undelivered.</summary>
[GrainType("inbox")]
public sealed class InboxGrain(
    [PersistentState("sent", "plain")] IPersistentState<Note> sent,
    [PersistentState("received", "plain")] IPersistentState<Note> received) : Grain, IInboxGrain
{
    private IAsyncStream<Note> Stream => this.GetStreamProvider(Silos.Published).GetStream<Note>("notes", "inbox");

    public override async Task OnActivateAsync(CancellationToken cancellationToken)
    {
        foreach (var subscription in await Stream.GetAllSubscriptionHandles())
            await subscription.ResumeAsync(ReceiveAsync);
    }

    public async Task Add(string text)
    {
        if (!sent.RecordExists)
            await Stream.SubscribeAsync(ReceiveAsync);
        await Stream.OnNextAsync(new Note { Text = text + "a" });
        await Stream.OnNextBatchAsync([new Note { Text = text + "b" }, new Note { Text = text + "c" }]);
        sent.State.Text += $"{text}a{text}b{text}c";
        await sent.WriteStateAsync();
    }

    public Task<Stored> Read() => Task.FromResult(new Stored(sent.State.Text));

    public Task<string> Received() => Task.FromResult(received.State.Text);

    private async Task ReceiveAsync(Note note, StreamSequenceToken? token)
    {
        if (received.State.Text.Contains(note.Text, StringComparison.Ordinal))
            return;
        if (Records.IsWriter && received.RecordExists)
            throw new InvalidOperationException("This event is for a later release.");
        received.State.Apply(note);
        await received.WriteStateAsync();
    }
}
#endif
