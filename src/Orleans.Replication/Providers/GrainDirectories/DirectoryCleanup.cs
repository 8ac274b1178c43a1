using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>
/// Removes the entries of dead silos from one group, in bounded steps. Any silo can repeat or continue the work.
/// From cluster version 7 on, a step is one command. Before that, each entry needs its own.
/// </summary>
/// <param name="group">The group.</param>
/// <param name="directory">The prefix of all keys of the directory.</param>
/// <param name="propose">Proposes a command to the group.</param>
/// <param name="time">The silo's clock.</param>
internal sealed class DirectoryCleanup(
    IGroupClient group, byte[] directory, Func<IGroupClient, Command, CancellationToken, Task<CommandResult>> propose,
    TimeProvider time)
{
    private const string Table = DirectoryStateTable.TableName;
    private const int StepEntries = DirectoryStateTable.StepEntries;

    /// <summary>How long a silo leaves the work to another one that is at the same entries.</summary>
    private static readonly TimeSpan YieldTime = TimeSpan.FromMilliseconds(500);

    /// <summary>Removes the entries of a silo. Its lease must have ended (SAFETY 16).</summary>
    public async Task RemoveAsync(SiloAddress silo, CancellationToken cancellationToken)
    {
        var rest = ListOf(silo) with { MaxRecords = StepEntries };
        var prefixBytes = rest.First.Length;
        var keys = await ReadKeysAsync(rest, cancellationToken).ConfigureAwait(false);
        if (keys.Count > 0 && group.TakesBatches)
        {
            await RemoveOnLeaderAsync(silo, keys[0].AsMemory(prefixBytes), cancellationToken).ConfigureAwait(false);
            return;
        }

        while (keys.Count > 0)
        {
            // All silos begin at the same time. The one that removes the first entry of a step removes the others.
            var done = keys[0];
            if (await TryRemoveListedAsync(keys[0]).ConfigureAwait(false))
            {
                await Task.WhenAll(keys.Skip(1).Select(TryRemoveListedAsync)).ConfigureAwait(false);
                done = keys[^1];
            }
            else
            {
                await Task.Delay(YieldTime, time, cancellationToken).ConfigureAwait(false);
            }

            // A read from the start would pass the tombstones of all earlier steps, which takes quadratic time.
            byte[] next = [.. done, 0];
            rest = rest with { First = next };
            keys = await ReadKeysAsync(rest, cancellationToken).ConfigureAwait(false);
        }

        Task<bool> TryRemoveListedAsync(byte[] key) =>
            TryRemoveAsync(DirectoryStateTable.ListedEntry(directory, key.AsSpan(prefixBytes)), silo, cancellationToken);
    }

    private RecordRange ListOf(SiloAddress silo) => RecordRange.Prefix(DirectoryStateTable.OnSilo(directory, silo));

    private async Task<List<byte[]>> ReadKeysAsync(RecordRange range, CancellationToken cancellationToken)
    {
        using var snapshot = await group.ReadAsync(Table, [range], cancellationToken).ConfigureAwait(false);
        return [.. snapshot.ScanRange(range.First, range.End).Take(range.MaxRecords).Select(record => record.Key.ToArray())];
    }

    private async Task RemoveOnLeaderAsync(SiloAddress silo, ReadOnlyMemory<byte> grain, CancellationToken cancellationToken)
    {
        while (!grain.IsEmpty)
        {
            var command = new Command(Table, directory, new DirectoryCommand.UnregisterStep(silo, grain).Encode());
            var result = await propose(group, command, cancellationToken).ConfigureAwait(false);
            grain = FieldReader.Record(result.Payload).Rest();
        }
    }

    /// <returns>False if another caller has removed or replaced the entry.</returns>
    private async Task<bool> TryRemoveAsync(byte[] key, SiloAddress silo, CancellationToken cancellationToken)
    {
        if (await group.FindAsync(Table, key, cancellationToken).ConfigureAwait(false) is not { } record)
            return false;
        var entry = DirectoryEntry.Decode(record.Value);
        if (!entry.Silo.Equals(silo))
            return false;

        // The version is the condition, because the grain may be registered on another silo meanwhile.
        var command = new Command(Table, key, new DirectoryCommand.Unregister(entry.Activation).Encode(), record.Version);
        var result = await propose(group, command, cancellationToken).ConfigureAwait(false);
        return result.Status == CommandStatus.Ok;
    }
}
