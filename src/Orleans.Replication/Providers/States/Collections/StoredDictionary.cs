using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Serialization.States;

namespace Orleans.Replication.Providers.States.Collections;

/// <summary>
/// The records of a dictionary, during one command or query. Keys and values are encoded. A clear starts a new generation of keys; the
/// records of earlier ones are garbage, and are deleted a few at a time. A dictionary without items and garbage has no header.
/// </summary>
/// <remarks>
/// <code>
/// header  format | due | generation | version of the last clear | key type | count | first garbage | run of items | run of expiries
/// item    format | expiry, or 0 | value
/// </code>
/// </remarks>
internal sealed class StoredDictionary
{
    private const byte ItemsPart = 0;
    private const byte ExpiriesPart = 1;

    private readonly IStateReader _records;
    private readonly byte[] _header;
    private readonly byte[] _prefix;
    private readonly long _now;
    private readonly long _index;
    private long _generation;
    private long _clearedAt;
    private string _keyType = "";

    /// <summary>Includes expired items that are still stored.</summary>
    private long _count;

    /// <summary>The first key of an earlier generation that may still exist, without the prefix; empty if there is none.</summary>
    private byte[] _garbage = [];
    private KeyRun _items;
    private KeyRun _expiries;
    private bool _isChanged;

    /// <summary>The size of the keys that this command has added for items that expire.</summary>
    private long _expiringBytes;

    /// <param name="records">The table. Changes need an <see cref="IStateTransaction"/>.</param>
    /// <param name="header">The key of the header.</param>
    /// <param name="now">The group's time.</param>
    /// <param name="index">The index of the command; 0 for a query.</param>
    public StoredDictionary(IStateReader records, byte[] header, DateTimeOffset now, long index = 0)
    {
        (_records, _header, _prefix, _now, _index) = (records, header, CollectionKeys.ItemsOf(header), now.UtcTicks, index);
        if (!records.TryGet(header, out var record))
        {
            // A new generation has no deleted records to step over.
            (_generation, _items, _expiries) = (index, RunOf(index, ItemsPart), RunOf(index, ExpiriesPart));
            return;
        }

        Version = record.Version;
        var reader = FieldReader.Record(record.Value);
        (_generation, _clearedAt, _keyType, _count) = DictionaryHead.Read(ref reader);
        _garbage = reader.Span().ToArray();
        (_items, _expiries) = (RunOf(_generation, ItemsPart), RunOf(_generation, ExpiriesPart));
        _items.Read(ref reader);
        _expiries.Read(ref reader);
    }

    /// <summary>The version of the header; 0 if there is none.</summary>
    public long Version { get; }

    /// <summary>When the first item expires, or has expired.</summary>
    public long NextExpiry => _expiries.First.Length == 0 ? SweepTime.Never : FieldReader.Key(_expiries.First).Int64();

    public long Due => HasGarbage ? SweepTime.AtOnce : NextExpiry;

    public bool HasGarbage => _garbage.Length > 0;

    private IStateTransaction Changes => (IStateTransaction)_records;

    /// <summary>True if the part of a key after the kind belongs to an item, and not to the order of expiry.</summary>
    public static bool IsItem(ReadOnlySpan<byte> rest) => rest.Length > sizeof(long) && rest[sizeof(long)] == ItemsPart;

    /// <summary>Splits the part of an item's key after the kind.</summary>
    public static (long Generation, ReadOnlyMemory<byte> Key) Split(ReadOnlyMemory<byte> rest) =>
        (FieldReader.Body(rest).Int64(), rest[(sizeof(long) + 1)..]);

    /// <summary>Call this before keys are used. Keys of different types would be in one order, and could not be decoded.</summary>
    /// <exception cref="ReplicationConfigurationException">The dictionary has keys of another type.</exception>
    public StoredDictionary WithKeys(string keyType)
    {
        if (_count > 0 && keyType != _keyType)
        {
            throw new ReplicationConfigurationException(
                $"The keys of {StateKey.Describe(_header)} have the type '{_keyType}', but the caller uses '{keyType}'. Nothing was "
                + "read or written. Use the former type, or another name, or clear the dictionary first.");
        }

        _keyType = keyType;
        return this;
    }

