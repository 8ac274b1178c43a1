using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Orleans.EventSourcing;
using Orleans.Providers;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Storage;

namespace Orleans.Replication.Providers.Journals;

/// <summary>The parts of a journal are its events, numbered from 0.</summary>
internal sealed class JournalKind()
    : RecordLayout(DataNames.Journals, JournalTable.TableName, typeof(JournaledGrain<,>))
{
    private static readonly byte[] EventFrame = new JournalEvent(Guid.Empty, default).Encode();

    public override bool HasParts => true;

    public override bool IgnoresLooseParts => true;

    public override ReadOnlySpan<byte> Frame => EventFrame;

    protected override ReadOnlySpan<byte> HeadSuffix => [1];

    public override bool HasNames => false;

    public override void AddTo(IServiceCollection services) => JournalTable.Register(services);

    public override byte[] HeadKey(EntryId entry, string? service) => entry.Name.Length == 0
        ? JournalTable.Header(DataNames.Split(entry.Provider).Name, entry.Grain)
        : throw new ArgumentException("The journal of a grain has no 'name'.");

    public override string? PartName(in ScannedRecord head, ReadOnlySpan<byte> key) =>
        PartNumbers.Of(key) is var place && place < JournalHeader.Decode(head.Value).Count ? PartNumbers.Format(place) : null;

    public override byte[] PartKey(ReadOnlySpan<byte> head, string part) => JournalTable.Event(head, PartNumbers.Parse(part));

    public override long? CountItems(ReadOnlyMemory<byte> head) => JournalHeader.Decode(head).Count;

    public override bool IsCleared(ReadOnlyMemory<byte> head) => JournalHeader.Decode(head).Clearing;

    /// <remarks>
    /// The incarnation is new, so that an activation which knows a former journal reads this one from its start. It is
    /// negative, so it is not the index of any command.
    /// </remarks>
    public override byte[]? CreateHead(long parts) =>
        new JournalHeader(Random.Shared.NextInt64(long.MinValue, 0), parts, false).Encode();

    public override void RequireWhole(byte[] head, RecordLine line, in PartKeys parts)
    {
        if (parts.Count == 0 || PartNumbers.Of(parts.Last) != parts.Count - 1)
            throw new FormatException("The events of a journal must be the parts \"0\", \"1\" and so on, without a gap.");
    }

    public override IEnumerable<Declaration> DeclaredBy(Type grainClass, Type baseClass, IProviderNames providers)
    {
        if (TypeIn(baseClass) is null)
            yield break;
        var name = grainClass.GetCustomAttributes<LogConsistencyProviderAttribute>(inherit: true).FirstOrDefault()?.ProviderName;
        var storage = providers.Find<IGrainStorage>(
            DataNames.Storage, grainClass.GetCustomAttributes<StorageProviderAttribute>(inherit: true).FirstOrDefault()?.ProviderName);

        // Without a name and a default, Orleans keeps the view in grain storage, as its other providers do.
        var journal = providers.Find<ILogViewAdaptorFactory>(Kind, name)
            ?? (name is null && storage is not null ? DataNames.Outside : null);
        yield return new("", journal, baseClass);
        if (journal == DataNames.Outside && !grainClass.IsGenericType)
            yield return new(grainClass.FullName!, storage, baseClass);
    }
}
