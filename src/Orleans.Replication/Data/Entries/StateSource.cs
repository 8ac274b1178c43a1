using System.Text;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Data;

/// <summary>
/// The records of one named state of all grains of a type, in one provider. Each state is one record, with the key
/// <c>provider | grain type | grain key | state name</c>.
/// </summary>
internal sealed class StateSource
{
    private readonly byte[] _name;

    /// <param name="provider">The provider's name in the catalog.</param>
    public StateSource(string provider, string grainType, string stateName)
    {
        (Provider, GrainType, StateName) = (provider, GrainType.Create(grainType), stateName);
        Layout = RecordLayout.Of(provider) ?? throw new ArgumentException($"'{provider}' has no states.", nameof(provider));
        Prefix = FieldWriter.Key().Rest(Layout.PrefixOf(provider)).Text(grainType).ToKey();
        Key = FieldWriter.Key().Text(provider).Text(grainType).Text(stateName).ToKey();
        RowsPrefix = Layout.RowsPrefixOf(provider);
        _name = Encoding.UTF8.GetBytes(stateName);
    }

    public string Provider { get; }

    public GrainType GrainType { get; }

    public string StateName { get; }

    public RecordLayout Layout { get; }

    /// <summary>Names this source in records. See <see cref="Read"/>.</summary>
    public byte[] Key { get; }

    /// <summary>The start of the keys of all states of the grain type.</summary>
    public byte[] Prefix { get; }

    /// <inheritdoc cref="RecordLayout.RowsPrefixOf"/>
    public byte[]? RowsPrefix { get; }

    /// <summary>A key for which a group refuses reads if, and only if, it refuses those of these states.</summary>
    public RecordName Sample => new(Provider, Layout.Table, KeyOf([]));

    public static StateSource Read(ref FieldReader reader) => new(reader.Text(), reader.Text(), reader.Text());

    /// <summary>Returns the key of the record of a grain.</summary>
    public byte[] KeyOf(ReadOnlySpan<byte> grainKey) => FieldWriter.Key().Rest(Prefix).Bytes(grainKey).Bytes(_name).ToKey();

    public bool IsState(ReadOnlySpan<byte> key)
    {
        if (!key.StartsWith(Prefix))
            return false;
        var reader = FieldReader.Key(key[Prefix.Length..]);
        reader.Skip();
        return reader.Span().SequenceEqual(_name);
    }

    public bool IsRow(ReadOnlySpan<byte> key) => RowsPrefix is { } prefix && key.StartsWith(prefix);

    /// <summary>Returns the grain's key in a key for which <see cref="IsState"/> holds.</summary>
    public ReadOnlySpan<byte> GrainKeyOf(ReadOnlySpan<byte> key) => FieldReader.Key(key[Prefix.Length..]).Span();

    public GrainId GrainOf(ReadOnlySpan<byte> key) => new(GrainType, new IdSpan(GrainKeyOf(key).ToArray()));

    public override string ToString() => $"state '{StateName}' of grain type '{GrainType}'";
}

/// <summary>Deserializes a record as its grain would. Returns null for a cleared state.</summary>
internal delegate ValueTask<object?> StateDecoder(
    GrainId grain, ReadOnlyMemory<byte> key, StateRecord record, CancellationToken cancellationToken);

/// <summary>
/// What a silo with the grain class and the provider can do with the records of a <see cref="StateSource"/>.
/// </summary>
internal abstract class StateAccess
{
    /// <summary>Why these states must not expire; null if they may.</summary>
    public virtual string? ExpiryObstacle => null;

    /// <summary>Deserializes a record as its grain would. Never waits. Throws if the record is unreadable.</summary>
    /// <param name="state">Null for a cleared state.</param>
    /// <returns>False if a former name of a class must be looked up first. That lookup has started.</returns>
    public abstract bool TryRead(ReadOnlySpan<byte> key, in StateRecord record, out object? state);

    /// <summary>
    /// For a record with the <see cref="StateSource.RowsPrefix"/>: describes the row if it may still become one of these
    /// states. Returns null if it cannot.
    /// </summary>
    public virtual string? DescribeWaiting(ReadOnlySpan<byte> key, in StateRecord row) => null;

    /// <summary>Gives a waiting row to its state, if it is certain which one that is.</summary>
    public virtual Task PlaceAsync(byte[] key, CancellationToken cancellationToken) => Task.CompletedTask;
}