    /// <summary>Returns null if the item does not exist or has expired.</summary>
    public StoredItem? Find(byte[] key) => FindStored(key) is { } item && !IsExpired(item) ? item : null;

    /// <summary>Names the records that a change of an item replaces.</summary>
    public void NameRecords(ReadOnlySpan<byte> key, INeededRecords needed)
    {
        if (NextExpiry == SweepTime.Never)
            needed.Add(_items.FullKeyOf(key));
        else if (FindStored(key.ToArray()) is { Expiry: not SweepTime.Never } item)
            needed.Add(_expiries.FullKeyOf(ExpiryKey(item.Expiry, key)));
    }

    /// <summary>Reads the entries of the expired items that no sweep has removed yet.</summary>
    public long Count() => _count - Expired().LongCount();

    /// <summary>Returns the items of a range in order, with the expired ones.</summary>
    /// <param name="first">The first key, inclusive.</param>
    /// <param name="end">The end, exclusive; empty for none.</param>
    public IEnumerable<StoredItem> Scan(byte[] first, byte[] end) =>
        _items.Scan(first, end).Select(row => StoredItem.Parse(row.Key, row.Record.Value, row.Record.Version));

    public bool IsExpired(in StoredItem item) => item.Expiry != SweepTime.Never && item.Expiry <= _now;

    /// <param name="key">The key; not empty.</param>
    /// <param name="value">The value.</param>
    /// <param name="timeToLive">In ticks; negative for none.</param>
    public void Set(byte[] key, ReadOnlySpan<byte> value, long timeToLive)
    {
        if (FindStored(key) is { } before)
            DeleteExpiry(before);
        else
            _count++;
        var expiry = timeToLive < 0 ? SweepTime.Never : SweepTime.After(_now, timeToLive);
        using var record = FieldWriter.Record(value.Length + 16).Int64(expiry).Rest(value);
        _items.Put(key, record.WrittenMemory.Span);
        _isChanged = true;
        if (expiry == SweepTime.Never)
            return;
        _expiries.Put(ExpiryKey(expiry, key), [FieldWriter.Format]);
        _expiringBytes += KeyBytesOf(key);
    }

    /// <returns>False if the item does not exist or has expired.</returns>
    public bool Remove(byte[] key)
    {
        if (FindStored(key) is not { } item)
            return false;
        Delete(item);
        return !IsExpired(item);
    }

    public void Clear()
    {
        if (_count == 0)
            return;
        _garbage = HasGarbage ? _garbage : FieldWriter.Key().Int64(_generation).ToArray();
        (_generation, _clearedAt, _count, _isChanged) = (Math.Max(_index, _generation + 1), _index, 0, true);
        (_items, _expiries) = (RunOf(_generation, ItemsPart), RunOf(_generation, ExpiriesPart));
    }

    /// <summary>Deletes records of earlier generations.</summary>
    public void SweepGarbage(SweepBudget budget)
    {
        if (!budget.HasRoom)
            return;
        var rows = _records.ScanRange((byte[])[.. _prefix, .. _garbage], FieldWriter.Key().Rest(_prefix).Int64(_generation).ToArray());
        var keys = new List<ReadOnlyMemory<byte>>();
        (_garbage, _isChanged) = ([], true);
        foreach (var (key, record) in rows)
        {
            if (!budget.HasRoom)
            {
                _garbage = key[_prefix.Length..].ToArray();
                break;
            }

            budget.Spend(key.Length, record.Pieces.Length);
            keys.Add(key);
        }

        keys.ForEach(key => Changes.Delete(key.Span));
    }

