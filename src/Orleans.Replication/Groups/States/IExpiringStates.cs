using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Groups.States;

/// <summary>Lets a command on the leader ask whether a rule of expiry goes by the version of a state.</summary>
internal interface IExpiringStates
{
    /// <param name="state">The key of a replicated state (<see cref="StateKey"/>).</param>
    /// <param name="tables">The tables of the running command.</param>
    bool Expires(ReadOnlySpan<byte> state, IOtherTables tables);
}
