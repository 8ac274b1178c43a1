using System.CommandLine;
using Orleans.Replication.Benchmarks.Load;
using Spectre.Console;

namespace Orleans.Replication.Benchmarks.Storage;

/// <summary>
/// <c>storage</c>: a write of Orleans' grain storage on this library, on Redis and on PostgreSQL; and an operation on a replicated grain beside a put into etcd. It prints a table and,
/// as the last line, one JSON object. With <c>--settings</c> it compares runtime settings of the silos instead of systems, and with
/// <c>--shards</c> a shard set with one group.
/// </summary>
internal sealed class StorageCommand : Command
{
    private readonly Option<bool> _quick = new("--quick") { Description = "Three short rounds, for a first look." };
    private readonly Option<int[]> _callers = new("--callers") { Description = "Numbers of concurrent callers.", AllowMultipleArgumentsPerToken = true, DefaultValueFactory = _ => [1, 16, 64, 256] };
    private readonly Option<int?> _rounds = new("--rounds") { Description = "Rounds of each measurement." };
    private readonly Option<double?> _seconds = new("--seconds") { Description = "Seconds of a round." };
    private readonly Option<string[]> _settings = new("--settings")
    {
        Description = "Environment variables, as NAME=VALUE. Compares silos with one of them each with silos without, instead of other systems.",
        AllowMultipleArgumentsPerToken = true,
        DefaultValueFactory = _ => [],
    };

    private readonly Option<FileInfo?> _against = new("--against")
    {
        Description = "Compares with silos of another build of this program, instead of other systems.",
    };

    private readonly Option<bool> _hotGrain = new("--hot-grain") { Description = "All callers change one grain." };
    private readonly Option<bool> _directory = new("--directory") { Description = "Compares the grain directories." };
    private readonly Option<bool> _ordinary = new("--ordinary") { Description = "New and active grains with the Raft directory." };
    private readonly Option<double?> _warmUp = new("--warm-up-seconds") { Description = "The longest warm-up of a measurement." };
    private readonly Option<int> _shards = new("--shards") { Description = "Compares a set of this many shards with one group on the same silos, instead of other systems." };
    private readonly Option<string[]> _parts = new("--parts")
    {
        Description = "What to measure besides the small write on this library and on one Redis.",
        AllowMultipleArgumentsPerToken = true,
        Arity = ArgumentArity.ZeroOrMore,
        DefaultValueFactory = _ => StorageSystems.Parts,
    };

    private readonly Option<int> _states = new("--states") { Description = "Writes among this many states of 1 KiB, with small caches." };
    private readonly Dictionary<DelayKind, Option<double>> _delays = new()
    {
        [DelayKind.RoundTrip] = new("--round-trip-ms") { Description = "Delays the links between copies, and from silos to a database." },
        [DelayKind.Flush] = new("--flush-ms") { Description = "Replaces each flush by a wait." },
        [DelayKind.DiskRead] = new("--read-ms") { Description = "Delays each block that RocksDB reads. Needs --states." },
    };

    private readonly Option<FileInfo?> _json = new("--json") { Description = "Also write the JSON object to this file." };
    private readonly Option<FileInfo?> _picture = new("--picture") { Description = "Also draw the rates into this SVG file." };
    private readonly WorkOption _work = new();

    public StorageCommand() : base("storage", "Measures durable writes beside Redis, PostgreSQL and etcd.")
    {
        Option[] options = [_quick, _callers, _rounds, _seconds, _settings, _against, _shards, _parts, _json, _picture, _work];
        _parts.AcceptOnlyFromAmong([.. StorageSystems.Parts, "none"]);
        foreach (var option in options.Append(_states).Append(_hotGrain).Append(_directory).Concat([_ordinary, _warmUp]).Concat(_delays.Values))
            Options.Add(option);
        Validators.Add(result =>
        {
            if (result.GetResult(_delays[DelayKind.DiskRead]) is not null && result.GetResult(_states) is null)
                result.AddError("--read-ms needs --states: few keys never leave the caches.");
        });
        SetAction(RunAsync);
    }

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken cancellationToken)
    {
        var work = _work.Empty(arguments);
        var fsyncMs = DiskProbe.MedianFsyncMs(work.FullName);
        var plan = Plan(arguments);
        plan.Delays.Install(work.FullName);
        Func<string, bool> isWanted = arguments.GetRequiredValue(_parts).Contains;
        await using var systems = new StorageSystems(work.FullName, new LoadSettings(), plan.Delays, Console.Error);
        var comparisons = arguments.GetRequiredValue(_settings) is { Length: > 0 } settings ? await systems.CompareSettingsAsync(settings, cancellationToken)
            : arguments.GetValue(_directory) ? await systems.CompareDirectoriesAsync(cancellationToken)
            : arguments.GetValue(_ordinary)
                ? await systems.CompareOrdinaryGrainsAsync(arguments.GetValue(_against)?.FullName, isWanted, cancellationToken)
            : arguments.GetValue(_hotGrain)
                ? await systems.CompareHotGrainAsync(arguments.GetValue(_against)?.FullName, isWanted, cancellationToken)
            : arguments.GetValue(_states) is > 0 and var states
                ? await systems.CompareManyStatesAsync(states, arguments.GetValue(_against)?.FullName, cancellationToken)
            : arguments.GetValue(_against) is { } other ? await systems.CompareBuildsAsync(other.FullName, isWanted, cancellationToken)
            : arguments.GetValue(_shards) is > 0 and var shards ? await systems.CompareShardsAsync(shards, cancellationToken)
            : await systems.CompareSystemsAsync(isWanted, cancellationToken);

        var measurements = await new StorageRounds(plan, comparisons, work.FullName, Console.Error).RunAsync(cancellationToken);
        StorageReport.WriteTable(AnsiConsole.Console, measurements);
        StorageReport.WriteDelays(AnsiConsole.Console, plan.Delays, measurements);
        if (arguments.GetValue(_picture) is { } picture)
            await File.WriteAllTextAsync(
                picture.FullName, StoragePicture.Draw([.. measurements.Where(StorageSystems.IsInPicture)]), cancellationToken);
        var json = StorageReport.Json(plan, fsyncMs, measurements);
        if (arguments.GetValue(_json) is { } file)
            await File.WriteAllTextAsync(file.FullName, json + Environment.NewLine, cancellationToken);
        await Console.Out.WriteLineAsync(json);
        return measurements.All(measurement => measurement.Rounds.All(round => round.Errors == 0)) ? 0 : 1;
    }

    private StoragePlan Plan(ParseResult arguments)
    {
        var (rounds, seconds) = arguments.GetValue(_quick) ? (3, 1) : (5, 2);
        return new()
        {
            Callers = arguments.GetRequiredValue(_callers),
            Rounds = arguments.GetValue(_rounds) ?? rounds,
            RoundTime = TimeSpan.FromSeconds(arguments.GetValue(_seconds) ?? seconds),
            MaxWarmUp = arguments.GetValue(_warmUp) is { } warmUp ? TimeSpan.FromSeconds(warmUp) : null,
            Delays = new(_delays.Select(delay => (delay.Key, Ms: arguments.GetValue(delay.Value))).Where(delay => delay.Ms > 0).ToDictionary()),
        };
    }
}
