using System.CommandLine;
using System.Runtime.InteropServices;
using System.Security.Cryptography;
using System.Text.Json;
using System.Text.Json.Serialization;
using Orleans.Replication.Benchmarks.Databases;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Shop;
using Spectre.Console;

namespace Orleans.Replication.Benchmarks.Day;

/// <summary><c>day</c>: what the users of a shop feel while its silos are deployed, crash or vanish.</summary>
internal sealed class DayCommand : Command
{
    private static readonly JsonSerializerOptions Format = new(JsonSerializerDefaults.Web) { Converters = { new JsonStringEnumConverter() } };

    private readonly Option<Side[]> _sides = new("--sides") { Description = "The providers.", AllowMultipleArgumentsPerToken = true };
    private readonly Option<DayEvent[]> _events = new("--events") { Description = "The events.", AllowMultipleArgumentsPerToken = true };
    private readonly Option<int> _rounds = new("--rounds") { Description = "Days of each side, each with a new cluster." };
    private readonly Option<int> _repeat = new("--repeat") { Description = "How often a day has each event.", DefaultValueFactory = _ => 1 };
    private readonly Option<int> _stored = new("--stored") { Description = "Stored grains." };
    private readonly Option<int?> _active = new("--active") { Description = "Active grains. Default: half of the stored ones." };
    private readonly Option<int?> _reminders = new("--reminders") { Description = "Default: a sixth of the stored grains." };
    private readonly Option<int> _rate = new("--rate") { Description = "Web requests a second.", DefaultValueFactory = _ => 400 };
    private readonly Option<FileInfo> _shop = new("--shop") { Description = "The build of the shop.", Required = true };
    private readonly Option<FileInfo?> _json = new("--json") { Description = "Also write the JSON object to this file." };
    private readonly Option<string?> _postgres = new("--postgres-programs") { Description = "Where PostgreSQL's initdb and postgres are." };
    private readonly WorkOption _work = new();

    public DayCommand() : base("day", "Counts the failed and the slow calls in the events of a working day, beside Redis.")
    {
        _sides.DefaultValueFactory = _ => [Side.Raft, Side.Redis, Side.RedisDirectory];
        _events.DefaultValueFactory = _ => Enum.GetValues<DayEvent>();
        _stored.DefaultValueFactory = _ => 60_000;
        _rounds.DefaultValueFactory = _ => 1;
        foreach (var option in (Option[])[_sides, _events, _rounds, _repeat, _stored, _active, _reminders, _rate, _shop, _json, _postgres, _work])
            Options.Add(option);
        SetAction(RunAsync);
    }

    private static void WriteTable(List<EventResult> results)
    {
        var table = new Table().Border(TableBorder.Simple).AddColumns("event", "side");
        foreach (var name in (string[])["calls", "failed", "over 1 s", "client calls", "failed", "lost saves", "warnings", "ours"])
            table.AddColumn(new TableColumn(name) { Alignment = Justify.Right });
        table.AddColumn("medians");
        foreach (var row in results.GroupBy(result => (result.Event, result.Side)).OrderBy(row => row.Key))
        {
            var warnings = row.SelectMany(result => result.Warnings).ToList();
            int[] sums =
            [
                row.Sum(result => result.Silos.Calls), row.Sum(result => result.Silos.Failed), row.Sum(result => result.Silos.Slow),
                row.Sum(result => result.Client.Calls), row.Sum(result => result.Client.Failed), row.Sum(result => result.Losses.LostSaves),
                warnings.Sum(source => source.Value),
                warnings.Where(source => source.Key.StartsWith("Orleans.Replication", StringComparison.Ordinal)).Sum(source => source.Value),
            ];
            var facts = row.SelectMany(result => result.Facts).GroupBy(fact => fact.Key, fact => fact.Value);
            table.AddRow([
                $"{row.Key.Event}", $"{row.Key.Side}", .. sums.Select(sum => $"{sum:N0}"),
                string.Join(", ", facts.Select(fact => $"{fact.Key} {fact.Median():0.##}"))]);
        }

        WideTable.Write(table);
    }

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken cancellationToken)
    {
        var stored = arguments.GetValue(_stored);
        var size = new ShopSize(
            stored, arguments.GetValue(_active) ?? stored / 2, arguments.GetValue(_reminders) ?? stored / 6, arguments.GetValue(_rate));
        if (size.Active < 1 || size.Active > stored || size.Rate < 1)
        {
            await Console.Error.WriteLineAsync("--active must be between 1 and --stored, and --rate must be 1 or more.");
            return 2;
        }

        var work = _work.Empty(arguments);
        var fsyncMs = DiskProbe.MedianFsyncMs(work.FullName);
        var sides = arguments.GetRequiredValue(_sides);
        List<EventResult> results = [];
        for (var round = 0; round < arguments.GetValue(_rounds); round++)
        {
            foreach (var side in round % 2 == 0 ? sides : Enumerable.Reverse(sides))
                results.AddRange(await PlayAsync(arguments, side, size, Path.Combine(work.FullName, $"{side}{round}"), cancellationToken));
        }

        WriteTable(results);
        var machine = new { cores = Environment.ProcessorCount, os = RuntimeInformation.OSDescription, dotnet = $"{Environment.Version}", fsyncMs };
        var json = JsonSerializer.Serialize(new { machine, size, results }, Format);
        if (arguments.GetValue(_json) is { } file)
            await File.WriteAllTextAsync(file.FullName, json, cancellationToken);
        await Console.Out.WriteLineAsync(json);
        return results.TrueForAll(result => result.IsSound) ? 0 : 1;
    }

    private async Task<List<EventResult>> PlayAsync(
        ParseResult arguments, Side side, ShopSize size, string folder, CancellationToken cancellationToken)
    {
        Directory.CreateDirectory(folder);
        await using var redis = side is Side.Redis or Side.RedisDirectory
            ? await RedisServer.StartAsync("redis-server", Path.Combine(folder, "redis"), cancellationToken)
            : null;
        await using var postgres = side is Side.Postgres
            ? await PostgresServer.StartAsync(FindPostgres(arguments), Path.Combine(folder, "postgres"), cancellationToken)
            : null;
        var ports = FreePorts.Take(4 * ShopCluster.All.Length).Chunk(4).Select(own => new SiloPorts(own[0], own[1], own[2], own[3]));
        var plan = new ShopPlan(
            side, size, [.. ports], folder, redis?.ConnectionString ?? postgres?.ConnectionString, RandomNumberGenerator.GetHexString(32));
        await using var cluster = new ShopCluster(arguments.GetRequiredValue(_shop).FullName, plan, cancellationToken);
        var day = new WorkingDay(cluster, () => redis is null ? postgres?.ProcessIds ?? [] : [redis.ProcessId], cancellationToken);
        await Console.Error.WriteLineAsync($"{side}: the new cluster was ready after {await day.BeginAsync():F1} s");

        List<EventResult> results = [];
        foreach (var dayEvent in arguments.GetRequiredValue(_events).SelectMany(one => Enumerable.Repeat(one, arguments.GetValue(_repeat))))
        {
            results.Add(await day.PlayAsync(dayEvent));
            await Console.Error.WriteLineAsync($"{DateTime.Now:T} {JsonSerializer.Serialize(results[^1], Format)}");
        }

        return results;
    }

    private string FindPostgres(ParseResult arguments) => arguments.GetValue(_postgres) ?? PostgresServer.Installed
        ?? throw new InvalidOperationException("PostgreSQL is not installed. Install it, or pass --postgres-programs.");
}
