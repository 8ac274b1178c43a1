using System.Diagnostics.Metrics;
using Orleans.Replication.Raft.Diagnostics;

namespace Orleans.Replication.Raft.Replica;

/// <summary>The instruments that are read from the open replicas when metrics are collected (<see cref="Instruments"/>).</summary>
internal static class ReplicaGauges
{
    private static readonly Lock Gate = new();
    private static volatile GroupReplica[] _replicas = [];

    static ReplicaGauges()
    {
        Gauge("orleans.replication.raft.term", "{term}", "The current term; of a set, the highest one.", status => status.Engine.Term, Enumerable.Max);
        Gauge(
            "orleans.replication.raft.cluster.version", "{version}", "The cluster version; of a set, the lowest one.",
            replica => replica.Versions.Table.Current, Enumerable.Min);
        Observe("orleans.replication.raft.role", "{replica}",
            "Always 1; of a set, the number of replicas with the role. The tag role contains the replica's role.",
            replica => [replica.Metrics.With(1, "role", replica.Engine.Role.ToString().ToLowerInvariant())]);
        Gauge("orleans.replication.raft.leader.known", "{replica}", "1 while this replica knows a leader, else 0; of a set, 1 while all replicas do.", replica => replica.Engine.Leader is null ? 0 : 1, Enumerable.Min);
        Gauge("orleans.replication.raft.fault", "{replica}", "1 while this replica is out of service, else 0.", replica => replica.Health.Fault is null ? 0 : 1);
        Gauge("orleans.replication.raft.disk.alarm", "{replica}", "1 while there is a disk problem, else 0. The disk of this replica or the disks of its group are full or nearly full, or no snapshot can be taken.", replica => replica.DiskAlarm is null ? 0 : 1);
        Gauge("orleans.replication.raft.disk.free", "By", "Free space on the disk of this replica, minus the data that is not written yet; of a set, the lowest value.", replica => replica.Disk.FreeBytes, Enumerable.Min);
        Gauge("orleans.replication.raft.divergence", "{replica}", "1 while the members' states differ and no majority of them is equal, else 0.", replica => replica.Divergence is null ? 0 : 1);
        Gauge("orleans.replication.raft.log.commit_index", "{entry}", "The last log entry that is known to be committed.", replica => replica.Engine.CommitIndex);
        Gauge("orleans.replication.raft.log.applied_index", "{entry}", "The last log entry that is applied on this replica.", replica => replica.Engine.AppliedIndex);
        Gauge("orleans.replication.raft.log.apply_lag", "{entry}", "Number of committed entries that are not applied on this replica yet.", replica => Math.Max(0, replica.Engine.CommitIndex - replica.Engine.AppliedIndex));
        Gauge("orleans.replication.raft.log.last_index", "{entry}", "The last entry of the log.", replica => replica.Engine.LastIndex);
        Gauge("orleans.replication.raft.snapshot.index", "{entry}", "The entry of the newest snapshot; 0 without one.", replica => replica.Snapshots.Current?.Index ?? 0);
        Gauge("orleans.replication.raft.queue.proposals", "{proposal}", "Number of this member's proposals that have no result yet.", replica => replica.Proposer.Waiting.Commands);
        Gauge("orleans.replication.raft.queue.size", "By", "Bytes of this member's proposals that have no result yet.", replica => replica.Proposer.Waiting.Bytes);
        Gauge("orleans.replication.raft.leader_queue.proposals", "{proposal}", "On the leader: number of proposals that wait for the next log entry.", replica => replica.Queue.Waiting.Commands);
        Gauge("orleans.replication.raft.leader_queue.size", "By", "On the leader: bytes of the proposals that wait for the next log entry.", replica => replica.Queue.Waiting.Bytes);
        Observe("orleans.replication.raft.peer.lag", "{entry}",
            "On the leader: number of entries that a peer has not acknowledged yet; tag peer.", PeerLags);
        Observe("orleans.replication.raft.disk.size", "By", "Disk space that the group uses; tag part: log, state, snapshots.", DiskUse);
    }

    /// <summary>Starts to report the measurements of a replica.</summary>
    public static void Add(GroupReplica replica)
    {
        lock (Gate)
            _replicas = [.. _replicas, replica];
    }

    /// <summary>Stops reporting the measurements of a replica, before it closes.</summary>
    public static void Remove(GroupReplica replica)
    {
        lock (Gate)
            _replicas = [.. _replicas.Where(other => other != replica)];
    }

    /// <summary>Stops reporting all replicas. For the simulator, whose killed processes close nothing.</summary>
    public static void RemoveAll()
    {
        lock (Gate)
            _replicas = [];
    }

    private static void Gauge(
        string name, string unit, string description, Func<GroupReplica, long> read, Func<IEnumerable<long>, long>? combine = null) =>
        Observe(name, unit, description, replica => [replica.Metrics.Plain(read(replica))], combine);

    private static void Observe(
        string name, string unit, string description, Func<GroupReplica, IEnumerable<Measurement<long>>> read,
        Func<IEnumerable<long>, long>? combine = null) =>
        Instruments.Meter.CreateObservableGauge(
            name,
            () => _replicas.SelectMany(replica => Read(replica, read))
                .GroupBy(measurement => string.Join(',', measurement.Tags.ToArray()), measurement => measurement, StringComparer.Ordinal)
                .Select(same => new Measurement<long>((combine ?? Enumerable.Sum)(same.Select(measurement => measurement.Value)), same.First().Tags)),
            unit,
            description);

    /// <summary>Reads measurements. Returns none if the replica is being closed.</summary>
    private static Measurement<long>[] Read(GroupReplica replica, Func<GroupReplica, IEnumerable<Measurement<long>>> read)
    {
        try
        {
            return [.. read(replica)];
        }
        catch (Exception e) when (e is ObjectDisposedException or InvalidOperationException or IOException or UnauthorizedAccessException)
        {
            return [];
        }
    }

    /// <summary>On the leader: how many log entries each peer is behind. Empty on other members.</summary>
    private static IEnumerable<Measurement<long>> PeerLags(GroupReplica replica)
    {
        var last = replica.Engine.LastIndex;
        foreach (var peer in replica.PeerIds)
        {
            if (replica.Engine.MatchIndexOf(peer) is { } match)
                yield return replica.Metrics.With(Math.Max(0, last - match), "peer", peer);
        }
    }

    /// <summary>Reads the sizes of all files in the group's folder.</summary>
    private static IEnumerable<Measurement<long>> DiskUse(GroupReplica replica)
    {
        yield return replica.Metrics.With(replica.LogBytes, "part", "log");
        foreach (var part in (string[])["state", "snapshots"])
        {
            var files = new DirectoryInfo(Path.Combine(replica.FolderPath, part));
            if (files.Exists)
                yield return replica.Metrics.With(files.EnumerateFiles("*", SearchOption.AllDirectories).Sum(SizeOf), "part", part);
        }
    }

    private static long SizeOf(FileInfo file)
    {
        try
        {
            return file.Length;
        }
        catch (FileNotFoundException)
        {
            // The file was deleted after it was listed.
            return 0;
        }
    }
}
