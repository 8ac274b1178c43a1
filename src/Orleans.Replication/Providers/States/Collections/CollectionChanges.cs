using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Tables;

namespace Orleans.Replication.Providers.States.Collections;

/// <summary>Runs the changes of collections (<see cref="CollectionRequest"/>) on the leader, alone or as steps of a transaction.</summary>
internal sealed class CollectionChanges(OperationRunner runner)
{
    /// <summary>The note of a command that deletes only records which a clear has removed already. It is not a valid origin.</summary>
    public static readonly byte[] GarbageNote = ReplacementTable.UnseenNote;

    private readonly DictionaryOperations _operations = new(runner);

    /// <summary>Returns what a condition of a transaction compares: the version of an item, or the first offset of a log.</summary>
    /// <param name="key">The key of a header. For a dictionary, the key of the item follows.</param>
    public static long VersionOf(ReadOnlySpan<byte> key, IStateReader records, DateTimeOffset now)
    {
        var header = key[..Math.Min(key.Length, CollectionKeys.KindAt(key) + 1)].ToArray();
        if (!CollectionKeys.IsHeader(header))
            throw Malformed();
        return header[^1] == CollectionKeys.LogHeader
            ? new StoredLog(records, header, now).Extent.FirstOffset
            : new StoredDictionary(records, header, now).Find(key[header.Length..].ToArray())?.Version ?? 0;
    }

    /// <inheritdoc cref="IPrefetchedTable.NameRecords"/>
    public static void NameRecords(ReadOnlySpan<byte> header, ReadOnlyMemory<byte> body, INeededRecords needed)
    {
        var change = FieldReader.Body(body);
        var kind = (CollectionRequest)change.Byte();
        if (header[^1] == CollectionKeys.LogHeader)
        {
            new StoredLog(needed, header.ToArray(), now: default).NameRecords(kind, needed);
            return;
        }

        var dictionary = new StoredDictionary(needed, header.ToArray(), now: default);
        if (dictionary.Version == 0 || kind is not (CollectionRequest.Set or CollectionRequest.Remove))
            return;
        change.Skip();
        change.Int64();
        if (kind == CollectionRequest.Remove)
        {
            dictionary.NameRecords(change.Span(), needed);
            return;
        }

        change.Int64();
        for (var left = change.Count(); left > 0; left--)
        {
            dictionary.NameRecords(change.Span(), needed);
            change.Skip();
        }
    }

    /// <summary>True for a change that is accepted when the disks are nearly full.</summary>
    public bool FreesSpace(ReadOnlyMemory<byte> change) => !change.IsEmpty && (CollectionRequest)change.Span[0] switch
    {
        CollectionRequest.Set or CollectionRequest.Append => false,
        CollectionRequest.Apply => runner.FreesSpace(change[1..]),
        _ => true,
    };

    /// <summary>Runs a change. The caller must discard the changed records if it is rejected.</summary>
    public CommandOutcome Run(
        ReadOnlySpan<byte> header, ReadOnlyMemory<byte> change, in OperationContext context, IStateTransaction records)
    {
        try
        {
            var reader = FieldReader.Body(change);
            return !CollectionKeys.IsHeader(header) ? throw Malformed()
                : header[^1] == CollectionKeys.LogHeader
                    ? ChangeLog(new(records, header.ToArray(), context.Timestamp), ref reader, context)
                : ChangeDictionary(header.ToArray(), ref reader, context, records);
        }
        catch (Exception error) when (error is not (IOException or RaftException))
        {
            return CommandOutcome.Rejected(Rejection.OfCollection(error));
        }
    }

