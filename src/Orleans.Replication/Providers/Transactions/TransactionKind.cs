using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Serialization.Binary;
using Orleans.Serialization;
using Orleans.Storage;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.Providers.Transactions;

/// <summary>
/// The head of a transactional state has the data of the protocol. The parts are the committed and the prepared states.
/// </summary>
internal sealed class TransactionKind()
    : RecordLayout(DataNames.Transactions, TransactionStateTable.TableName, typeof(ITransactionalState<>))
{
    private const string Committed = "committed";

    public override bool HasParts => true;

    protected override ReadOnlySpan<byte> HeadSuffix => [1];

    public override void AddTo(IServiceCollection services) => TransactionStateTable.Register(services);

    public override string? PartName(in ScannedRecord head, ReadOnlySpan<byte> key) =>
        key.Length == head.Key.Length ? Committed : PartNumbers.Format(PartNumbers.Of(key));

    public override byte[] PartKey(ReadOnlySpan<byte> head, string part) =>
        part == Committed ? TransactionStateTable.Committed(head) : TransactionStateTable.Prepared(head, PartNumbers.Parse(part));

    public override int ValueStart(string? part, ReadOnlyMemory<byte> record) =>
        part is null ? -1 : part == Committed
            || record.IsEmpty ? Frame.Length : record.Length - PreparedState.Decode(record).State.Length;

    public override void RequireWhole(byte[] head, RecordLine line, in PartKeys parts)
    {
        if (TransactionalHeader.Decode(line.Bytes ?? default).Committed > 0 != (parts.First.One?.Length == head.Length))
            throw new FormatException($"The state and its part '{Committed}' do not belong together.");
    }

    public override bool IsValid(string? part, ReadOnlyMemory<byte> record, IServiceProvider services) => part switch
    {
        null => Reads<TransactionalStateMetaData>(TransactionalHeader.Decode(record).Metadata, services),
        Committed => base.IsValid(part, record, services),
        _ => PreparedState.Decode(record) is var prepared
            && prepared.Sequence == PartNumbers.Parse(part) && Reads<PreparedTransaction>(prepared.Transaction, services),
    };

    /// <remarks>Without such a provider, Orleans keeps the state in the grain storage of that name.</remarks>
    public override Declaration? DeclaredBy(ParameterInfo parameter, IFacetMetadata facet, IProviderNames providers) =>
        facet is TransactionalStateAttribute { StateName.Length: > 0 } state
        ? new(
            state.StateName,
            providers.Find<ITransactionalStateStorageFactory>(Kind, state.StorageName)
                ?? providers.Find<IGrainStorage>(DataNames.Storage, state.StorageName),
            parameter.ParameterType)
        : null;

    private static bool Reads<T>(ReadOnlyMemory<byte> bytes, IServiceProvider services) =>
        Nesting.DepthOf(bytes.Span) <= Nesting.MaxDepth
            && BinaryDecoder.Decode<T>(services.GetRequiredService<Serializer>().SessionPool, bytes) is not null;
}
