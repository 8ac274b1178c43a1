using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Backups;

/// <summary>The file with the backups of several groups.</summary>
public sealed class ArchiveTests(ArchiveTests.Files files) : IClassFixture<ArchiveTests.Files>
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task Verification_reads_every_group()
    {
        var verified = await VerifyAsync(files.Whole);
        Assert.Empty(verified.Problems);
        Assert.Equal(["default", "s.0"], verified.Cluster!.Groups.Select(group => group.Name));
        Assert.Equal([1, 2], verified.Groups.Select(group => group.Records["kv"]));
        Assert.Equal((3, files.Whole.Length), (verified.Records["kv"], verified.Bytes));
    }

    [Fact]
    public async Task One_group_is_read_alone()
    {
        var archive = await BackupArchive.OpenAsync(files.Path, Cancelled);
        await using var part = archive.OpenGroup("s.0");
        using var bytes = new MemoryStream();
        await part.CopyToAsync(bytes, Cancelled);
        Assert.Equal(files.Last, bytes.ToArray());
        Assert.Contains("It has default, s.0", Assert.Throws<ArgumentException>(() => archive.OpenGroup("s.1")).Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_methods_for_one_group_use_the_first_one()
    {
        using var folder = new BackupFolder();
        Assert.Equal("default", (await RaftBackup.ReadInfoAsync(files.Path, Cancelled)).Group);
        var unpacked = await BackupFile.UnpackAsync(files.Path, Directory.CreateDirectory(folder["state"]).FullName, Cancelled);
        Assert.Equal((true, 1), (unpacked.Verification.IsWhole, unpacked.Verification.Records["kv"]));
    }

    [Fact]
    public async Task A_file_that_was_cut_or_changed_is_damaged()
    {
        var (whole, lastStart) = (files.Whole, files.Whole.Length - files.Last.Length);
        foreach (var length in (int[])[0, 20, lastStart - 1, lastStart, whole.Length - 1])
            Assert.False((await VerifyAsync(whole[..length])).IsWhole, $"Cut at {length}.");
        foreach (var at in (int[])[30, lastStart - 1, lastStart + 30, whole.Length - 1])
            Assert.False((await VerifyAsync([.. whole[..at], (byte)~whole[at], .. whole[(at + 1)..]])).IsWhole, $"Changed at {at}.");
        Assert.Equal(["There are more bytes after the last group."], (await VerifyAsync([.. whole, 0])).Problems);
    }

    [Theory]
    [InlineData("s.0", 1, "another backup")]
    [InlineData("../s.0", 0, "invalid name")]
    [InlineData("default", 0, "invalid name")]
    [InlineData("s.1", 0, "lacks a shard")]
    public async Task The_header_must_describe_the_groups(string name, int later, string problem)
    {
        var (first, last) = (files.Manifest.Groups[0], files.Manifest.Groups[1]);
        var changed = await files.JoinAsync(files.Manifest with { Groups = [first, last with { Name = name, Index = last.Index + later }] });
        Assert.Contains(problem, Assert.Single((await VerifyAsync(changed)).Problems), StringComparison.Ordinal);
    }

    private static async Task<RaftVerification> VerifyAsync(byte[] file)
    {
        using var bytes = new MemoryStream(file);
        await using var forwardOnly = new StreamPart(bytes, long.MaxValue, ownsSource: false);
        return await BackupArchive.VerifyAsync(forwardOnly, scratch: null, Cancelled);
    }

    public sealed class Files : IAsyncLifetime
    {
        private readonly BackupFolder _folder = new();
        private byte[] _first = [];

        public string Path => _folder["whole"];

        public byte[] Last { get; private set; } = [];

        public byte[] Whole { get; private set; } = [];

        public ClusterBackupInfo Manifest { get; private set; } = null!;

        public async ValueTask InitializeAsync()
        {
            await using var cluster = await TestCluster.StartAsync(1);
            (var first, _first) = await WriteAsync(cluster.Leader, "default");
            (var last, Last) = await WriteAsync(cluster.Leader, "s.0");
            Manifest = new()
            {
                Id = "id",
                Cluster = "test",
                Service = "service",
                ClusterVersion = 3,
                Created = DateTimeOffset.UnixEpoch,
                Pause = TimeSpan.Zero,
                Groups = [first, last],
                Sets = [new() { Name = "s", Count = 1, Replicas = 1 }],
            };
            await File.WriteAllBytesAsync(Path, Whole = await JoinAsync(Manifest));
        }

        public async Task<byte[]> JoinAsync(ClusterBackupInfo manifest)
        {
            using var header = new MemoryStream();
            await BackupArchive.WriteHeaderAsync(header, manifest, CancellationToken.None);
            return [.. header.ToArray(), .. _first, .. Last];
        }

        public ValueTask DisposeAsync()
        {
            _folder.Dispose();
            return default;
        }

        /// <summary>Adds a record, and writes a backup as if the group had this name.</summary>
        private async Task<(ClusterBackupGroup, byte[])> WriteAsync(TestMember member, string name)
        {
            await member.Group.ProposeAsync(KeyValueTable.Put(name, "value"));
            var state = Directory.CreateDirectory(_folder[name + "-state"]).FullName;
            var unpacked = await BackupFile.UnpackAsync(await _folder.BackUpAsync(member, name), state, CancellationToken.None);
            var info = unpacked.Verification.Backup! with { Group = name };
            using var bytes = new MemoryStream();
            using var writer = new BackupWriter(bytes);
            await writer.WriteAsync(info, state, CancellationToken.None);
            return (ClusterBackupGroup.Of(info, BackupWriter.Measure(info, state)), bytes.ToArray());
        }
    }
}
