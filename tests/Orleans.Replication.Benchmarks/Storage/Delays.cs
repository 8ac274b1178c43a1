using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Text;
using Orleans.Replication.Benchmarks.Load;

namespace Orleans.Replication.Benchmarks.Storage;

/// <summary>The things that can be delayed, in the order of <c>delays.c</c>.</summary>
internal enum DelayKind
{
    RoundTrip,
    Flush,
    DiskRead,
}

/// <summary>The delays of one kind that really happened. A message counts as a round trip of twice its delay.</summary>
internal readonly record struct DelayTotal(long Count, long Microseconds)
{
    public double? MeanMs => Count > 0 ? Microseconds / 1000d / Count : null;
}

/// <summary>Slows down the links and disks of all servers that this process starts afterwards, with <c>delays.c</c>.</summary>
/// <param name="wantedMs">The delays, each above 0. Without any, this class does nothing.</param>
internal sealed class Delays(IReadOnlyDictionary<DelayKind, double> wantedMs)
{
    /// <summary>Far above the time of an ordinary write, and far below an election timeout.</summary>
    private const double ProbeMs = 40;

    private nint _library;
    private nint _shared;

    public IReadOnlyDictionary<DelayKind, double> WantedMs => wantedMs;

    /// <summary>Compiles the library. The delays are off until <see cref="Switch"/>.</summary>
    public unsafe void Install(string folder)
    {
        if (wantedMs.Count == 0)
            return;
        if (!OperatingSystem.IsLinux())
            throw new PlatformNotSupportedException("Delays need Linux.");
        var (library, file) = (Path.Combine(folder, "delays.so"), Path.Combine(folder, "delays"));
        var source = Path.Combine(AppContext.BaseDirectory, "Storage", "delays.c");
        using (var compiler = Process.Start("cc", ["-O2", "-shared", "-fPIC", "-pthread", "-o", library, source]))
            compiler.WaitForExit();
        _library = NativeLibrary.Load(library);
        fixed (byte* path = Encoding.UTF8.GetBytes(file + '\0'))
            _shared = ((delegate* unmanaged<byte*, nint>)NativeLibrary.GetExport(_library, "delays_open"))(path);
        if (_shared == 0)
            throw new IOException($"'{file}' cannot be mapped.");

        // PostgreSQL may run as another user.
        File.SetUnixFileMode(file, File.GetUnixFileMode(file) | UnixFileMode.OtherRead | UnixFileMode.OtherWrite);
        Environment.SetEnvironmentVariable("BENCH_DELAYS", file);
        Environment.SetEnvironmentVariable("LD_PRELOAD", library);
    }

    /// <summary>Delays the connections that servers make to a port from now on.</summary>
    /// <returns>The port for a program that connects without libc.</returns>
    public unsafe int SlowLinksTo(int port)
    {
        if (!wantedMs.ContainsKey(DelayKind.RoundTrip))
            return port;
        var relay = ((delegate* unmanaged<int, int>)NativeLibrary.GetExport(_library, "delays_relay"))(port);
        return relay > 0 ? relay : throw new IOException($"The relay to port {port} cannot listen.");
    }

    public void Switch(bool on)
    {
        foreach (var (kind, ms) in wantedMs)
            Set(kind, on ? ms : 0);
    }

    /// <summary>Returns the delays since the last call.</summary>
    public Dictionary<DelayKind, DelayTotal> Take() => wantedMs.Keys.ToDictionary(
        kind => kind,
        kind => new DelayTotal(Interlocked.Exchange(ref Cells(kind)[1], 0), Interlocked.Exchange(ref Cells(kind)[2], 0)));

    /// <summary>
    /// Makes each delay long in turn, and checks that the writes of a system wait for it. The delays must be off.
    /// </summary>
    /// <exception cref="InvalidOperationException">The system escapes a delay, so a comparison would be unequal.</exception>
    public async Task CheckAsync(ILoadedSystem writes, TextWriter progress, CancellationToken cancellationToken)
    {
        // A write may rightly need no disk read. The table shows how many there were.
        foreach (var kind in wantedMs.Keys.Where(kind => kind != DelayKind.DiskRead))
        {
            Set(kind, ProbeMs);
            var round = await writes.RunAsync(callers: 1, TimeSpan.FromSeconds(1), cancellationToken);
            Set(kind, 0);
            var found = $"{writes.Name}: with a {kind} of {ProbeMs} ms, a write takes {round.P50Ms:F1} ms.";
            if (round.P50Ms < 0.95 * ProbeMs)
                throw new InvalidOperationException($"{found} The delay does not reach this system. Leave it out with --parts.");
            await progress.WriteLineAsync(found);
        }
    }

    private void Set(DelayKind kind, double ms) => Volatile.Write(ref Cells(kind)[0], (long)(ms * 1000));

    /// <summary>The wanted time, the count and the total time.</summary>
    private unsafe Span<long> Cells(DelayKind kind) => new((long*)_shared + (3 * (int)kind), 3);
}
