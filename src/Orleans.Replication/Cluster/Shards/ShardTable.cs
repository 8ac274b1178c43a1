using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Tables;

namespace Orleans.Replication.Cluster.Shards;

/// <summary>
/// The maps of all shard sets, one record for each set. Only the group <c>default</c> has records in this table. The command to create or change a map is the new map. Its expected version refuses a change
/// that was planned for an older map. The number of shards of a set never changes.
/// </summary>
internal sealed class ShardTable() : ProviderTable<ShardMap>(TableName)
{
    /// <summary>The table's name.</summary>
    public const string TableName = "shards";

    /// <summary>Gives every group this table.</summary>
    public static void Register(IServiceCollection services) => GroupTables.Register(services, (_, _) => new ShardTable());

    /// <summary>The key of a set.</summary>
    /// <exception cref="ArgumentException">The name is too long.</exception>
    public static byte[] Key(string set) => FieldWriter.Key().Text(set).ToKey();

    /// <summary>Encodes a map, as the record and as the command that writes it.</summary>
    /// <remarks>
    /// <c>format | replicas | number of silos | peer ids | number of shards | shards | number of leaving silos | their peer ids</c>. A shard is <c>number of silos | numbers of the silos in the list | position of the leader from 1, or 0 |
    /// number of founders, or 0 before it is founded | founders | incarnation of the restored backup</c>, and a founder <c>number of the silo in the list | id of its folder</c>. The last field is missing before the shard is founded.
    /// The record ends with <c>number of the shard | incarnation</c> for each replaced incarnation.
    /// </remarks>
    public static byte[] Encode(ShardMap map)
    {
        var silos = map.Shards.SelectMany(shard => shard.Silos.Concat(shard.Genesis?.Founders.Select(founder => founder.Member) ?? [])).Distinct().Order(StringComparer.Ordinal).ToList();
        var numbers = silos.Index().ToDictionary(silo => silo.Item, silo => (uint)silo.Index);
        var writer = FieldWriter.Record().Byte(checked((byte)map.Replicas)).Count(silos.Count);
        foreach (var silo in silos)
            writer.Text(silo);
        writer.Count(map.Shards.Length);
        foreach (var shard in map.Shards)
        {
            writer.Count(shard.Silos.Length);
            foreach (var silo in shard.Silos)
                writer.UInt32(numbers[silo]);
            writer.Byte((byte)(shard.Silos.IndexOf(shard.Leader) + 1)).Count(shard.Genesis?.Founders.Count ?? 0);
            if (shard.Genesis is not { } genesis)
                continue;
            foreach (var (member, folder) in genesis.Founders)
                writer.UInt32(numbers[member]).Text(folder);
            writer.Text(genesis.Restored);
        }

        writer.Count(map.Leaving.Length);
        foreach (var silo in map.Leaving)
            writer.Text(silo);
        foreach (var (i, shard) in map.Shards.Index())
        {
            foreach (var incarnation in shard.Replaced)
                writer.UInt32((uint)i).Text(incarnation);
        }

        return writer.ToArray();
    }

    /// <summary>Decodes a record.</summary>
    /// <exception cref="UnreadableStateException">The record has another format.</exception>
    public static ShardMap Decode(ReadOnlyMemory<byte> record)
    {
        var reader = FieldReader.Record(record);
        return Read(ref reader);
    }

    /// <inheritdoc/>
    protected override ShardMap Decode(ref FieldReader payload) => Read(ref payload);

    /// <inheritdoc/>
    protected override bool Validate(in ShardMap command, FieldReader key) =>
        !key.Span().IsEmpty && key.IsEnd && command.Replicas is 1 or 3 or 5 && command.Shards.Length is > 0 and <= ShardMap.MaxCount
        && command.Shards.All(shard => shard.Silos.Distinct().Count() == shard.Silos.Length);

    /// <inheritdoc/>
    protected override CommandOutcome Apply(in ShardMap command, in CommandContext context, IStateTransaction state)
    {
        if (state.TryGet(context.Key, out var record) && !IsNext(Decode(record.Value), command))
            return CommandOutcome.Rejected();

        // The payload of the command has the same format as the record.
        state.Put(context.Key, context.Payload.Span);
        return CommandOutcome.Ok();
    }

    /// <inheritdoc/>
    /// <remarks>Replicas must be able to move away from a full disk.</remarks>
    protected override bool RunsOnFullDisk(in ShardMap command) => true;

    /// <summary>True if this map may follow the current one. It must have the same number of shards, and the same agreement for each shard that is founded: another one would found a second group.</summary>
    /// <remarks>The agreement for a restored shard is allowed. It has no folders, so it cannot found a group.</remarks>
    private static bool IsNext(ShardMap map, ShardMap next) =>
        next.Shards.Length == map.Shards.Length
        && map.Shards.Zip(next.Shards).All(shard => shard.First.Genesis is not { } genesis || genesis.Equals(shard.Second.Genesis) || IsRestored(shard.Second.Genesis));

    private static bool IsRestored(Genesis? genesis) => genesis is { Restored.Length: > 0 } && genesis.Founders.All(founder => founder.Folder.Length == 0);

    private static ShardMap Read(ref FieldReader reader)
    {
        int replicas = reader.Byte();
        var silos = new string[reader.Count()];
        for (var i = 0; i < silos.Length; i++)
            silos[i] = reader.Text();
        var shards = new Shard[reader.Count()];
        for (var i = 0; i < shards.Length; i++)
        {
            var members = new string[reader.Count()];
            for (var j = 0; j < members.Length; j++)
                members[j] = silos[reader.UInt32()];
            var leader = reader.Byte();
            var founders = new FoundingMember[reader.Count()];
            for (var j = 0; j < founders.Length; j++)
                founders[j] = new(silos[reader.UInt32()], reader.Text());
            shards[i] = new([.. members], leader == 0 ? string.Empty : members[leader - 1], founders.Length == 0 ? null : new Genesis(founders, reader.Text()));
        }

        var leaving = new string[reader.Count()];
        for (var i = 0; i < leaving.Length; i++)
            leaving[i] = reader.Text();
        while (!reader.IsEnd)
        {
            var i = reader.UInt32();
            shards[i] = shards[i] with { Replaced = shards[i].Replaced.Add(reader.Text()) };
        }

        return new(replicas, [.. shards]) { Leaving = [.. leaving] };
    }
}
