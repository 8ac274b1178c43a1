using System.CommandLine;
using System.Text.Json;
using Npgsql;
using Orleans.Replication.Benchmarks.Databases;
using Orleans.Replication.Benchmarks.Load;
using Spectre.Console;

namespace Orleans.Replication.Benchmarks.Indexes;

/// <summary>
/// <c>indexes</c>: queries, writes and builds of an index, with a number of states and with ten times as many. PostgreSQL
/// has an index on a JSON member, and is called through the same grains. The last line is one JSON object.
/// </summary>
internal sealed class IndexesCommand : Command
{
    private static readonly TimeSpan RoundTime = TimeSpan.FromSeconds(1);

    private readonly WorkOption _work = new();
    private readonly Option<int> _states =
        new("--states") { Description = "The smaller number of states.", DefaultValueFactory = _ => 100_000 };
    private readonly Option<int> _rounds =
        new("--rounds") { Description = "Rounds of each comparison.", DefaultValueFactory = _ => 9 };
    private readonly Option<FileInfo?> _against =
        new("--against") { Description = "Compares the smaller number of states with the benchmarks of another build." };
    private readonly List<Row> _rows = [];

    public IndexesCommand() : base("indexes", "Measures an index of states, beside PostgreSQL.")
    {
        foreach (var option in (Option[])[_work, _states, _rounds, _against])
            Options.Add(option);
        SetAction(RunAsync);
    }

    private static async Task FillAsync(PostgresServer server, string table, int count, CancellationToken cancellationToken)
    {
        await using var connection = new NpgsqlConnection($"{server.ConnectionString};Command Timeout=0");
        await connection.OpenAsync(cancellationToken);
        await RunAsync($"CREATE TABLE {table} (id int PRIMARY KEY, version int, state jsonb)");
        await using (var rows = await connection.BeginTextImportAsync($"COPY {table} FROM STDIN", cancellationToken))
        {
            for (var key = 0; key < count; key++)
            {
                var profile = Profile.Of(key);
                await rows.WriteAsync($"{key}\t1\t{{\"Email\":\"{profile.Email}\",\"Notes\":\"{profile.Notes}\"}}\n");
            }
        }

        foreach (var sql in (string[])[$"CREATE INDEX ON {table} ((state->>'Email'))", $"VACUUM ANALYZE {table}", "CHECKPOINT"])
            await RunAsync(sql);

        async Task RunAsync(string sql)
        {
            await using var command = new NpgsqlCommand(sql, connection);
            await command.ExecuteNonQueryAsync(cancellationToken);
        }
    }

    private static async Task ReadStateFilesAsync(string folder, CancellationToken cancellationToken)
    {
        var states = Directory.GetDirectories(folder, "state", SearchOption.AllDirectories);
        foreach (var path in states.SelectMany(state => Directory.GetFiles(state, "*.sst", SearchOption.AllDirectories)))
        {
            try
            {
                await using var file = File.OpenRead(path);
                await file.CopyToAsync(Stream.Null, cancellationToken);
            }
            catch (FileNotFoundException)
            {
                // A merge has replaced it with a file that is still in the cache.
            }
        }
    }

