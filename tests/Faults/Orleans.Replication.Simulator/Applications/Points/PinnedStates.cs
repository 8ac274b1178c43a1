using System.IO.Hashing;
using HarmonyLib;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>
/// Remembers a hash of all keys and values of each state that a replica pins, to compare merged points with it.
/// </summary>
internal sealed class PinnedStates
{
    public const string Equal = "SAFETY 31: a merged point has exactly the records of its cut";

    private static PinnedStates? _current;

    private readonly HashSet<(AppliedPosition Position, UInt128 Hash)> _pinned = [];
    private readonly Simulation _sim;

    /// <summary>Watches until the end of the run.</summary>
    public PinnedStates(Simulation sim) => (_sim, _current) = (sim, this);

    public static void Install() => new Harmony("pins").Patch(
        AccessTools.DeclaredMethod(typeof(StateStore), nameof(StateStore.Mark)), postfix: new HarmonyMethod(Note));

    public static void Reset() => _current = null;

    /// <summary>Requires that each group in a backup is a state that was pinned at the same entry as the point.</summary>
    public async Task CheckAsync(string backup, ClusterBackupInfo point)
    {
        var archive = await BackupArchive.OpenAsync(backup, CancellationToken.None);
        foreach (var group in point.Groups)
        {
            var folder = Directory.CreateDirectory($"{backup}-unpacked").FullName;
            await archive.UnpackAsync(group.Name, folder, CancellationToken.None);
            var position = Database.ReadPosition(folder);
            var database = Database.Open(folder, mayCompact: false);
            var hash = HashOf(database.Scan(default));
            database.Release();
            Directory.Delete(folder, recursive: true);
            if (position.Index != group.Index || !_pinned.Contains((position, hash)))
                _sim.Fail(Equal, $"Group '{group.Name}' differs at entry {position.Index}. Its cut is at {group.Index}.");
        }

        _sim.Count("merged points");
    }

    private static void Note(StateStore __instance) =>
        _current?._pinned.Add((__instance.Position, HashOf(__instance.Scan(default))));

    private static UInt128 HashOf(IEnumerable<KeyValuePair<byte[], byte[]>> records) => records.Aggregate(
        UInt128.Zero, (sum, record) => sum + XxHash128.HashToUInt128(record.Value, (long)XxHash3.HashToUInt64(record.Key)));
}
