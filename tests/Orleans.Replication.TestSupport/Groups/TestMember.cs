using System.Net;
using System.Text;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Orleans.Replication.Raft.Tests.Cluster;

/// <summary>One member of a test's group. It can be stopped, and started again with the same folder.</summary>
internal sealed class TestMember(TestNetwork network, string id, IReadOnlyList<RaftPeer> voters, string folder, Func<RaftGroupOptions, RaftGroupOptions> configure)
    : IAsyncDisposable
{
    private RaftNode? _node;

    public string Id => id;

    public string Folder => folder;

    public KeyValueTable Table { get; private set; } = new();

    /// <summary>Called with the node before it starts.</summary>
    public Action<RaftNode>? Starting { get; set; }

    /// <summary>The clock for the next start.</summary>
    public TimeProvider Time { get; set; } = TimeProvider.System;

    public RaftGroup Group => RunningGroup ?? throw new InvalidOperationException($"{id} is not running.");

    public RaftNode Node => _node ?? throw new InvalidOperationException($"{id} is not running.");

    /// <summary>The group; null while the member is stopped.</summary>
    public RaftGroup? RunningGroup => _node?.Groups["default"];

    public bool IsRunning => _node is not null;

    public Func<string, bool>? IsTrusted { get; set; }

    public bool IsLeader => RunningGroup?.GetStatus().Role == RaftRole.Leader;

    public async Task StartAsync(ILoggerFactory? loggers = null)
    {
        Table = new KeyValueTable();
        var options = configure(new RaftGroupOptions { Voters = voters, Tables = [Table], LogSegmentBytes = 1 << 20 });
        var node = new RaftNode(
            new RaftNodeOptions
            {
                ClusterId = "test",
                Local = Peer(id),
                DataDirectory = folder,
                RaftConnections = network.Dialler(id, "raft"),
                RaftListener = network.Listen(id, "raft"),
                GroupConnections = network.Dialler(id, "group"),
                GroupListener = network.Listen(id, "group"),
                IdentifyPeer = TestNetwork.Identify,
                IsTrusted = IsTrusted,
            },
            [options],
            loggers ?? NullLoggerFactory.Instance,
            Time);
        _node = node;
        Starting?.Invoke(node);
        await Eventually.EndsAsync($"{id} to start", node.StartAsync());
    }

    public async Task StopAsync(CancellationToken cancellationToken = default)
    {
        if (Interlocked.Exchange(ref _node, null) is not { } node)
            return;
        await Eventually.EndsAsync($"{id} to stop", node.StopAsync(cancellationToken));
        await node.DisposeAsync();
    }

    /// <summary>Stops the member, and restores its disk to the state while it was running. So the next start finds the same data as after a killed process.</summary>
    public async Task StopAsKilledAsync()
    {
        var copy = folder + "-as-killed";
        foreach (var file in Directory.EnumerateFiles(folder, "*", SearchOption.AllDirectories).Where(file => Path.GetFileName(file) is not ("lock" or "LOCK")))
        {
            var target = Path.Combine(copy, Path.GetRelativePath(folder, file));
            Directory.CreateDirectory(Path.GetDirectoryName(target)!);
            await using var source = new FileStream(file, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
            await using var destination = File.Create(target);
            await source.CopyToAsync(destination);
        }

        await StopAsync();
        Wipe();
        Directory.Move(copy, folder);
    }

    /// <summary>Deletes the member's data folder, like the loss of a disk.</summary>
    public void Wipe() => Directory.Delete(folder, recursive: true);

    public string? Read(string key) =>
        Group.GetReader("kv").TryGet(Encoding.UTF8.GetBytes(key), out var record) ? Encoding.UTF8.GetString(record.Value.Span) : null;

    /// <summary>Returns all records of the table, with their versions.</summary>
    public string Dump() => string.Join(
        '\n',
        Group.GetReader("kv").Scan(default).Select(record => $"{Convert.ToHexString(record.Key.Span)} {record.Value.Version} {Convert.ToHexString(record.Value.Value.Span)}"));

    /// <summary>Waits until the member has a role.</summary>
    public Task WaitForRoleAsync(RaftRole role) => Eventually.TrueAsync($"{id} to be {role}", () => Group.GetStatus().Role == role);

    /// <summary>Waits until the member is a voter. It may win an election right after that.</summary>
    public Task WaitUntilVotingAsync() =>
        Eventually.TrueAsync($"{id} to vote", () => Group.GetStatus().Role is RaftRole.Follower or RaftRole.Leader);

    /// <summary>Sets the time limits of this member's next writes and reads, until it restarts.</summary>
    /// <remarks>Short limits are only for calls that must fail. On a busy machine, other calls miss them too.</remarks>
    public void SetTimeLimits(TimeSpan limit)
    {
        var options = Group.Replica!.Options;
        (options.ProposalTimeout, options.ReadTimeout) = (limit, limit);
    }

    /// <summary>Waits until this leader has received a follower's acknowledgement of the whole log.</summary>
    /// <remarks>The follower can apply an entry before its acknowledgement arrives here.</remarks>
    public Task WaitForAcknowledgementAsync(TestMember follower) => Eventually.TrueAsync(
        $"{follower.Id} to acknowledge the whole log",
        () => Group.Replica!.Engine is var engine && engine.MatchIndexOf(follower.Id) == engine.LastIndex);

    public IReadOnlyList<string> Voters() => [.. Group.GetStatus().Members.Where(member => member.Role == RaftMemberRole.Voter).Select(member => member.Id)];

    /// <summary>Makes this member a voter in the group of another member.</summary>
    public Task AddToAsync(TestMember member) => member.Group.AddVoterAsync(Peer(id));

    /// <summary>Removes this member through another member. Repeats the request, because a leader must transfer leadership first, and the election may take longer than the time limit.</summary>
    public async Task RemoveByAsync(TestMember member)
    {
        while (true)
        {
            try
            {
                await member.Group.RemoveAsync(id);
                return;
            }
            catch (MembershipChangeException e) when (e.Reason == MembershipChangeRefusal.ChangePending)
            {
                // Under load, the successor of a leader may not have caught up yet.
                await Task.Delay(10);
            }
            catch (Exception e) when (e is GroupUnavailableException or OutcomeUnknownException)
            {
                // The request is idempotent.
            }
        }
    }

    /// <summary>Takes a snapshot, and removes the log before it.</summary>
    public async Task ForgetLogAsync()
    {
        await Group.ProposeAsync(KeyValueTable.Put("before", "value"));
        Assert.True(await Group.TakeSnapshotAsync() > 0);
        await Group.ProposeAsync(KeyValueTable.Put("after", "the snapshot"));
    }

    public async Task<string?> ReadLinearizableAsync(string key, CancellationToken cancellationToken = default)
    {
        await Group.ReadBarrierAsync(cancellationToken);
        return Read(key);
    }

    public async ValueTask DisposeAsync() => await StopAsync();

    public static RaftPeer Peer(string id) => new(id, new DnsEndPoint(id, 1));
}
