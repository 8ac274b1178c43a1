using System.Collections.Immutable;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Cluster.Identity;

/// <summary>How an incarnation began. The values are stored.</summary>
internal enum OriginKind : byte
{
    Founded = 0,
    Restored = 1,
    Recovered = 2,
}

/// <summary>The record of a group or a shard in the group <c>default</c>: the history that the cluster uses for it.</summary>
internal sealed record GroupIdentity(string Incarnation, OriginKind Kind)
{
    /// <summary>The maximum length of <see cref="Former"/>.</summary>
    public const int MaxFormer = 16;

    /// <summary>The incarnations that this one descends from or has replaced, the newest one first.</summary>
    public ImmutableArray<string> Former { get; init; } = [];

    /// <summary>When the incarnation began; null if an older release has begun it.</summary>
    public DateTimeOffset? Since { get; init; }

    /// <summary>Only for <c>default</c>: the incarnation has run for at least this time. No wall clock changes it.</summary>
    public TimeSpan RunTime { get; init; }

    /// <summary>The voters at <see cref="ConfigurationIndex"/>. Not for <c>default</c>.</summary>
    public ImmutableArray<string> Voters { get; init; } = [];

    /// <summary>The log index of a committed change of the members. A voter without it cannot be the only one.</summary>
    public long ConfigurationIndex { get; init; }

    /// <summary>A version that the group has committed. It advances only while the group has one voter.</summary>
    public long Version { get; init; }

    /// <summary>Returns this identity as the successor of another one, which may be null.</summary>
    public GroupIdentity After(GroupIdentity? before) => before is null ? this : this with
    {
        Former = [.. Former.Append(before.Incarnation).Concat(before.Former).Distinct().Where(one => one != Incarnation).Take(MaxFormer)],
    };
}

/// <summary>
/// One <see cref="GroupIdentity"/> for each group and shard. Only the group <c>default</c> has records. A command is
/// the new record. The records are in backups, so a restored cluster knows what it descends from.
/// </summary>
/// <param name="identities">Receives the records; null in other groups.</param>
internal sealed class IncarnationTable(GroupIdentities? identities) : ProviderTable<GroupIdentity>(TableName), IReplicatedTable
{
    public const string TableName = "incarnations";

    /// <summary>Gives every group this table.</summary>
    public static void Register(IServiceCollection services) => GroupTables.Register(
        services, (provider, group) => new IncarnationTable(group == ReplicationGroups.Default ? provider.GetService<GroupIdentities>() : null));

    public static byte[] Key(string group) => FieldWriter.Key().Text(group).ToKey();

    /// <summary>Decodes a record.</summary>
    public static GroupIdentity Decode(ReadOnlyMemory<byte> record)
    {
        var reader = FieldReader.Record(record);
        return Read(ref reader);
    }

    /// <summary>Creates the command that replaces the record with this version; 0 for none.</summary>
    public static Command Write(string group, GroupIdentity identity, long version)
    {
        var writer = FieldWriter.Record().Text(identity.Incarnation).Byte((byte)identity.Kind).Int64(identity.Since?.UtcTicks ?? 0)
            .Int64(identity.RunTime.Ticks).Int64(identity.ConfigurationIndex).Int64(identity.Version);
        foreach (var list in (ImmutableArray<string>[])[identity.Former, identity.Voters])
        {
            writer.Count(list.Length);
            foreach (var text in list)
                writer.Text(text);
        }

        return new(TableName, Key(group), writer.ToArray(), version);
    }

    public override void Changed(in RecordChange change)
    {
        if (change.Value is { } value)
            Publish(change.Key, value.Whole(), change.Version);
    }

    /// <remarks>Records are never deleted, so a new state replaces all of them.</remarks>
    void IReplicatedTable.Load(IStateReader state)
    {
        foreach (var (key, record) in identities is null ? [] : state.Scan(default))
            Publish(key.Span, record.Value, record.Version);
    }

    protected override GroupIdentity Decode(ref FieldReader payload) => Read(ref payload);

    protected override bool Validate(in GroupIdentity command, FieldReader key) =>
        RaftGroupOptions.IsName(key.Text()) && key.IsEnd && Incarnation.IsName(command.Incarnation) && Enum.IsDefined(command.Kind);

    protected override CommandOutcome Apply(in GroupIdentity command, in CommandContext context, IStateTransaction state)
    {
        state.Put(context.Key, context.Payload.Span);
        return CommandOutcome.Ok();
    }

    /// <remarks>A restored group does not serve before it has its record.</remarks>
    protected override bool RunsOnFullDisk(in GroupIdentity command) => true;

    private static GroupIdentity Read(ref FieldReader reader) => new(reader.Text(), (OriginKind)reader.Byte())
    {
        Since = reader.Time() is { Ticks: > 0 } since ? new DateTimeOffset(since) : null,
        RunTime = new(reader.Int64()),
        ConfigurationIndex = reader.Int64(),
        Version = reader.Int64(),
        Former = ReadTexts(ref reader),
        Voters = ReadTexts(ref reader),
    };

    private static ImmutableArray<string> ReadTexts(ref FieldReader reader)
    {
        var texts = new string[reader.Count()];
        for (var i = 0; i < texts.Length; i++)
            texts[i] = reader.Text();
        return [.. texts];
    }

    private void Publish(ReadOnlySpan<byte> key, ReadOnlyMemory<byte> value, long version) =>
        identities?.Set(FieldReader.Key(key).Text(), Decode(value), version);
}
