using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Internals;
using Orleans.Replication.Serialization.Values;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage.IdleStreams;

/// <summary>The stored record of a registry, which is Orleans' grain with the subscriptions of one stream.</summary>
/// <param name="Registrations">Null if the record has a subscription, or cannot be read.</param>
internal sealed record RegistryRecord(GrainId Grain, string StateName, long Version, AgentRegistration[]? Registrations)
{
    public bool IsCleared { get; init; }
}

/// <summary>Reads the records of all registries in one storage provider, without activating them.</summary>
internal sealed class RegistryRecords(
    string provider, GrainType registry, DataRoute route, ProviderValues values, RegistryStates states)
{
    private readonly IReader _reader =
        (IReader)Activator.CreateInstance(typeof(Reader<>).MakeGenericType(states.StateType))!;

    private interface IReader
    {
        ValueTask<object?> ReadAsync(ProviderValues values, ReadOnlyMemory<byte> bytes);
    }

    public string Provider => provider;

    /// <summary>Returns the records page by page. The caller may take any time for each.</summary>
    /// <exception cref="ReplicationException">A group has not answered, or the data has moved.</exception>
    public async IAsyncEnumerable<List<RegistryRecord>> ReadAsync(
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var range = RecordRange.Prefix(FieldWriter.Key().Text(provider).Bytes(registry.AsSpan()).ToKey());
        var scan = new RecordScan(GrainStorageTable.TableName, [range]);
        foreach (var group in route.All())
        {
            await foreach (var page in scan.RunByPagesAsync(group, cancellationToken).ConfigureAwait(false))
            {
                var records = new List<RegistryRecord>();
                foreach (var record in page.Records)
                    records.Add(await DecodeAsync(record).ConfigureAwait(false));
                yield return records;
            }
        }
    }

    private static (GrainId Grain, string StateName) ReadKey(ReadOnlySpan<byte> key)
    {
        var reader = FieldReader.Key(key);
        reader.Skip();
        return (reader.Grain(), reader.Text());
    }

    [SuppressMessage("Design", "CA1031", Justification = "Such a record stays. Its grain reports the error.")]
    private async ValueTask<RegistryRecord> DecodeAsync(ScannedRecord record)
    {
        var (grain, name) = ReadKey(record.Key.Span);
        try
        {
            var (kind, bytes) = GrainRecord.Decode(record.Value);
            if (kind == GrainRecordKind.Tombstone)
                return new(grain, name, record.Version, []) { IsCleared = true };
            var state = await _reader.ReadAsync(values, bytes).ConfigureAwait(false);
            return new(grain, name, record.Version, state is null ? null : states.FindRegistrationsOnly(state));
        }
        catch (Exception)
        {
            return new(grain, name, record.Version, Registrations: null);
        }
    }

    private sealed class Reader<T> : IReader
    {
        /// <remarks>
        /// A serializer that did not write the record may skip all its members, so that it looks empty. Such a state is
        /// much smaller than its record, and counts as unreadable.
        /// </remarks>
        public async ValueTask<object?> ReadAsync(ProviderValues values, ReadOnlyMemory<byte> bytes)
        {
            const int MaxShapeBytes = 64;
            var state = await values.ReadAsync<T>(bytes).ConfigureAwait(false);
            return bytes.Length <= (2 * values.BytesOf(state).Length) + MaxShapeBytes ? state : null;
        }
    }
}
