using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Raft.Tests.Log;

namespace Orleans.Replication.Raft.Tests.DotNextFaults;

/// <summary>Faults of DotNext's log that this package's own log does not have (SAFETY section 2).</summary>
public sealed class LogFaultsTests
{
    [Fact]
    public async Task S1_A_follower_acknowledges_entries_only_after_flushing_them()
    {
        await using var log = await TestLog.OpenAsync();
        for (var index = 1L; index <= 20; index++)
        {
            await log.AppendAsync(index, 1);
            await using var survivor = await TestLog.OpenAsync(log.CopyAsAfterKill());
            Assert.Equal(index, survivor.State.LastEntryIndex);
        }
    }

    [Fact]
    public async Task S1_Entries_of_an_interrupted_append_are_flushed_before_the_next_heartbeat_is_acknowledged()
    {
        await using var log = await TestLog.OpenAsync();
        using var interrupted = new CancellationTokenSource();
        var append = log.Log.AppendAsync(log.State.Term, default, [new ReceivedEntry(1, new byte[100])], committed: 0, interrupted.Token).AsTask();
        await interrupted.CancelAsync();
        await append.ContinueWith(_ => { }, TaskScheduler.Default);

        await log.AppendAsync(startIndex: 2);
        await using var survivor = await TestLog.OpenAsync(log.CopyAsAfterKill());
        Assert.Equal(log.State.LastEntryIndex, survivor.State.LastEntryIndex);
    }

    [Fact]
    public async Task S2_A_different_term_for_a_committed_entry_means_damage()
    {
        await using var log = await TestLog.OpenAsync();
        await log.AppendAsync(1, 1, 1, 1);
        log.CommitKnown(2);
        await Assert.ThrowsAsync<DivergedLogException>(() => log.AppendAsync(2, 2, 2));
        Assert.Equal("1, 1, 1", string.Join(", ", log.Terms()));
    }

    [Fact]
    public async Task S14_A_late_duplicate_does_not_cut_the_log()
    {
        await using var log = await TestLog.OpenAsync();
        await log.AppendAsync(1, 1, 1, 2, 2, 2);
        await log.AppendAsync(1, 1, 1);
        await log.AppendAsync(2, 1, 2);
        Assert.Equal("1, 1, 2, 2, 2", string.Join(", ", log.Terms()));
    }

    [Fact]
    public async Task S14_A_conflict_removes_all_entries_from_its_index_on()
    {
        await using var log = await TestLog.OpenAsync();
        await log.AppendAsync(1, 1, 1, 1, 1);
        await log.AppendAsync(2, 1, 3);
        Assert.Equal("1, 1, 3", string.Join(", ", log.Terms()));
    }

    [Fact]
    public async Task S16_A_flipped_bit_in_the_log_is_found_at_the_start()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var member = cluster.Members[0];
        await member.Group.ProposeAsync(KeyValueTable.Put("key", new string('x', 1000)));
        await member.StopAsync();
        var page = Directory.GetFiles(Path.Combine(member.Folder, "log")).Order(StringComparer.Ordinal).First();
        var bytes = await File.ReadAllBytesAsync(page);
        var damaged = bytes.AsSpan().IndexOf(new string('x', 1000).Select(c => (byte)c).ToArray()) + 500;
        bytes[damaged] ^= 0x10;
        await File.WriteAllBytesAsync(page, bytes);
        var refused = await Assert.ThrowsAsync<RaftStorageException>(() => member.StartAsync());
        Assert.Contains("checksum", refused.Message, StringComparison.Ordinal);
    }
}
