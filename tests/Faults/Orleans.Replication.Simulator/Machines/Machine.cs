using Microsoft.Extensions.Logging;

namespace Orleans.Replication.Simulator;

/// <summary>A machine with a disk, clocks, and at most one process.</summary>
internal sealed class Machine
{
    private readonly Simulation _sim;
    private int _boots;
    private int _disks;

    public Machine(Simulation sim, string id, string folder, Clock clock)
    {
        (_sim, Id, Folder, Clock) = (sim, id, folder, clock);
        Disk = new Disk(sim);
    }

    public string Id { get; }

    /// <summary>The data folder. Its files are real.</summary>
    public string Folder { get; }

    public Clock Clock { get; }

    public Disk Disk { get; }

    /// <summary>Null while no process runs.</summary>
    public SimProcess? Process { get; private set; }

    /// <summary>False after a power loss: the machine does not even refuse connections.</summary>
    public bool HasPower { get; private set; } = true;

    /// <summary>True if the data folder was replaced by an older copy. The product reports that as damage.</summary>
    public bool HasOlderCopy { get; set; }

    /// <summary>True if a scenario has taken a folder from the running process. Any other alarm about a lost folder is false.</summary>
    public bool HasLostFolder { get; set; }

    /// <summary>Names the running kernel and the lock of the data folder. Only the restart of a process keeps both.</summary>
    public string LockIdentity => $"machine {Id}, boot {_boots}, disk {_disks}";

    /// <summary>Starts a new process. Kills the old one, if there is one.</summary>
    public SimProcess Boot()
    {
        Kill();
        HasPower = true;
        _sim.Network.OnBoot(this);
        var process = Process = _sim.Scheduler.Start(Clock, this);
        process.Logs = new ProcessLog(_sim, process);
        return process;
    }

    /// <summary>Ends the process at once. The operating system keeps what it has written, and closes its connections.</summary>
    public void Kill()
    {
        if (Process is not { } process)
            return;
        Process = null;
        process.Kill();

        // The files of the old process stay open until the garbage collector finds them. So replace the locked ones.
        foreach (var path in Directory.Exists(Folder) ? Directory.GetFiles(Folder, "lock", SearchOption.AllDirectories) : [])
            File.Delete(path);
    }

    /// <summary>Ends the process without a word to its peers. Data that was not flushed may be lost.</summary>
    public void LosePower()
    {
        HasPower = false;
        _boots++;
        Kill();
        Disk.Log.LoseUnflushed();
    }

    /// <summary>Ends the process, and replaces the disk by an empty one.</summary>
    public void Wipe()
    {
        Kill();
        _disks++;
        Disk.Log.Forget();
        if (Directory.Exists(Folder))
            Directory.Delete(Folder, recursive: true);
    }

    public override string ToString() => Id;

    /// <summary>Puts the product's log into the history. Only a fault of the disk justifies a critical message.</summary>
    private sealed class ProcessLog(Simulation sim, SimProcess process, string category = "") : ILoggerFactory, ILogger
    {
        public ILogger CreateLogger(string categoryName) => new ProcessLog(sim, process, categoryName);

        public void AddProvider(ILoggerProvider provider)
        {
        }

        public void Dispose()
        {
        }

        public IDisposable? BeginScope<TState>(TState state) where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => (logLevel >= sim.LogLevel || IsCollected(logLevel)) && !process.IsDead;

        public void Log<TState>(
            LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
        {
            if (!IsEnabled(logLevel))
                return;
            var text = formatter(state, exception);
            sim.Note($"{process.Machine} {logLevel}: {text} {exception?.Message}");
            if (IsCollected(logLevel))
                sim.Warnings!.Add($"[{sim.Now.TotalSeconds:F3}] {process.Machine}: {text} {exception?.Message}");
            var isOfDisk = exception is IOException || text.Contains("(Disk)", StringComparison.Ordinal);
            if (logLevel == LogLevel.Critical && !(isOfDisk && process.Machine!.Disk.HasEverFailed) && !process.Machine!.HasOlderCopy)
                sim.Fail(Rules.Intact, $"{process.Machine}: {text} {exception}");
            if (category == Model.LogCategories.FolderWatch && !process.Machine!.HasLostFolder)
                sim.Fail(Rules.Intact, $"{process.Machine} has raised a false alarm: {text}");
        }

        private bool IsCollected(LogLevel level) => level >= LogLevel.Warning && sim.Warnings is not null
            && (category.Contains("Replication", StringComparison.Ordinal) || category.Contains("Raft", StringComparison.Ordinal));
    }
}