    private static async Task<double> RateAsync(ClosedLoop loop, int callers, CancellationToken cancellationToken) =>
        await loop.RunAsync(callers, RoundTime, cancellationToken) is var round && round.Errors > 0
            ? throw new InvalidOperationException($"{round.Errors} calls of '{loop.Name}' have failed: {round.FirstError}")
            : round.OpsPerSecond;

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken cancellationToken)
    {
        var (few, rounds, folder) = (arguments.GetValue(_states), arguments.GetValue(_rounds), _work.Empty(arguments).FullName);
        if (few < 1000 || rounds < 1 || PostgresServer.Installed is not { } programs)
        {
            await Console.Error.WriteLineAsync(
                "It needs at least 1000 states, a round, and PostgreSQL: apt-get install postgresql");
            return 2;
        }

        if (arguments.GetValue(_against) is { } other)
            await CompareBuildsAsync(other.FullName, folder, few, rounds, cancellationToken);
        else
            await MeasureAsync(programs, folder, few, rounds, cancellationToken);
        _work.Empty(arguments);
        var table = new Table().Border(TableBorder.Simple).AddColumns("measurement", "case", "value", "beside the first case");
        foreach (var row in _rows)
            table.AddRow(row.Measurement, row.Case, $"{row.Value:N0}", $"{row.Ratio:F2}");
        WideTable.Write(table);
        Console.WriteLine($"The heap of each silo is limited to {ProfileCluster.HeapMebibytes} MiB.");
        Console.WriteLine(JsonSerializer.Serialize(new { measurements = _rows }, JsonSerializerOptions.Web));
        return 0;
    }

    private async Task MeasureAsync(string programs, string folder, int few, int rounds, CancellationToken stop)
    {
        var many = 10 * few;
        await using var postgres = await PostgresServer.StartAsync(programs, Path.Combine(folder, "postgres"), stop);
        await using var large =
            await ProfileCluster.StartAsync(Path.Combine(folder, "large"), (Profile.IndexVariable, "1"), stop);
        await Task.WhenAll(large.FillAsync(Profile.Indexed, many, stop), FillAsync(postgres, "many", many, stop));
        await using var small =
            await ProfileCluster.StartAsync(Path.Combine(folder, "small"), (Profile.IndexVariable, "1"), stop);
        await using var none = await ProfileCluster.StartAsync(
            Path.Combine(folder, "none"), (Profile.DatabaseVariable, postgres.ConnectionString), stop);
        await FillAsync(postgres, "few", few, stop);
        foreach (var (cluster, type) in new[] { (large, Profile.Plain), (small, Profile.Indexed),
            (small, Profile.Plain), (none, Profile.Indexed), (none, Profile.Plain) })
            await cluster.FillAsync(type, few, stop);
        await Task.WhenAll(small.WaitUntilReadyAsync(stop), large.WaitUntilReadyAsync(stop));

        // The queries come first, because some writes change the keys.
        ClosedLoop[] queries =
        [
            small.Queries($"{few:N0} states", few), large.Queries($"{many:N0} states", many),
            none.Queries($"PostgreSQL, {few:N0}", few, "few"), none.Queries($"PostgreSQL, {many:N0}", many, "many"),
        ];

        // The first queries after a load make the silos merge their new files.
        await queries[1].RunAsync(ProfileCluster.Callers, TimeSpan.FromSeconds(25), stop);
        await CompareAsync("queries/s, 64 callers", queries, ProfileCluster.Callers, rounds, stop);
        await CompareAsync("queries/s, 1 caller", queries, 1, rounds, stop);
        ClosedLoop[] pages =
        [
            large.Pages("with calls of its grains", many, PageSource.Grains), large.Pages("with its states", many, PageSource.Index),
            none.Pages("PostgreSQL", many, PageSource.Postgres),
        ];
        await CompareAsync("pages of 20/s, 16 callers", pages, 16, rounds, stop);
        await CompareAsync("pages of 20/s, 1 caller", pages, 1, rounds, stop);

        // The other clusters and PostgreSQL may have pushed these states out of the page cache.
        await ReadStateFilesAsync(Path.Combine(folder, "large"), stop);
        await CompareAsync("pages of 20/s, 16 callers, warm files", pages[..2], 16, 2 * rounds, stop);
        await CompareAsync("pages of 20/s, 1 caller, warm files", pages[..2], 1, 2 * rounds, stop);
        List<(double Few, double Many)> counts = [];
        while (counts.Count < Math.Min(rounds, 3))
        {
            // Ten small counts take about as long as a large one, so both meet the same noise.
            var total = 0.0;
            for (var turn = 0; turn < 10; turn++)
                total += await small.CountAsync(few);
            counts.Add((total / 10, await large.CountAsync(many)));
        }

        Add(new("count, ms", $"{few:N0} hits", counts.Select(one => one.Few).Median(), 1));
        Add(new("count, ms", $"{many:N0} hits", counts.Select(one => one.Many).Median(),
            counts.Select(one => one.Many / one.Few).Median()));
        var (besideSmall, besideLarge) =
            (small.Writes("other states", Profile.Plain, few), large.Writes("other states", Profile.Plain, few));
        await CompareAsync(
            "writes/s, 64 callers, without an index",
            [none.Writes("no index in the cluster", Profile.Plain, few), besideSmall],
            ProfileCluster.Callers, 2 * rounds, stop);
        await CompareAsync(
            "writes/s, 64 callers, same keys",
            [besideSmall, small.Writes("indexed", Profile.Indexed, few), none.Writes("PostgreSQL", "few", few)],
            ProfileCluster.Callers, rounds, stop);
        await CompareAsync(
            "writes/s, 64 callers, new keys",
            [besideSmall, small.Writes("indexed", Profile.Indexed, few, changesKey: true),
                none.Writes("PostgreSQL", "few", few, changesKey: true)],
            ProfileCluster.Callers, rounds, stop);
        await besideLarge.WarmUpAsync(ProfileCluster.Callers, stop);
        var first = await BuildAsync(small, besideSmall, $"{few:N0} states", first: null, stop);
        await BuildAsync(large, besideLarge, $"{many:N0} states", first, stop);
    }

    private async Task CompareBuildsAsync(string program, string folder, int count, int rounds, CancellationToken stop)
    {
        var withIndex = (Profile.IndexVariable, "1");
        await using var other = await ProfileCluster.StartAsync(Path.Combine(folder, "other"), withIndex, stop, program);
        await using var own = await ProfileCluster.StartAsync(Path.Combine(folder, "own"), withIndex, stop);
        (string Name, ProfileCluster Silos)[] builds = [("other build", other), ("this build", own)];
        foreach (var (_, silos) in builds)
        {
            await silos.FillAsync(Profile.Indexed, count, stop);
            await silos.FillAsync(Profile.Plain, count, stop);
            await silos.WaitUntilReadyAsync(stop);
        }

        var queries = Array.ConvertAll(builds, build => build.Silos.Queries(build.Name, count));
        await CompareAsync("queries/s, 64 callers", queries, ProfileCluster.Callers, rounds, stop);
        await CompareAsync("queries/s, 1 caller", queries, 1, rounds, stop);
        var plain = await CompareWritesAsync("other states", Profile.Plain, changesKey: false);
        await CompareWritesAsync("same keys", Profile.Indexed, changesKey: false);
        await CompareWritesAsync("new keys", Profile.Indexed, changesKey: true);
        var first = await BuildAsync(other, plain[0], builds[0].Name, first: null, stop);
        await BuildAsync(own, plain[1], builds[1].Name, first, stop);

        async Task<ClosedLoop[]> CompareWritesAsync(string what, string type, bool changesKey)
        {
            var writes = Array.ConvertAll(builds, build => build.Silos.Writes(build.Name, type, count, changesKey));
            await CompareAsync($"writes/s, 64 callers, {what}", writes, ProfileCluster.Callers, rounds, stop);
            return writes;
        }
    }

    /// <summary>A ratio is the median of the rounds.</summary>
    private async Task CompareAsync(
        string measurement, ClosedLoop[] loops, int callers, int rounds, CancellationToken cancellationToken)
    {
        var rates = Array.ConvertAll(loops, _ => new List<double>());
        foreach (var loop in loops)
            await loop.WarmUpAsync(callers, cancellationToken);
        foreach (var i in Enumerable.Range(0, rounds * loops.Length).Select(
            turn => (turn + (turn / loops.Length)) % loops.Length))
            rates[i].Add(await RateAsync(loops[i], callers, cancellationToken));
        foreach (var (loop, own) in loops.Zip(rates))
            Add(new(measurement, loop.Name, own.Median(), own.Zip(rates[0], (one, first) => one / first).Median()));
    }

    /// <summary>Builds the index again, while 64 callers write other states all the time.</summary>
    /// <returns>The seconds of the build.</returns>
    private async Task<double> BuildAsync(
        ProfileCluster cluster, ClosedLoop others, string name, double? first, CancellationToken stop)
    {
        List<double> before = [], during = [];
        while (before.Count < 5)
            before.Add(await RateAsync(others, ProfileCluster.Callers, stop));
        await cluster.BeginBuildAsync(stop);
        var building = cluster.WaitUntilReadyAsync(stop);
        do
            during.Add(await RateAsync(others, ProfileCluster.Callers, stop));
        while (!building.IsCompleted);
        var seconds = (await building).TotalSeconds;
        Add(new("build, seconds", name, seconds, seconds / (first ?? seconds)));
        Add(new("other writes/s during the build, beside before", name, during.Median(),
            during.Median() / before.Median()));
        Add(new("peak MiB of a silo", name, await cluster.GetPeakMebibytesAsync(), null));
        return seconds;
    }

    private void Add(Row row)
    {
        _rows.Add(row);
        Console.Error.WriteLine($"{row.Measurement}, {row.Case}: {row.Value:F0} ({row.Ratio:F2})");
    }

    private sealed record Row(string Measurement, string Case, double Value, double? Ratio);
}
