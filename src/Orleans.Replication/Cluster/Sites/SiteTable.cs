using System.Collections.Immutable;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Cluster.Sites;

/// <summary>The options of a silo that decide which votes and replicas it gets.</summary>
/// <param name="Zone">In lower case; null for none.</param>
/// <param name="IsStandby">True if the silo has a copy of everything, and no vote.</param>
/// <param name="Name">Only for a standby that stays out of Orleans, whose table has the names of the other silos.</param>
internal readonly record struct Site(string? Zone, bool IsStandby, string? Name = null);

/// <summary>The sites of all silos, by their peer ids. Immutable.</summary>
internal sealed class SiloSites(ImmutableSortedDictionary<string, Site> all)
{
    public static SiloSites None { get; } = new(ImmutableSortedDictionary.Create<string, Site>(StringComparer.Ordinal));

    /// <summary>Lacks the silos with the default site.</summary>
    public ImmutableSortedDictionary<string, Site> All => all;

    public ImmutableArray<string> Standbys { get; } = [.. all.Where(silo => silo.Value.IsStandby).Select(silo => silo.Key)];

    public ZoneRule Zones { get; } = new(all.Where(silo => silo.Value is { IsStandby: false, Zone: not null })
        .ToDictionary(silo => silo.Key, silo => silo.Value.Zone!));
}

/// <summary>
/// Stores the <see cref="Site"/> of each silo in the group <c>default</c>, so that the planners also know it while the silo
/// is down. A command is the new record: <c>format | zone | 1 for a standby | name, if any</c>. The default site
/// has no record.
/// </summary>
internal sealed class SiteTable() : ProviderTable<Site>(TableName), IReplicatedTable, ISpareSilos
{
    public const string TableName = "sites";

    private volatile SiloSites _current = SiloSites.None;

    /// <summary>The records in the replica of this silo.</summary>
    public SiloSites Current => _current;

    public override bool DescribesCluster => true;

    public static Command Write(string silo, Site site)
    {
        var record = FieldWriter.Record().Text(site.Zone ?? string.Empty).Byte(site.IsStandby ? (byte)1 : (byte)0);
        var payload = (site.Name is null ? record : record.Text(site.Name)).ToArray();
        return new(TableName, FieldWriter.Key().Text(silo).ToKey(), payload);
    }

    bool ISpareSilos.Contains(string peerId) => _current.All.GetValueOrDefault(peerId).Name is not null;

    public override void Changed(in RecordChange change)
    {
        var silo = FieldReader.Key(change.Key).Text();
        _current = new(change.Value is { } value ? _current.All.SetItem(silo, Read(value.Whole())) : _current.All.Remove(silo));
    }

    void IReplicatedTable.Load(IStateReader state) => _current = new(state.Scan(default).ToImmutableSortedDictionary(
        record => FieldReader.Key(record.Key.Span).Text(), record => Read(record.Value.Value), StringComparer.Ordinal));

    protected override Site Decode(ref FieldReader payload) =>
        new(payload.Text() is { Length: > 0 } zone ? zone : null, payload.Byte() != 0, payload.IsEnd ? null : payload.Text());

    protected override bool Validate(in Site command, FieldReader key) => key.Text().Length > 0 && key.IsEnd;

    protected override CommandOutcome Apply(in Site command, in CommandContext context, IStateTransaction state)
    {
        if (command == default)
            state.Delete(context.Key);
        else
            state.Put(context.Key, context.Payload.Span);
        return CommandOutcome.Ok();
    }

    /// <remarks>A new silo gets replicas only with its record, and they may have to leave a full disk.</remarks>
    protected override bool RunsOnFullDisk(in Site command) => true;

    private Site Read(ReadOnlyMemory<byte> record)
    {
        var reader = FieldReader.Record(record);
        return Decode(ref reader);
    }
}
