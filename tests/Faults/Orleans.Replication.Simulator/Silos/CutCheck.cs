using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Simulator.Silos;

/// <summary>Writes to all groups, remembers the order of the writes, and checks backups against it.</summary>
internal sealed class CutCheck(SiloCluster cluster)
{
    public const string OneCut = "SAFETY 20: a backup with a write has all writes that were acknowledged before that one began";

    /// <summary>Each acknowledged write, with what had been seen of every group when it began.</summary>
    private readonly List<(string Group, long Number, Dictionary<string, long> Before)> _writes = [];
    private int _checks;

    private Simulation Sim => cluster.Sim;

    /// <summary>The highest number of each group that a client has received so far.</summary>
    public Dictionary<string, long> Seen => cluster.Histories.ToDictionary(group => group.Key, group => group.Value.Seen);

    /// <summary>Writes to any group, on any silo that serves it.</summary>
    /// <returns>False if the write has failed.</returns>
    public async Task<bool> WriteAsync()
    {
        var (group, before) = (Sim.Pick([.. cluster.Histories.Keys]), Seen);
        if (cluster.Silos.Select(silo => silo.Client(group)).OfType<Client>().ToList() is not [_, ..] clients)
            return false;
        var client = Sim.Pick(clients);
        if (!await client.WriteAsync())
            return false;
        _writes.Add((group, client.Written, before));
        return true;
    }

    /// <param name="backup">The bytes of the file.</param>
    /// <param name="seenBefore"><see cref="Seen"/> when the backup began.</param>
    public async Task CheckAsync(byte[] backup, Dictionary<string, long> seenBefore)
    {
        // Two backups can be checked at the same time.
        var path = Sim.PathOf($"backup-{++_checks}");
        await File.WriteAllBytesAsync(path, backup);
        var archive = await BackupArchive.OpenAsync(path, CancellationToken.None);
        Sim.Require(archive.Groups.ToHashSet().SetEquals(cluster.Histories.Keys), $"The backup has {string.Join(", ", archive.Groups)}.");
        var heads = new Dictionary<string, long>();
        foreach (var group in archive.Groups)
            heads[group] = await ReadHeadAsync(archive, group);
        File.Delete(path);

        RequireAll(seenBefore, "the backup");
        foreach (var (group, number, before) in _writes.Where(write => write.Number <= heads[write.Group]))
            RequireAll(before, $"write {number} of {group}, which it has,");
        Sim.Count("checked cuts");

        void RequireAll(Dictionary<string, long> seen, string what)
        {
            foreach (var (group, number) in seen.Where(one => one.Value > heads[one.Key]))
                Sim.Fail(OneCut, $"The backup ends {group} at {heads[group]}, but {number} was acknowledged before {what} began.");
        }
    }

    /// <summary>Requires that a group in the backup is intact, and is a prefix of its history.</summary>
    private async Task<long> ReadHeadAsync(BackupArchive archive, string group)
    {
        var folder = Directory.CreateDirectory($"{archive.FilePath}-unpacked").FullName;
        var found = (await archive.UnpackAsync(group, folder, CancellationToken.None)).Verification;
        if (!found.IsWhole)
            Sim.Fail(OneCut, $"{group} is damaged: {string.Join(' ', found.Problems)}");
        long head;
        using (var state = PinnedState.Open(folder))
        {
            var ledger = state.Table(LedgerTable.TableName);
            head = LedgerTable.ReadHead(ledger);
            for (var number = 1; number <= head; number++)
                cluster.Histories[group].RequireKnown(OneCut, Sim.Machines[0], LedgerTable.Read(ledger, number) ?? new(0, number));
            if (LedgerTable.Read(ledger, head + 1) is not null)
                Sim.Fail(OneCut, $"{group} has a write after its last one, {head}.");
        }

        Directory.Delete(folder, recursive: true);
        return head;
    }
}
