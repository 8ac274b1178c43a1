using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams.Reading;

/// <summary>
/// How far the subscribers of a log have come while absent classes held its checkpoint back. It stays true for ever, so
/// an agent that ignores it only repeats events. Immutable.
/// </summary>
/// <param name="Position">The first position that the subscribers of all other classes need.</param>
/// <param name="Absent">The first position that each of those classes needs.</param>
internal sealed record Lead(long Position, IReadOnlyDictionary<GrainType, long> Absent)
{
    public static readonly Lead Nothing = new(0, new Dictionary<GrainType, long>());

    /// <summary>Returns the first position that the subscribers of a class need.</summary>
    public long Of(GrainType type) => Absent.GetValueOrDefault(type, Position);
}

/// <summary>Stores the <see cref="Lead"/> of one log. One call at a time.</summary>
/// <param name="store">
/// Has at most one item: <c>format | position | grain type | position | grain type | position ...</c>
/// </param>
internal sealed class LeadStore(OffsetLog store)
{
    private Lead _stored = Lead.Nothing;

    public async Task<Lead> ReadAsync(CancellationToken cancellationToken)
    {
        var page = await store.ReadAsync(0, 1, OffsetLog.PageBytes, ReadConsistency.Linearizable, cancellationToken)
            .ConfigureAwait(false);
        if (page.Items is not [var item])
            return Lead.Nothing;
        var reader = FieldReader.Record(item.Value);
        var (position, absent) = (reader.Int64(), new Dictionary<GrainType, long>());
        while (!reader.IsEnd)
            absent.Add(GrainType.Create(reader.Text()), reader.Int64());
        return _stored = new(position, absent);
    }

    /// <summary>Writes nothing if the lead is stored already.</summary>
    public async Task SaveAsync(Lead lead)
    {
        if (ReferenceEquals(lead, _stored) || lead.Position == 0)
            return;
        var item = FieldWriter.Record().Int64(lead.Position);
        foreach (var (type, position) in lead.Absent)
            item.Text(type.ToString()!).Int64(position);
        var onlyLast = new LogRules(1, 0, TimeSpan.Zero, LogOverflow.DropOldest);
        await store.AppendAsync([item.ToArray()], onlyLast, CancellationToken.None).ConfigureAwait(false);
        _stored = lead;
    }
}
