namespace Orleans.Replication.Raft.Tests.Log;

/// <summary>If data that was flushed is missing, this is damage. It must not be treated as the end of the log (SAFETY 10).</summary>
public sealed class LogDamageTests
{
    /// <summary>Changes every byte of a small log, one after the other: headers, terms, votes, entries and cuts.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public async Task A_wrong_byte_anywhere_is_harmless_or_found()
    {
        await using var log = await TestLog.OpenAsync();
        await log.AppendAsync(1, 1, 1, 2, 2);
        await log.State.UpdateVotedForAsync(MemberIds.Of("a"));
        await log.AppendAsync(3, 3);
        log.CommitKnown(2);
        await log.AppendAsync(4, 3, 3);
        var files = Read(log.CopyAsAfterKill());
        var end = files[0].AsSpan().LastIndexOfAnyExcept((byte)0) + 1;
        Assert.Equal(("1, 1, 3, 3, 3", "a"), await DescribeAsync(files));
        var damaged = 0;
        for (var i = 0; i < end; i++)
        {
            files[0][i] ^= 0x10;
            try
            {
                Assert.Equal((i, ("1, 1, 3, 3, 3", "a")), (i, await DescribeAsync(files)));
            }
            catch (Exception e) when (e is DamagedLogException or RaftStorageException)
            {
                damaged++;
            }

            files[0][i] ^= 0x10;
        }

        // Only two kinds of bytes are harmless: bytes between records, and entries that a cut has removed.
        Assert.InRange(damaged, end * 2 / 3, end);
    }

    /// <summary>The end of a file can be damaged without later data as proof. So the next file contains the flushed length of this file.</summary>
    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    public async Task A_log_without_its_last_flushed_data_is_damaged(int lostPages)
    {
        await using var log = await TestLog.OpenAsync();
        for (var index = 1; index <= 100; index++)
            await log.AppendAsync(index, 1);
        var files = Read(log.CopyAsAfterKill());
        var end = files[0].AsSpan().LastIndexOfAnyExcept((byte)0) + 1;
        files[0].AsSpan(Math.Max(0, (end / 4096 * 4096) - (lostPages * 4096))).Clear();
        await Assert.ThrowsAsync<DamagedLogException>(() => DescribeAsync(files));
    }

    [Fact]
    public async Task Damage_in_an_entry_of_one_group_does_not_affect_other_groups()
    {
        var disk = new SimulatedDisk(new Random(1));
        using (var log = NodeLog.Open(disk, TestLog.SegmentBytes, hasWriter: false))
        {
            foreach (var (group, fill) in new[] { (1L, (byte)1), (2L, (byte)2) })
            {
                lock (log.Gate)
                {
                    log.Append(log.Find(group), new LogRecord(LogRecordKind.Vote, group, 0, 1, 0, default));
                    log.Append(log.Find(group), new LogRecord(LogRecordKind.Entry, group, 1, 1, 0, Enumerable.Repeat(fill, 100).ToArray()));
                }
            }
        }

        using var file = disk.Open(1);
        var content = new byte[file.Length];
        file.Read(content, 0);
        file.Write([0], content.AsSpan().IndexOf(Enumerable.Repeat((byte)2, 100).ToArray()) + 50);
        var found = LogRecovery.Read(disk);
        Assert.False(Assert.Single(found.Groups[1].Entries).IsDamaged);
        Assert.True(Assert.Single(found.Groups[2].Entries).IsDamaged);
        Assert.All(found.Groups.Values, group => Assert.Null(group.Damage));
    }

    private static List<byte[]> Read(string folder)
    {
        var files = Directory.GetFiles(folder).Order(StringComparer.Ordinal).Select(File.ReadAllBytes).ToList();
        Directory.Delete(folder, recursive: true);
        return files;
    }

    /// <returns>The terms of the entries, and the candidate that the member has voted for.</returns>
    private static async Task<(string Terms, string Vote)> DescribeAsync(List<byte[]> files)
    {
        var folder = Directory.CreateTempSubdirectory("raft-log-damaged-").FullName;
        for (var i = 0; i < files.Count; i++)
            await File.WriteAllBytesAsync(Path.Combine(folder, $"{i + 1:D10}"), files[i]);
        try
        {
            await using var log = await TestLog.OpenAsync(folder);
            return (string.Join(", ", log.Terms()), string.Concat("ab".Where(id => log.State.IsVotedFor(MemberIds.Of($"{id}")))));
        }
        finally
        {
            // A log deletes its folder when it is disposed, but a damaged log does not open.
            if (Directory.Exists(folder))
                Directory.Delete(folder, recursive: true);
        }
    }
}