    private static CommandOutcome ChangeLog(StoredLog log, ref FieldReader change, in OperationContext context)
    {
        var (kind, answer) = ((CollectionRequest)change.Byte(), new FieldWriter());
        switch (kind)
        {
            case CollectionRequest.Append:
                if (change.Byte() != 0)
                    log.SetRules(LogRules.Read(ref change));
                var values = new ReadOnlyMemory<byte>[change.Count()];
                for (var i = 0; i < values.Length; i++)
                    values[i] = change.Bytes();
                answer.Int64(log.Append(values, context.Index));
                break;
            case CollectionRequest.Take:
                answer.Int64(log.Take(change.Int64(), change.Int64(), change.Int64(), change.Int64()));
                break;
            case CollectionRequest.Trim:
                log.Trim(change.Int64(), change.Int64(), change.Int64(), change.Int64());
                answer.Int64(log.Extent.FirstOffset).Int64(log.Extent.NextOffset).Int64(log.Extent.Bytes);
                break;
            case CollectionRequest.SetRules:
                log.SetRules(LogRules.Read(ref change));
                break;
            case CollectionRequest.Consume:
                log.Consume(change.Int64());
                break;
            case CollectionRequest.Delete:
                log.Delete();
                break;
            case CollectionRequest.Sweep:
                log.Sweep(new(change.Int64()));
                break;
            default:
                throw Malformed();
        }

        log.Save();
        if (kind == CollectionRequest.Sweep)
            answer.Int64(DueAfter(log.Due, context));
        return change.IsEnd ? CommandOutcome.Ok(answer.ToArray()) : throw Malformed();
    }

    private CommandOutcome ChangeDictionary(byte[] header, ref FieldReader change, in OperationContext context, IStateTransaction records)
    {
        var dictionary = new StoredDictionary(records, header, context.Timestamp, context.Index);
        var (kind, answer) = ((CollectionRequest)change.Byte(), new FieldWriter());
        var isGarbage = kind == CollectionRequest.Sweep && dictionary.HasGarbage;
        switch (kind)
        {
            case CollectionRequest.Set:
                dictionary.WithKeys(change.Text());
                var (timeToLive, expected) = (change.Int64(), change.Int64());
                for (var left = change.Count(); left > 0; left--)
                    dictionary.Set(Require(dictionary, expected, change.Span()), change.Span(), timeToLive);
                answer.Int64(context.Index);
                break;
            case CollectionRequest.Remove:
                dictionary.WithKeys(change.Text());
                answer.Int64(dictionary.Remove(Require(dictionary, change.Int64(), change.Span())) ? 1 : 0);
                break;
            case CollectionRequest.Clear:
                dictionary.Clear();
                break;
            case CollectionRequest.Apply:
                answer.Rest(_operations.Run(change.Rest(), dictionary, header, context).Span);
                break;
            case CollectionRequest.Sweep when isGarbage:
                dictionary.SweepGarbage(new(change.Int64()));
                break;
            case CollectionRequest.Sweep:
                dictionary.SweepExpired(new(change.Int64()));
                break;
            default:
                throw Malformed();
        }

        dictionary.Save();
        if (kind == CollectionRequest.Sweep)
            answer.Int64(DueAfter(dictionary.Due, context));
        return change.IsEnd ? new(true, answer.ToArray()) { Note = isGarbage ? GarbageNote : null } : throw Malformed();
    }

    /// <summary>Checks a key, and the version of its item unless the expected one is negative.</summary>
    private static byte[] Require(StoredDictionary dictionary, long expectedVersion, ReadOnlySpan<byte> encoded)
    {
        var key = encoded.Length is > 0 and <= KeyCodec.MaxBytes ? encoded.ToArray() : throw Malformed();
        if (expectedVersion >= 0 && (dictionary.Find(key)?.Version ?? 0) is var version && version != expectedVersion)
            throw new VersionMismatchException(expectedVersion, version);
        return key;
    }

    private static long DueAfter(long due, in OperationContext context) =>
        due != SweepTime.Never && due <= context.Timestamp.UtcTicks ? SweepTime.AtOnce : due;

    private static UnreadableStateException Malformed() =>
        new("A change of a collection is malformed, or newer than the version of the leader. Nothing was written.");
}
