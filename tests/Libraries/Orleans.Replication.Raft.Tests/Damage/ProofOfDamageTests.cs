namespace Orleans.Replication.Raft.Tests.Damage;

/// <summary>Only wrong bytes and missing files are damage. Any other error must leave the files in their place.</summary>
public sealed class ProofOfDamageTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("raft-proof-").FullName;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Theory]
    [InlineData("IO error: while link file to /copy/000008.sst: /state/000008.sst: Operation not permitted", false)]
    [InlineData("IO error: While pread offset 0 len 9: /state/000008.sst: Stale file handle", false)]
    [InlineData("IO error: No such file or directory: while link file to /copy/000008.sst: /state/000008.sst: No such file or directory", false)]
    [InlineData("Corruption: Can't access /000008.sst: IO error: while stat a file for size: /state/000008.sst: Host is down", false)]
    [InlineData("Operation aborted: Memory limit reached", false)]
    [InlineData("Corruption: block checksum mismatch: stored = 1, computed = 2 in /state/000008.sst", true)]
    [InlineData("Corruption: IO error: No such file or directory: While open a file: /state/000009.sst: No such file or directory", true)]
    public void An_error_of_the_database_is_damage_only_with_proof(string error, bool isDamage)
    {
        File.WriteAllText(Path.Combine(_folder, "000008.sst"), string.Empty);
        Assert.Equal(isDamage ? FaultKind.Damage : FaultKind.Disk, FaultKinds.Of(DatabaseErrors.Of("It failed", error, _folder)));
    }

    [Fact]
    public void A_checkpoint_that_cannot_be_written_does_not_fail_the_state()
    {
        using var state = StateStore.Open(Path.Combine(_folder, "state"));
        state.Commit(new StateBatch(), new AppliedPosition(1, 1, 1, default));
        File.WriteAllText(Path.Combine(_folder, "file"), string.Empty);

        Assert.Throws<IOException>(() => state.Checkpoint(Path.Combine(_folder, "file", "copy")));
        Assert.False(state.HasFailed);
    }

    [Fact]
    public void A_file_that_cannot_be_reached_does_not_count_as_missing()
    {
        Assert.SkipWhen(OperatingSystem.IsWindows(), "Needs symbolic links.");
        var loop = Path.Combine(_folder, "loop");
        File.CreateSymbolicLink(loop, loop);

        Assert.Throws<IOException>(() => MembersFile.Read(Path.Combine(loop, "members")));
        Assert.Throws<IOException>(() => SnapshotManifest.Read(loop, "default"));
        Assert.Throws<IOException>(() => new LogDisk(Path.Combine(loop, "log")).List());
        Assert.Null(MembersFile.Read(Path.Combine(_folder, "members")));
    }
}