    /// <summary>Deletes expired items.</summary>
    public void SweepExpired(SweepBudget budget)
    {
        var entries = new List<(byte[] Entry, long Expiry, byte[] Key)>();
        foreach (var (entry, _) in Expired().TakeWhile(_ => budget.HasRoom))
        {
            var key = entry[sizeof(long)..];
            budget.Spend(KeyBytesOf(key), FindStored(key)?.Value.Length ?? 0);
            entries.Add((entry, FieldReader.Key(entry).Int64(), key));
        }

        foreach (var (entry, expiry, key) in entries)
        {
            if (FindStored(key) is { } item && item.Expiry == expiry)
                Delete(item);
            _expiries.Delete(entry);
            _isChanged = true;
        }
    }

    /// <summary>Ends a command. It deletes as many expired items as it has added, so that writers cannot outrun the sweeps.</summary>
    public void Save()
    {
        if (!_isChanged)
            return;
        if (_expiringBytes > 0)
            SweepExpired(new(_expiringBytes));
        if (_count == 0 && !HasGarbage)
        {
            Changes.Delete(_header);
            return;
        }

        _items.Settle();
        _expiries.Settle();
        var header = FieldWriter.Record().Int64(Due).Int64(_generation).Int64(_clearedAt).Text(_keyType).Int64(_count).Bytes(_garbage);
        _items.Write(header);
        _expiries.Write(header);
        Changes.Put(_header, header.ToArray());
    }

    private static byte[] ExpiryKey(long expiry, ReadOnlySpan<byte> key) => FieldWriter.Key().Int64(expiry).Rest(key).ToArray();

    private KeyRun RunOf(long generation, byte part) => new(_records, FieldWriter.Key().Rest(_prefix).Int64(generation).Byte(part).ToArray());

    /// <summary>The size of both keys of an item that expires.</summary>
    private int KeyBytesOf(byte[] key) => (2 * (_prefix.Length + sizeof(long) + 1 + key.Length)) + sizeof(long);

    private IEnumerable<(byte[] Key, StateRecord Record)> Expired() => _expiries.Scan([], ExpiryKey(_now + 1, []));

    private StoredItem? FindStored(byte[] key) =>
        _count > 0 && _items.TryGet(key, out var record) ? StoredItem.Parse(key, record.Value, record.Version) : null;

    private void Delete(in StoredItem item)
    {
        DeleteExpiry(item);
        _items.Delete(item.Key);
        (_count, _isChanged) = (_count - 1, true);
    }

    private void DeleteExpiry(in StoredItem item)
    {
        if (item.Expiry != SweepTime.Never)
            _expiries.Delete(ExpiryKey(item.Expiry, item.Key));
    }
}

/// <summary>An encoded item of a dictionary. In an answer: <c>key | version | expiry | value</c>.</summary>
/// <param name="Expiry">In ticks of the group's time; <see cref="SweepTime.Never"/> for none.</param>
/// <param name="Value">See <see cref="StateFormat"/>.</param>
internal readonly record struct StoredItem(byte[] Key, long Version, long Expiry, ReadOnlyMemory<byte> Value)
{
    /// <summary>Decodes the record of an item.</summary>
    public static StoredItem Parse(byte[] key, ReadOnlyMemory<byte> record, long version)
    {
        var reader = FieldReader.Record(record);
        return new(key, version, reader.Int64(), reader.Rest());
    }

    public static StoredItem Read(ref FieldReader answer) => new(answer.Span().ToArray(), answer.Int64(), answer.Int64(), answer.Bytes());

    public void Write(FieldWriter answer) => answer.Bytes(Key).Int64(Version).Int64(Expiry).Bytes(Value.Span);
}

/// <summary>The first fields of a dictionary's header.</summary>
internal readonly record struct DictionaryHead(long Generation, long ClearedAt, string KeyType, long Count)
{
    public static DictionaryHead Of(ReadOnlyMemory<byte> header)
    {
        var reader = FieldReader.Record(header);
        return Read(ref reader);
    }

    public static DictionaryHead Read(ref FieldReader header)
    {
        header.Int64();
        return new(header.Int64(), header.Int64(), header.Text(), header.Int64());
    }
}
