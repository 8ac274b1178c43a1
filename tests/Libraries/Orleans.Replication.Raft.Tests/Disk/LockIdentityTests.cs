using Orleans.Replication.Raft.Runtime;

namespace Orleans.Replication.Raft.Tests.Disk;

/// <summary>Two locks have the same identity only if they exclude each other. build/platforms.sh also runs these under Wine.</summary>
public sealed class LockIdentityTests : IDisposable
{
    private readonly string _folder;

    public LockIdentityTests()
    {
        Assert.SkipUnless(OperatingSystem.IsLinux() || OperatingSystem.IsWindows(), "Locks have no identity on this system.");
        _folder = Directory.CreateTempSubdirectory("lock-").FullName;
    }

    private string LockPath => Path.Combine(_folder, "lock");

    public void Dispose() => HeldFiles.DeleteFolder(_folder);

    [Fact]
    public void The_next_lock_of_a_file_has_the_same_identity() => Assert.Equal(Identify(LockPath), Identify(LockPath));

    [Fact]
    public void A_copy_has_another_identity()
    {
        var original = Identify(LockPath);
        File.Copy(LockPath, $"{LockPath}.copy");

        Assert.NotEqual(original, Identify($"{LockPath}.copy"));
    }

    [Fact]
    public void A_file_that_replaces_the_lock_has_another_identity()
    {
        var original = Identify(LockPath);
        File.Move(LockPath, $"{LockPath}.old");

        Assert.NotEqual(original, Identify(LockPath));
    }

    [Fact]
    [Trait("System", "Linux")]
    public void A_lock_that_was_deleted_has_no_identity()
    {
        Assert.SkipUnless(OperatingSystem.IsLinux(), "Windows cannot delete a locked file.");
        using var locked = GroupFolder.TakeLock(_folder);
        File.Delete(LockPath);

        Assert.Null(LockIdentity.Find(locked));
    }

    [Fact]
    public void A_file_that_others_can_open_has_no_identity()
    {
        using var shared = new FileStream(LockPath, FileMode.Create, FileAccess.ReadWrite, FileShare.ReadWrite);

        Assert.Null(LockIdentity.Find(shared));
    }

    [Fact]
    public void A_released_lock_has_no_identity_although_its_successor_holds_the_file()
    {
        var released = GroupFolder.TakeLock(_folder);
        released.Dispose();
        using var successor = GroupFolder.TakeLock(_folder);

        Assert.Null(LockIdentity.Find(released));
    }

    [Fact]
    [Trait("System", "Linux")]
    public void A_lock_on_an_unknown_file_system_has_no_identity()
    {
        Assert.SkipUnless(OperatingSystem.IsLinux(), "Only Linux has this file system.");
        const string OfThisProcess = "/proc/self/limits";
        using var locked = new FileStream(OfThisProcess, FileMode.Open, FileAccess.Read, FileShare.None);

        Assert.Throws<IOException>(() => File.OpenRead(OfThisProcess));
        Assert.Null(LockIdentity.Find(locked));
    }

    private static string Identify(string path)
    {
        using var locked = new FileStream(path, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None);
        var identity = LockIdentity.Find(locked);
        Assert.NotNull(identity);
        return identity;
    }
}
