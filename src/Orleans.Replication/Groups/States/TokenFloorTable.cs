using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Groups.States;

/// <summary>
/// One record for all deleted states with tokens, such as released locks. Its version is that of the group's last such
/// deletion, so it is above every token that these states have had. An import loads no holder with a token up to it.
/// </summary>
/// <remarks>
/// Only commands of the states write it. It does not move: in their new group, the gate of the move takes its place.
/// </remarks>
internal sealed class TokenFloorTable : IReplicatedTable, IPipelinedTable
{
    public const string TableName = "token-floor";

    public static readonly byte[] Key = [0];

    public string Name => TableName;

    /// <summary>Raises the floor to the version of the current command.</summary>
    public static void Raise(IOtherTables tables) => tables.Open(TableName).Put(Key, [FieldWriter.Format]);

    public CommandOutcome Apply(in CommandContext context, IStateTransaction state) =>
        throw new ArgumentException($"Table '{TableName}' has no commands.");
}
