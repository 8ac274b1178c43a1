using System.Text;
using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Cli;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Simulator.Silos;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>What a command has printed.</summary>
internal sealed record Reply(int ExitCode, string Output, string Errors)
{
    public bool IsDone => ExitCode == ExitCodes.Done;

    public bool Says(string text) => ToString().Contains(text, StringComparison.OrdinalIgnoreCase);

    public override string ToString() => $"exit code {ExitCode}: {Errors}{Output}".ReplaceLineEndings(" ");
}

/// <summary>The operator's machine. It runs the real commands of <c>orleans-replication</c>, one at a time.</summary>
internal sealed class Terminal(Deployment deployment, string id = "T") : Peer(deployment.Sim, deployment.Sim.AddMachine(id))
{
    /// <summary>The refusal of a command whose file is complete, because a killed run has finished it.</summary>
    public const string FileExists = "never replaces a file";

    private const int Killed = 137;

    private int _files;

    public string Token { get; set; } = Settings.Secret;

    public string NewFile() => Sim.PathOf($"file-{id}{++_files}");

    /// <summary>Runs a command. The operator kills one that exceeds the <see cref="Patience"/>.</summary>
    /// <param name="command">The arguments, with spaces between them.</param>
    public async Task<Reply> RunAsync(string command)
    {
        var process = Machine.Boot();
        PeerId = DrawPeerId();
        var (bytes, text, errors) = (new MemoryStream(), new StringWriter(), new StringWriter());
        var tool = new Tool
        {
            Output = text,
            Error = errors,
            OpenOutput = () => bytes,
            EscapesJson = true,
            Dial = (settings, cancellationToken) => DialAsync(process, settings, cancellationToken),
            EnableDefaultExceptionHandler = false,
            ProcessTerminationTimeout = null,
        };
        string[] seeds = [.. deployment.Seeds];
        Sim.Dice.Shuffle(seeds);
        Environment.SetEnvironmentVariable(RemoteCommand.AtVariable, string.Join(',', seeds));
        Environment.SetEnvironmentVariable(RemoteCommand.TokenVariable, Token);
        Sim.Note($"$ {command.Replace(Sim.PathOf("file"), "file", StringComparison.Ordinal)}");
        Sim.Count("commands");
        var running = process.RunAsync(() => tool.RunAsync(command.Split(' ', StringSplitOptions.RemoveEmptyEntries)));
        await Task.WhenAny(running, Sim.Delay(Patience.Limit));
        var code = running is { IsCompleted: true, Exception: null or { InnerException: not ProcessKilledException } }
            ? await running
            : Killed;
        Machine.Kill();
        var reply = new Reply(code, text + Encoding.UTF8.GetString(bytes.ToArray()), errors.ToString());
        Sim.Note(string.Concat(reply.ToString().Take(1500)));
        return reply;
    }

    /// <summary>Repeats a command until it succeeds, or gives one of the expected refusals.</summary>
    /// <exception cref="FindingException">It keeps failing.</exception>
    public async Task<Reply> RequireAsync(string command, params string[] refusals)
    {
        Reply? reply = null;
        var failed = await Patience.RetryAsync(
            Sim, async () => (reply = await RunAsync(command)).IsDone || refusals.Any(reply.Says) ? null : reply);
        return failed is null ? reply! : throw new FindingException(new(ApplicationRules.Commands, command, $"{failed}"));
    }

    private async Task<ISiloLink> DialAsync(SimProcess process, DialSettings settings, CancellationToken cancellationToken)
    {
        var transport = new SimulatedTransport(this, process);
        var search = new SiloSearch(settings.At.Names, settings.Token, settings.Timeout, process.Time);
        var result = await search.FindAsync(transport, cancellationToken);
        return result.Silo is { } silo
            ? new SiloLink(transport, silo.Peer)
            : throw new AdminException(ExitCodes.Unavailable, $"Nothing was requested. {result.Problem}");
    }

    private sealed class SiloLink(SimulatedTransport transport, string silo) : ISiloLink
    {
        public Libp2p.PeerId Self => Libp2p.PeerId.Parse(transport.PeerId);

        public Libp2p.PeerId Silo => Libp2p.PeerId.Parse(silo);

        public ValueTask<ConnectionContext> OpenAsync(string protocol, CancellationToken cancellationToken) =>
            transport.ConnectAsync(silo, protocol, cancellationToken);

        public ValueTask DisposeAsync() => transport.DisposeAsync();
    }
}
