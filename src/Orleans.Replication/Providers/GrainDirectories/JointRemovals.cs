using Orleans.Replication.Groups;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>
/// Removes many entries from one group with few commands. Removals that arrive together share a command. Thread-safe.
/// </summary>
/// <param name="group">The group.</param>
/// <param name="directory">The prefix of all keys of the directory.</param>
/// <param name="propose">Proposes a command to the group.</param>
internal sealed class JointRemovals(
    IGroupClient group, byte[] directory, Func<IGroupClient, Command, CancellationToken, Task<CommandResult>> propose)
{
    /// <summary>A grain with a longer key gets a command of its own.</summary>
    public const int MaxKeyBytes = 16 << 10;

    private const int MaxEntries = 1024;

    // The lock guards the fields below it.
    private readonly Lock _lock = new();
    private Task<bool> _last = Task.FromResult(true);

    /// <summary>The entries of <see cref="_last"/>; null when that command is under way.</summary>
    private List<EntryRemoval>? _open;

    /// <summary>The group that gets the commands now.</summary>
    public string Place => group.Name;

    /// <summary>Adds an entry to the next command, and waits for that command.</summary>
    /// <param name="entry">The entry.</param>
    /// <param name="mayWait">
    /// True lets that command wait for the one under way, so that more entries join it. That would delay a grain which is
    /// called again at once, so only a stopping silo does it.
    /// </param>
    /// <returns>False if the entry needs its own command, because the joint one is too large.</returns>
    public Task<bool> TryJoinAsync(EntryRemoval entry, bool mayWait)
    {
        lock (_lock)
        {
            if (_open is null || _open.Count == MaxEntries)
            {
                _open = [];
                _last = SendAfterAsync(mayWait ? _last : QueuedWork.RunFirstAsync(), _open);
            }

            _open.Add(entry);
            return _last;
        }
    }

    private async Task<bool> SendAfterAsync(Task earlier, List<EntryRemoval> entries)
    {
        // The callers of the earlier command receive its error.
        await earlier.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding);
        lock (_lock)
        {
            if (_open == entries)
                _open = null;
        }

        var payload = new DirectoryCommand.UnregisterMany(entries).Encode();
        var command = new Command(DirectoryStateTable.TableName, directory, payload);
        try
        {
            await propose(group, command, CancellationToken.None).ConfigureAwait(false);
            return true;
        }
        catch (Exception error) when (error is ArgumentException or OperationRejectedException)
        {
            return false;
        }
    }
}
