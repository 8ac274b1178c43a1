using System.ComponentModel;
using System.Diagnostics;
using Orleans.Replication.Nemesis.Http;
using Orleans.Replication.Nemesis.Processes;

namespace Orleans.Replication.Nemesis.Pauses;

/// <summary>The disk of a process stops answering, while its network works.</summary>
public sealed class StalledDiskTests
{
    /// <summary>A preloaded library. Writes and flushes wait while the file in STALL_FILE exists.</summary>
    private const string Library = """
        #define _GNU_SOURCE
        #include <stdlib.h>
        #include <sys/syscall.h>
        #include <unistd.h>
        static void stall(void) { while (access(getenv("STALL_FILE"), F_OK) == 0) usleep(20000); }
        int fsync(int file) { stall(); return syscall(SYS_fsync, file); }
        ssize_t pwrite64(int file, const void *bytes, size_t count, off64_t at) { stall(); return syscall(SYS_pwrite64, file, bytes, count, at); }
        """;

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_silo_whose_disk_hangs_is_not_live_until_the_disk_answers()
    {
        Assert.SkipUnless(OperatingSystem.IsLinux(), "It needs LD_PRELOAD.");
        await using var cluster = await KeyValueCluster.StartAsync(silos: 1, cancellationToken: Cancelled);
        var silo = cluster.Silos[0];
        var stall = cluster.DataOf(silo) + ".stall";
        await silo.StopAsync(Cancelled);
        silo.Variables = new Dictionary<string, string>
        {
            ["LD_PRELOAD"] = await CompileAsync(stall),
            ["STALL_FILE"] = stall,
            ["Orleans__Replication__DiskStallTimeout"] = "00:00:06",
        };
        await cluster.HealAsync(Cancelled);
        await RequireAsync(silo, live: 200, progress: 200);

        await File.WriteAllTextAsync(stall, "", Cancelled);
        var write = silo.Client.PutAsync("key", [1], Cancelled);
        await RequireAsync(silo, live: 503, progress: 503);
        await Eventually.PollAsync(
            _ => Task.FromResult(silo.LogTail(int.MaxValue).Contains($"The disk of '{cluster.DataOf(silo)}'", StringComparison.Ordinal)),
            "the log to name the disk",
            Cancelled);

        File.Delete(stall);
        await write;
        await Eventually.HoldsAsync(
            async token => (await silo.Client.PutAsync("key", [2], token)).Outcome == CallOutcome.Acknowledged, "a write to succeed", Cancelled);
        await RequireAsync(silo, live: 200, progress: 200);
    }

    private static Task RequireAsync(KeyValueSilo silo, int live, int progress) => Eventually.PollAsync(
        async token => await silo.Client.GetHealthAsync("live", token) == live && await silo.Client.GetHealthAsync("progress", token) == progress,
        $"{silo} to answer {live} for 'live' and {progress} for 'progress'",
        Cancelled);

    private static async Task<string> CompileAsync(string path)
    {
        await File.WriteAllTextAsync($"{path}.c", Library, Cancelled);
        try
        {
            using var compiler = Process.Start("cc", ["-shared", "-fPIC", "-o", $"{path}.so", $"{path}.c"]);
            await compiler.WaitForExitAsync(Cancelled);
            Assert.Equal(0, compiler.ExitCode);
        }
        catch (Win32Exception)
        {
            Assert.Skip("It needs a C compiler.");
        }

        return $"{path}.so";
    }
}
