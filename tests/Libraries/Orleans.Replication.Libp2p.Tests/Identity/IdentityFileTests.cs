using System.Diagnostics;
using System.Runtime.Versioning;

namespace Orleans.Replication.Libp2p.Tests.Identity;

public sealed class IdentityFileTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("identity-").FullName;

    private string Key => Path.Combine(_folder, "data", "identity.key");

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Fact]
    public void The_identity_of_the_first_start_is_loaded_on_the_next_start()
    {
        using var first = PeerIdentity.LoadOrCreate(Key);
        using var second = PeerIdentity.LoadOrCreate(Key);
        using var loaded = PeerIdentity.Load(Key);

        Assert.Equal(first.PeerId, second.PeerId);
        Assert.Equal(first.PeerId, loaded.PeerId);
    }

    [Fact]
    [UnsupportedOSPlatform("windows")]
    public void Only_the_owner_can_access_the_file_and_no_other_file_remains()
    {
        Assert.SkipWhen(OperatingSystem.IsWindows(), "Windows has no file modes.");
        PeerIdentity.LoadOrCreate(Key).Dispose();

        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(Key));
        Assert.Equal([Key], Directory.GetFileSystemEntries(Path.GetDirectoryName(Key)!));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(10)]
    [InlineData(68)]
    [InlineData(5_000)]
    public void A_damaged_file_is_refused_and_not_changed(int length)
    {
        PeerIdentity.LoadOrCreate(Key).Dispose();
        var damaged = new byte[length];
        File.WriteAllBytes(Key, damaged);

        var error = Assert.Throws<IdentityFileException>(() => PeerIdentity.LoadOrCreate(Key));

        Assert.Equal(Key, error.Path);
        Assert.Equal(damaged, File.ReadAllBytes(Key));
    }

    [Fact]
    public void A_flipped_bit_in_the_key_is_detected()
    {
        PeerIdentity.LoadOrCreate(Key).Dispose();
        var bytes = File.ReadAllBytes(Key);
        for (var i = 0; i < bytes.Length; i++)
        {
            bytes[i] ^= 0x10;
            File.WriteAllBytes(Key, bytes);
            Assert.Throws<IdentityFileException>(() => PeerIdentity.LoadOrCreate(Key));
            bytes[i] ^= 0x10;
        }
    }

    [Theory]
    [InlineData(UnixFileMode.OtherRead)]
    [InlineData(UnixFileMode.OtherWrite)]
    [UnsupportedOSPlatform("windows")]
    public void A_file_that_all_users_can_access_is_refused_and_not_changed(UnixFileMode others)
    {
        Assert.SkipWhen(OperatingSystem.IsWindows(), "Windows has no file modes.");
        PeerIdentity.LoadOrCreate(Key).Dispose();
        var bytes = File.ReadAllBytes(Key);
        File.SetUnixFileMode(Key, UnixFileMode.UserRead | UnixFileMode.UserWrite | others);

        var error = Assert.Throws<IdentityFileException>(() => PeerIdentity.LoadOrCreate(Key));

        Assert.Contains("chmod 600", error.Message, StringComparison.Ordinal);
        Assert.Equal(bytes, File.ReadAllBytes(Key));
    }

    /// <summary>Kubernetes gives a volume's files to a group (<c>fsGroup</c>) at each start of a pod.</summary>
    [Fact]
    [UnsupportedOSPlatform("windows")]
    public void The_access_of_the_files_group_is_removed()
    {
        Assert.SkipWhen(OperatingSystem.IsWindows(), "Windows has no file modes.");
        using var first = PeerIdentity.LoadOrCreate(Key);
        const UnixFileMode OwnerOnly = UnixFileMode.UserRead | UnixFileMode.UserWrite;
        File.SetUnixFileMode(Key, OwnerOnly | UnixFileMode.GroupRead | UnixFileMode.GroupWrite);

        using var second = PeerIdentity.LoadOrCreate(Key);

        Assert.Equal(first.PeerId, second.PeerId);
        Assert.Equal(OwnerOnly, File.GetUnixFileMode(Key));
    }

    /// <summary>CIFS and the drives of Windows in a container behave like this mount.</summary>
    [Theory]
    [InlineData("--chmod-ignore")]
    [InlineData("--chmod-deny")]
    [UnsupportedOSPlatform("windows")]
    public void A_key_is_used_on_a_mount_that_shows_one_mode_for_all_files(string chmod)
    {
        Assert.SkipWhen(OperatingSystem.IsWindows(), "Windows has no file modes.");
        Assert.SkipUnless(File.Exists("/usr/bin/bindfs"), "This test needs the package bindfs.");
        var (real, mount) = (Directory.CreateDirectory(Path.Combine(_folder, "real")), Directory.CreateDirectory(Path.GetDirectoryName(Key)!));
        Assert.SkipUnless(Run("/usr/bin/bindfs", "--perms=0777", chmod, real.FullName, mount.FullName), "FUSE cannot be used here.");
        try
        {
            using var first = PeerIdentity.LoadOrCreate(Key);
            using var second = PeerIdentity.Load(Key);

            Assert.Equal(first.PeerId, second.PeerId);
            Assert.Equal((UnixFileMode)0b111_111_111, File.GetUnixFileMode(Key));
        }
        finally
        {
            Assert.True(Run("fusermount", "-u", mount.FullName));
        }

        static bool Run(string program, params string[] arguments)
        {
            using var process = Process.Start(program, arguments);
            process.WaitForExit();
            return process.ExitCode == 0;
        }
    }

    [Fact]
    public void A_folder_with_the_name_of_the_file_is_refused()
    {
        Directory.CreateDirectory(Key);

        Assert.Throws<IdentityFileException>(() => PeerIdentity.LoadOrCreate(Key));
    }

    [Fact]
    public void Loading_a_missing_file_fails_with_a_typed_error() => Assert.Throws<IdentityFileException>(() => PeerIdentity.Load(Key));

    [Fact]
    public async Task When_many_processes_start_for_the_first_time_one_creates_the_key_and_all_use_it()
    {
        using var start = new Barrier(16);
        var identities = await Task.WhenAll(Enumerable.Range(0, 16).Select(_ => Task.Factory.StartNew(
            () =>
            {
                start.SignalAndWait();
                return PeerIdentity.LoadOrCreate(Key);
            },
            CancellationToken.None,
            TaskCreationOptions.LongRunning,
            TaskScheduler.Default)));

        Assert.Single(identities.Select(identity => identity.PeerId).Distinct());
        Assert.Equal([Key], Directory.GetFileSystemEntries(Path.GetDirectoryName(Key)!));
        foreach (var identity in identities)
            identity.Dispose();
    }
}
