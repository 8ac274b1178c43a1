using Orleans.Replication.Nemesis.Http;

namespace Orleans.Replication.Nemesis.Processes;

/// <summary>One silo of samples/KeyValue with a data folder and ports of its own, which survive its crashes.</summary>
internal sealed class KeyValueSilo : IAsyncDisposable
{
    /// <summary>The build that belongs to these tests.</summary>
    public static readonly string CurrentBuild = Path.Combine(AppContext.BaseDirectory, "KeyValue.dll");

    private readonly string[] _arguments;
    private readonly string _logFile;
    private readonly NetworkHost? _host;
    private ChildProcess? _process;

    /// <param name="name">Its name in messages.</param>
    /// <param name="peerId">Its peer id.</param>
    /// <param name="arguments">The command line.</param>
    /// <param name="httpPort">The port of its HTTP surface on loopback.</param>
    /// <param name="logFile">The file for what it writes.</param>
    /// <param name="environment">Environment variables that are added.</param>
    /// <param name="host">The network namespace in which it runs; null for that of this process.</param>
    public KeyValueSilo(
        string name,
        string peerId,
        string[] arguments,
        int httpPort,
        string logFile,
        IReadOnlyDictionary<string, string>? environment = null,
        NetworkHost? host = null)
    {
        Name = name;
        PeerId = peerId;
        HttpPort = httpPort;
        Client = new KeyValueClient(httpPort, host?.Namespace);
        _arguments = arguments;
        _logFile = logFile;
        Variables = environment;
        _host = host;
    }

    public string Name { get; }

    public string PeerId { get; }

    public int HttpPort { get; }

    /// <summary>Where the other replicas reach it, with its peer id; empty when it was not said.</summary>
    public string Address { get; init; } = "";

    /// <summary>The program that its next start runs: this build's, unless a test says otherwise.</summary>
    public string Program { get; set; } = CurrentBuild;

    /// <summary>The environment variables that its next start adds.</summary>
    public IReadOnlyDictionary<string, string>? Variables { get; set; }

    /// <summary>Receives each line that its next process writes to the standard output.</summary>
    public Action<string>? OnOutput { get; set; }

    /// <summary>Returns the arguments that each start adds.</summary>
    public Func<string[]> FurtherArguments { get; init; } = () => [];

    public KeyValueClient Client { get; }

    /// <summary>The id of its process.</summary>
    public int ProcessId => Running.Id;

    public bool IsRunning => _process is { HasExited: false };

    private ChildProcess Running => _process ?? throw new InvalidOperationException($"{Name} was not started.");

    /// <summary>Starts its process; does not wait until it serves.</summary>
    public async Task StartAsync()
    {
        if (_process is not null)
            await _process.DisposeAsync();

        string[] command = [Program, .. _arguments, .. FurtherArguments()];

        // Drills empty and restore folders in many ways. An earlier release may not know the option.
        var variables = new Dictionary<string, string>(Variables ?? new Dictionary<string, string>());
        if (Program == CurrentBuild)
            variables.TryAdd("Orleans__Replication__RequireExistingCluster", "false");

        // The program "ip" becomes the silo and keeps its process id, so signals reach the silo.
        _process = _host is null
            ? ChildProcess.Start("dotnet", command, _logFile, variables, OnOutput)
            : ChildProcess.Start(
                "ip", ["netns", "exec", _host.Namespace, .. _host.Launcher, "dotnet", .. command], _logFile, variables, OnOutput);
    }

    /// <summary>Ends its process in good order, and waits until it is gone.</summary>
    public async Task StopAsync(CancellationToken cancellationToken)
    {
        Terminate();
        await Eventually.HoldsAsync(() => !IsRunning, $"{Name} to end", cancellationToken);
    }

    /// <summary>Asks its process to end; does not wait.</summary>
    public void Terminate() => Running.Terminate();

    public void Kill() => Running.Kill();

    public void Pause() => Running.Pause();

    public void Resume() => Running.Resume();

    /// <inheritdoc cref="ChildProcess.SendLineAsync"/>
    public Task SendLineAsync(string line) => Running.SendLineAsync(line);

    /// <summary>The end of what its processes wrote.</summary>
    public string LogTail(int lines = 30) => Running.LogTail(lines);

    public async ValueTask DisposeAsync()
    {
        Client.Dispose();
        if (_process is not null)
            await _process.DisposeAsync();
    }

    public override string ToString() => Name;
}
