using System.ComponentModel;
using System.Diagnostics;
using System.Text.Json;

namespace Orleans.Replication.Simulator;

/// <summary>Starts a <see cref="Worker"/> with the shim, and gives it jobs. Replaces a worker that has crashed or hangs.</summary>
internal sealed class WorkerProcess(string shim, Break? broken = null) : IDisposable
{
    /// <summary>Each seed leaves some memory behind. A larger worker is replaced, so that a run can have any length.</summary>
    private const long MaxMemoryBytes = 3L << 30;

    /// <summary>
    /// Each worker reaches its own folder by this path. A path can become data: a restore stores its hash. With a
    /// random name, the size of a compressed snapshot would differ between runs, and so would the trace.
    /// </summary>
    private const string OwnFolder = "/proc/self/cwd";

    /// <summary>A worker hangs if it has not run at all for this time, or has used this much processor time for one job.</summary>
    private static readonly TimeSpan JobTimeout = TimeSpan.FromMinutes(20);

    /// <summary>The data folders are in memory where the system offers that. They need some hundred MB at most.</summary>
    private readonly string _folder = Path.Combine(
        Directory.Exists("/dev/shm") && new DriveInfo("/dev/shm").AvailableFreeSpace > 2L << 30 ? "/dev/shm" : Path.GetTempPath(),
        $"orleans-replication-simulator-{Guid.NewGuid():N}");

    private Process? _process;

    /// <summary>Compiles the shim into a folder.</summary>
    /// <exception cref="PlatformNotSupportedException">The simulator cannot run on this machine.</exception>
    public static string CompileShim(string folder)
    {
        if (!OperatingSystem.IsLinux())
            throw new PlatformNotSupportedException("it needs Linux");
        var (source, shim) = (Path.Combine(AppContext.BaseDirectory, "Runtime", "shim.c"), Path.Combine(folder, "shim.so"));
        try
        {
            using var compiler = Process.Start("cc", ["-O2", "-U_FORTIFY_SOURCE", "-shared", "-fPIC", "-o", shim, source, "-ldl"]);
            compiler.WaitForExit();
            return compiler.ExitCode == 0 ? shim : throw new PlatformNotSupportedException("the C compiler has failed");
        }
        catch (Win32Exception)
        {
            throw new PlatformNotSupportedException("it needs a C compiler (cc)");
        }
    }

    public async Task<Outcome> RunAsync(Job job)
    {
        _process?.Refresh();
        if (_process is { HasExited: false, WorkingSet64: > MaxMemoryBytes })
            Dispose();
        var process = _process ??= Start();
        try
        {
            await process.StandardInput.WriteLineAsync(JsonSerializer.Serialize(job));
            if (await ReadAnswerAsync(process) is { } line)
                return JsonSerializer.Deserialize<Outcome>(line)!;
            return Lose("The simulator's process has ended.");
        }
        catch (Exception e) when (e is TimeoutException or IOException)
        {
            return Lose($"The simulator's process does not answer: {e.Message}");
        }

        Outcome Lose(string text)
        {
            Dispose();
            return new(job, job.Name ?? "a world", 0, 0, string.Empty, [], new(Rules.NoSurprise, text, []));
        }
    }

    public void Dispose()
    {
        if (Interlocked.Exchange(ref _process, null) is not { } process)
            return;

        // A worker that measures coverage writes its counts when it ends by itself.
        process.StandardInput.BaseStream.Close();
        if (!process.WaitForExit(TimeSpan.FromSeconds(10)))
            process.Kill();
        process.WaitForExit();
        process.Dispose();
        Directory.Delete(_folder, recursive: true);
    }

    /// <remarks>Real time alone is no limit: at a low priority on a busy machine, a seed of seconds can take half an hour.</remarks>
    private static async Task<string?> ReadAnswerAsync(Process process)
    {
        var (reading, began) = (process.StandardOutput.ReadLineAsync(), UsedTime());
        for (var before = began; ; before = UsedTime())
        {
            try
            {
                return await reading.WaitAsync(JobTimeout);
            }
            catch (TimeoutException) when (UsedTime() is var used && used > before && used - began < JobTimeout)
            {
                // It still works.
            }
        }

        // Only the main thread simulates. The others also run while it is blocked.
        TimeSpan UsedTime()
        {
            // See proc(5): the times in user and in kernel mode, in hundredths of a second.
            var fields = File.ReadAllText($"/proc/{process.Id}/task/{process.Id}/stat").Split(") ")[^1].Split(' ');
            return Ms(10 * fields[11..13].Sum(long.Parse));
        }
    }

    private Process Start()
    {
        Directory.CreateDirectory(_folder);
        var host = Environment.ProcessPath!;
        string[] program = Path.GetFileNameWithoutExtension(host) == "dotnet" ? [typeof(Worker).Assembly.Location] : [];
        return Process.Start(new ProcessStartInfo(host, [.. program, "worker", OwnFolder, broken?.Name ?? ""])
        {
            WorkingDirectory = _folder,
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            Environment =
            {
                ["LD_PRELOAD"] = shim,
                ["TMPDIR"] = OwnFolder,

                // One processor gives the runtime one queue of timers. The other settings only save time.
                ["DOTNET_PROCESSOR_COUNT"] = "1",
                ["DOTNET_EnableWriteXorExecute"] = "0",
                ["DOTNET_EnableDiagnostics"] = "0",
                ["DOTNET_GCgen0size"] = "2000000",

                // The runtime optimizes only after a pause in which no new method was called. A worker has hardly any.
                ["DOTNET_TC_CallCountingDelayMs"] = "0",
                ["DOTNET_TC_CallCountThreshold"] = "400",
                ["DOTNET_TC_BackgroundWorkerTimeoutMs"] = "FFFF",
            },
        })!;
    }
}
