using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Raft.Backups;

/// <summary>
/// Applies log entries to a copy of a group's state, without a member. It needs no tables of the application, because an
/// entry has the changed records and not the commands.
/// </summary>
internal sealed class LogReplay : IDisposable
{
    private const string Generation = "1";

    private readonly StateStore _store;
    private readonly EntryApplier _applier;

    /// <param name="group">The name of the group.</param>
    /// <param name="folder">Has a checkpoint in <see cref="DatabaseIn"/>, which this object changes.</param>
    public LogReplay(string group, string folder)
    {
        File.WriteAllText(Path.Combine(folder, "current"), Generation);
        _store = StateStore.Open(folder);
        var options = new RaftGroupOptions { Name = group, Voters = [], Tables = [] };
        _applier = new(options, new SettingsTable(), new VersionTable(options), _store);
    }

    public AppliedPosition Position => _store.Position;

    public StateDigest Digest => _store.Digests.Current;

    /// <summary>Returns the place for the checkpoint with which a replay in a folder begins.</summary>
    public static string DatabaseIn(string folder) => Path.Combine(folder, Generation);

    /// <summary>Skips the empty entry with which a leader begins its term, and entries that the state has already.</summary>
    public void Apply(long index, long term, ReadOnlyMemory<byte> payload)
    {
        if (!payload.IsEmpty)
            _applier.Apply(index, term, payload);
    }

    /// <summary>Returns the state so far. Dispose it before this object.</summary>
    public PinnedState Pin() => new(_store.Acquire());

    /// <summary>Copies the result to a new folder. Closing the state would not report a full disk.</summary>
    public void Checkpoint(string folder) => _store.Checkpoint(folder);

    public void Dispose() => _store.Dispose();
}
