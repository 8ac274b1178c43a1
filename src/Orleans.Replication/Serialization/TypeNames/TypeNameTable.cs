using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Serialization.TypeNames;

/// <summary>
/// Each pair of class name and alias that a release of the application has had. The key is <c>name | alias</c>, and the
/// record is empty. Pairs are only added. Only the group <c>default</c> has any. The <see cref="ShapeNameStore"/> adds pairs
/// whose name no class can have.
/// </summary>
internal sealed class TypeNameTable() : ProviderTable<IReadOnlyList<TypeAlias>>(TableName), IRemoteTable
{
    /// <summary>The table's name.</summary>
    public const string TableName = "type-names";

    /// <summary>Gives every group this table.</summary>
    public static void Register(IServiceCollection services) => GroupTables.Register(services, (_, _) => new TypeNameTable());

    /// <summary>The start of the keys of a class name.</summary>
    public static byte[] Prefix(string name) => FieldWriter.Key().Text(name).ToKey();

    /// <summary>Decodes a key.</summary>
    public static TypeAlias ReadKey(ReadOnlySpan<byte> key)
    {
        var reader = FieldReader.Key(key);
        return new(reader.Text(), reader.Text());
    }

    /// <summary>Creates the command that adds pairs: <c>format | number of pairs | names and aliases</c>.</summary>
    public static Command Add(IReadOnlyList<TypeAlias> pairs)
    {
        var payload = FieldWriter.Record().Count(pairs.Count);
        foreach (var (name, alias) in pairs)
            payload.Text(name).Text(alias);
        return new(TableName, default, payload.WrittenMemory);
    }

    /// <inheritdoc/>
    public override string Describe(in Command command) => "names of classes";

    /// <inheritdoc/>
    protected override IReadOnlyList<TypeAlias> Decode(ref FieldReader payload)
    {
        var pairs = new TypeAlias[payload.Count()];
        for (var i = 0; i < pairs.Length; i++)
            pairs[i] = new(payload.Text(), payload.Text());
        return pairs;
    }

    /// <inheritdoc/>
    protected override bool Validate(in IReadOnlyList<TypeAlias> command, FieldReader key) =>
        key.IsEnd && command.All(pair => pair is { Name.Length: > 0, Alias.Length: > 0 });

    /// <inheritdoc/>
    protected override CommandOutcome Apply(in IReadOnlyList<TypeAlias> command, in CommandContext context, IStateTransaction state)
    {
        foreach (var (name, alias) in command)
        {
            var key = FieldWriter.Key().Text(name).Text(alias).ToKey();
            if (!state.TryGet(key, out _))
                state.Put(key, [FieldWriter.Format]);
        }

        return CommandOutcome.Ok();
    }
}
