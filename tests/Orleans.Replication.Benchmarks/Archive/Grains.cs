using System.Diagnostics;

namespace Orleans.Replication.Benchmarks.Archive;

/// <summary>A state of about 1 KiB as JSON, with five objects.</summary>
[GenerateSerializer, Alias("Document")]
public sealed class Document
{
    [Id(0)] public string Email { get; set; } = "";
    [Id(1)] public string Customer { get; set; } = "";
    [Id(2)] public long Changes { get; set; }
    [Id(3)] public string? Handle { get; set; }
    [Id(4)] public DateTimeOffset? Due { get; set; }
    [Id(5)] public bool HasMessage { get; set; }
    [Id(6)] public List<Position> Positions { get; set; } = [];

    public static Document Of(int number) => new()
    {
        Email = $"user{number}@example.org",
        Customer = $"customer{number % 200}",
        Changes = number * 7919L % 1_000_003,
        Positions = [.. Enumerable.Range(number, 3).Select(line => new Position { Product = $"{line * 2654435761:x16}", Price = line % 997 / 7m })],
    };
}

[GenerateSerializer, Alias("Position")]
public sealed class Position
{
    [Id(0)] public string Product { get; set; } = "";
    [Id(1)] public decimal Price { get; set; }
}

public interface IDocumentGrain : IGrainWithStringKey
{
    /// <summary>Gives the state a new due time, and a new address if asked.</summary>
    Task Change(bool changesEmail);

    Task Convert();

    /// <summary>Stores a message for the outbox.</summary>
    Task Post();

    Task Send();

    /// <returns>The milliseconds from the end of <see cref="Post"/> to <see cref="Send"/>; null if the message waits.</returns>
    Task<double?> GetDelay();
}

public abstract class DocumentBase : Grain<Document>, IDocumentGrain
{
    private long _posted;
    private double? _delay;

    public Task Change(bool changesEmail)
    {
        State.Changes++;
        State.Due = DateTimeOffset.UtcNow.AddDays(1);
        State.Email = $"{this.GetPrimaryKeyString()}.{(changesEmail ? State.Changes : 0)}@example.org";
        return WriteStateAsync();
    }

    public Task Convert()
    {
        DeactivateOnIdle();
        State.Handle ??= State.Email.ToUpperInvariant();
        return WriteStateAsync();
    }

    public async Task Post()
    {
        _delay = null;
        State.HasMessage = true;
        await WriteStateAsync();
        _posted = Stopwatch.GetTimestamp();
    }

    public Task Send()
    {
        _delay ??= Stopwatch.GetElapsedTime(_posted).TotalMilliseconds;
        State.HasMessage = false;
        return WriteStateAsync();
    }

    public Task<double?> GetDelay() => Task.FromResult(_delay);
}

[GrainType(ArchivePlan.DocumentType)]
public sealed class DocumentGrain : DocumentBase;

[GrainType(nameof(WriteKind.Plain))]
public sealed class PlainGrain : DocumentBase;

/// <summary>Has an outbox, whose condition is false after an ordinary change.</summary>
[GrainType(nameof(WriteKind.FalseCondition))]
public sealed class OutboxGrain : DocumentBase;

[GrainType(nameof(WriteKind.NewDueTime))]
public sealed class DeadlineGrain : DocumentBase;

[GrainType(nameof(WriteKind.SameUniqueKey))]
public sealed class SameUniqueKeyGrain : DocumentBase;

[GrainType(nameof(WriteKind.NewPlainKey))]
public sealed class NewPlainKeyGrain : DocumentBase;

[GrainType(nameof(WriteKind.NewUniqueKey))]
public sealed class NewUniqueKeyGrain : DocumentBase;

internal static class Declarations
{
    public const string State = "state";

    public static readonly StateIndex<Document, string> ByEmail =
        new("email", ArchivePlan.DocumentType, State, document => Counted(document).Email);

    public static readonly StateIndex<Document, (string, long)> ByCustomer =
        new("customer", ArchivePlan.DocumentType, State, document => (Counted(document).Customer, document.Changes));

    public static readonly StateTrigger<Document, IDocumentGrain> Conversion =
        new("convert", ArchivePlan.DocumentType, State, when: document => document.Handle is null, call: grain => grain.Convert());

    private static long _selections;

    public static long Selections => Interlocked.Read(ref _selections);

    public static void AddTo(ISiloBuilder silo, Rules rules)
    {
        if (rules == Rules.Indexes)
            silo.AddStateIndex(ByEmail).AddStateIndex(ByCustomer);
        if (rules == Rules.Conversion)
            silo.AddStateTrigger(Conversion);
        if (rules != Rules.Writes)
            return;
        silo.AddStateTrigger(new StateTrigger<Document, IDocumentGrain>(
            "outbox", nameof(WriteKind.FalseCondition), State, when: document => document.HasMessage, call: grain => grain.Send()));
        silo.AddStateTrigger(new StateTrigger<Document, IDocumentGrain>(
            "deadline", nameof(WriteKind.NewDueTime), State, due: document => document.Due, call: grain => grain.Send()));
        silo.AddStateIndex(IndexOf("same-unique", WriteKind.SameUniqueKey, isUnique: true));
        silo.AddStateIndex(IndexOf("new-plain", WriteKind.NewPlainKey, isUnique: false));
        silo.AddStateIndex(IndexOf("new-unique", WriteKind.NewUniqueKey, isUnique: true));
    }

    private static StateIndex<Document, string> IndexOf(string name, WriteKind kind, bool isUnique) =>
        new(name, $"{kind}", State, document => document.Email) { Unique = isUnique };

    private static Document Counted(Document document)
    {
        Interlocked.Increment(ref _selections);
        return document;
    }
}
