using System.Text.Json;

namespace Orleans.Replication.Nemesis.Processes;

/// <summary>One silo of Orleans.Replication.Nemesis.Silo, which has one job: a process with a folder and ports that survive it.</summary>
internal sealed class WorkingSilo(string name, string[] arguments, string logFile, Action<string> onOutput, string? networkNamespace = null) : IAsyncDisposable
{
    /// <summary>With these arguments, Orleans' probes declare no silo dead, however long a fault lasts.</summary>
    public static readonly string[] PatientProbes = ["--missed-probes", "1000"];

    private ChildProcess? _process;

    public string Name => name;

    /// <summary>The command that comes before <c>dotnet</c>, such as <c>env</c> with a variable.</summary>
    public string[] Launcher { get; init; } = [];

    public bool IsRunning => _process is { HasExited: false };

    private ChildProcess Running => _process ?? throw new InvalidOperationException($"{name} was not started.");

    /// <summary>Starts its process; does not wait until it serves.</summary>
    public async Task StartAsync()
    {
        if (_process is not null)
            await _process.DisposeAsync();

        // The program "ip" becomes the silo and keeps its process id, so signals reach the silo.
        string[] launcher = networkNamespace is null ? Launcher : ["ip", "netns", "exec", networkNamespace, .. Launcher];
        string[] command = [.. launcher, "dotnet", .. arguments];
        _process = ChildProcess.Start(command[0], command[1..], logFile, onOutput: Report);
    }

    public void Kill() => Running.Kill();

    public void Terminate() => Running.Terminate();

    public void Pause() => Running.Pause();

    public void Resume() => Running.Resume();

    /// <summary>The end of what its processes wrote; nothing before the first.</summary>
    public string LogTail(int lines = 30) => _process?.LogTail(lines) ?? "";

    public async ValueTask DisposeAsync()
    {
        if (_process is not null)
            await _process.DisposeAsync();
    }

    public override string ToString() => name;

    /// <summary>Passes on a line of JSON. A process that is killed while it writes a line leaves only its start.</summary>
    private void Report(string line)
    {
        try
        {
            JsonDocument.Parse(line).Dispose();
        }
        catch (JsonException)
        {
            return;
        }

        onOutput(line);
    }
}
