using System.Net;
using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Raft.Tests.Disk;
using Orleans.Replication.Raft.Tests.Members;

namespace Orleans.Replication.Raft.Tests.Log;

/// <summary>The log of one group in a temporary folder, with the functions that the engine uses.</summary>
internal sealed class TestLog : IAsyncDisposable
{
    public const int SegmentBytes = 64 << 10;
    public static readonly GroupConfiguration Bootstrap = GroupConfiguration.Of([new("a", new DnsEndPoint("a", 1))]);
    public static readonly ConfigurationFormat Format = new("default", EndPointText.Format, EndPointText.Parse);

    private readonly NodeLog _node;
    private readonly GroupLog _log;
    private readonly Nowhere _state;
    private readonly Dictionary<long, LeaderTerm> _leaderships = [];

    private TestLog(string folder, FaultyDisk disk, NodeLog node, GroupLog log, TestOwner owner, Nowhere state) =>
        (Folder, Disk, _node, _log, Owner, _state) = (folder, disk, node, log, owner, state);

    public string Folder { get; }

    public FaultyDisk Disk { get; }

    public IPersistentState State => (IPersistentState)(object)_log;

    /// <param name="folder">The folder of an existing log; null for a new one.</param>
    /// <param name="term">The term of a new log. By default, it is later than all entries of the tests.</param>
    /// <param name="tail">Returns the entries to keep behind a snapshot; null keeps none.</param>
    /// <param name="snapshot">The last entry of the snapshot at the start.</param>
    /// <param name="begin">Saves that a new log has its first vote, or its first entry.</param>
    /// <exception cref="DamagedLogException">The log is damaged.</exception>
    public static async Task<TestLog> OpenAsync(
        string? folder = null, long term = 100, Func<LogTail>? tail = null, (long Index, long Term) snapshot = default,
        Action? begin = null)
    {
        var isNew = folder is null;
        folder ??= Directory.CreateTempSubdirectory("raft-log-").FullName;
        var disk = new FaultyDisk(new LogDisk(folder));
        var node = NodeLog.Open(disk, SegmentBytes);
        try
        {
            var owner = new TestOwner();
            var state = new Nowhere { LastSnapshot = snapshot };
            var log = GroupLog.Create(new GroupLogOptions(node, node.Find(1), state, Format, new ConfigurationHistory(new LoggedConfiguration(0, Bootstrap), applied: null))
            {
                Tail = tail ?? (() => default),
                Begun = isNew ? begin ?? (() => { }) : null,
                VoteBegun = isNew ? begin ?? (() => { }) : null,
            }, owner);
            await log.InitializeAsync();
            if (isNew)
                await log.UpdateTermAsync(term, resetLastVote: true);
            return new TestLog(folder, disk, node, log, owner, state);
        }
        catch
        {
            node.Dispose();
            throw;
        }
    }

    public LoggedConfiguration Configuration => _log.Configuration;

    public LoggedConfiguration CommittedConfiguration => _log.CommittedConfiguration;

    public TestOwner Owner { get; }

    /// <summary>The log itself, to create a member.</summary>
    public GroupLog Log => _log;

    /// <summary>Commits entries like a leader whose voters have acknowledged them.</summary>
    public Task CommitAsLeaderAsync(long endIndex)
    {
        Owner.Flushed = endIndex;
        return _log.CommitAsync(LeadershipIn(State.Term));
    }

    public long AppendConfiguration(long term, GroupConfiguration configuration) =>
        _log.AppendConfiguration(LeadershipIn(term), configuration, _log.Configuration);

    /// <summary>Appends entries like a follower.</summary>
    public async Task AppendAsync(long startIndex, params long[] terms)
    {
        if (terms is [.., var last] && last > State.Term)
            await _log.UpdateTermAsync(last, resetLastVote: true);
        Assert.True(await _log.AppendAsync(State.Term, new(startIndex - 1, _log.GetTerm(startIndex - 1)), [.. terms.Select(term => new ReceivedEntry(term, new byte[100]))], committed: 0, default));
    }

    /// <summary>Appends an entry like the leader of a term.</summary>
    public long AppendAlone(long term) => _log.Append(LeadershipIn(term), new byte[100]);

    /// <summary>Starts a term as the leader.</summary>
    public async Task BeginTermAsync(long term)
    {
        await _log.UpdateTermAsync(term, resetLastVote: true);
        await State.AppendAsync(new EmptyLogEntry { Term = term });
        _leaderships[term] = _log.Leadership!;
    }

    /// <summary>
    /// Returns the leadership of a term, also after its end. For a term that was not led, the log does not know the
    /// result.
    /// </summary>
    public LeaderTerm LeadershipIn(long term) => _log.Leadership is { } current && current.Term == term
        ? current
        : _leaderships.GetValueOrDefault(term) ?? new(term, firstIndex: 0);

    /// <summary>Commits the entries that a leader has reported as committed, like a follower.</summary>
    public void CommitKnown(long endIndex) => _log.CommitKnown(endIndex);

    /// <summary>Reports a committed entry from a leader's answer.</summary>
    public void LearnCommit(long index, long term) => _log.LearnCommit(new(index, term));

    /// <summary>Commits the entries up to an index, and replaces them by a snapshot.</summary>
    public void Forget(long index, long term)
    {
        _log.CommitKnown(index);
        _state.LastSnapshot = (index, term);
        _log.ForgetBeforeSnapshot();
    }

    public long[] Terms() => [.. Enumerable.Range(1, (int)State.LastEntryIndex).Select(index => _log.GetTerm(index))];

    /// <summary>Copies the files without data that is only in memory. This is the state after the process was killed.</summary>
    public string CopyAsAfterKill()
    {
        var copy = Directory.CreateTempSubdirectory("raft-log-copy-").FullName;
        foreach (var file in Directory.EnumerateFiles(Folder))
        {
            using var source = new FileStream(file, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
            using var destination = File.Create(Path.Combine(copy, Path.GetFileName(file)));
            source.CopyTo(destination);
        }

        return copy;
    }

    public async ValueTask DisposeAsync()
    {
        await _log.DisposeAsync();
        _node.Dispose();
        Directory.Delete(Folder, recursive: true);
    }

    private sealed class Nowhere : IStateMachine
    {
        public (long Index, long Term) LastSnapshot { get; set; }

        public void Apply(long index, long term, ReadOnlyMemory<byte> payload)
        {
        }

        public void Install(long index)
        {
        }

        public void Fail(Exception exception)
        {
        }
    }
}
