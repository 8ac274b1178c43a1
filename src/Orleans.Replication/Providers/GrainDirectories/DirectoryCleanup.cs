using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>
/// Removes the entries of dead silos from one group, in bounded steps. Any silo can repeat or continue the work.
/// </summary>
/// <param name="group">The group.</param>
/// <param name="directory">The prefix of all keys of the directory.</param>
/// <param name="propose">Proposes a command to the group.</param>
internal sealed class DirectoryCleanup(
    IGroupClient group, byte[] directory, Func<IGroupClient, Command, CancellationToken, Task<CommandResult>> propose)
{
    private const string Table = DirectoryStateTable.TableName;

    /// <summary>Removes the entries of a silo. Its lease must have ended (SAFETY 16).</summary>
    public async Task RemoveAsync(SiloAddress silo, CancellationToken cancellationToken)
    {
        var grain = await FindFirstAsync(silo, cancellationToken).ConfigureAwait(false);
        while (!grain.IsEmpty)
        {
            var command = new Command(Table, directory, new DirectoryCommand.UnregisterStep(silo, grain).Encode());
            var result = await propose(group, command, cancellationToken).ConfigureAwait(false);
            grain = FieldReader.Record(result.Payload).Rest();
        }
    }

    /// <returns>The first grain in the list of a silo; empty if the list is empty.</returns>
    private async Task<ReadOnlyMemory<byte>> FindFirstAsync(SiloAddress silo, CancellationToken cancellationToken)
    {
        var list = RecordRange.Prefix(DirectoryStateTable.OnSilo(directory, silo)) with { MaxRecords = 1 };
        using var snapshot = await group.ReadAsync(Table, [list], cancellationToken).ConfigureAwait(false);
        return snapshot.ScanRange(list.First, list.End).Select(record => record.Key[list.First.Length..].ToArray()).FirstOrDefault();
    }
}
