using System.CommandLine;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace Orleans.Replication.Benchmarks.Silos;

/// <summary>
/// <c>serve-silo</c>: one silo of a measurement. It writes "started" when it serves, then its <see cref="RuntimeCounters"/> for each line that it reads, and stops
/// when its input ends.
/// </summary>
internal sealed class ServeSiloCommand : Command
{
    /// <summary>The line that reports that the silo serves, and knows a leader of each of its groups.</summary>
    public const string Started = "started";

    /// <summary>The line that stops the silo, and then reports that it has stopped.</summary>
    public const string Stop = "stop";

    /// <summary>The start of a line with counters.</summary>
    public const string Counters = "counters ";

    private readonly Option<string> _data = new("--data") { Required = true };
    private readonly Option<int> _silo = new("--silo-port") { Required = true };
    private readonly Option<int> _gateway = new("--gateway-port") { Required = true };
    private readonly Option<SiloStore> _store = new("--store") { Required = true };
    private readonly Option<int> _shards = new("--shards");
    private readonly Option<bool> _directory = new("--raft-directory");
    private readonly Option<string[]> _settings = new("--setting");
    private readonly Option<string[]> _servers = new("--servers") { Required = true, AllowMultipleArgumentsPerToken = true };

    public ServeSiloCommand() : base("serve-silo", "One silo of a measurement.")
    {
        Hidden = true;
        foreach (var option in (Option[])[_data, _silo, _gateway, _store, _shards, _directory, _settings, _servers])
            Options.Add(option);
        SetAction(RunAsync);
    }

    /// <summary>The arguments that start a silo in a process of its own.</summary>
    public static IEnumerable<string> ArgumentsFor(BenchSilo silo) =>
    [
        "serve-silo", "--data", silo.Folder, "--silo-port", $"{silo.SiloPort}", "--gateway-port", $"{silo.GatewayPort}", "--store", $"{silo.Store}",
        "--shards", $"{silo.Shards}", "--servers", .. silo.Servers,
        .. silo.Settings.SelectMany(setting => (string[])["--setting", setting]),
        .. silo.HasRaftDirectory ? (string[])["--raft-directory"] : [],
    ];

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken cancellationToken)
    {
        var silo = new BenchSilo(
            arguments.GetRequiredValue(_data),
            arguments.GetValue(_silo),
            arguments.GetValue(_gateway),
            arguments.GetValue(_store),
            arguments.GetRequiredValue(_servers))
        {
            Shards = arguments.GetValue(_shards),
            HasRaftDirectory = arguments.GetValue(_directory),
            Settings = arguments.GetValue(_settings) ?? [],
        };
        using var host = silo.Build();
        await host.StartAsync(cancellationToken);
        while (host.Services.GetService<IReplicationHost>()?.Groups.Count(group => group.GetStatus().Leader is not null) <= silo.Shards)
            await Task.Delay(TimeSpan.FromMilliseconds(100), cancellationToken);
        await Console.Out.WriteLineAsync(Started);
        while (await Console.In.ReadLineAsync(cancellationToken) is not (null or Stop))
            await Console.Out.WriteLineAsync($"{Counters}{RuntimeCounters.Now()}");
        await host.StopAsync(cancellationToken);
        await Console.Out.WriteLineAsync(Stop);

        // The reader takes an exit before it has read the line for a failure.
        await Console.In.ReadLineAsync(cancellationToken);
        return 0;
    }
}
