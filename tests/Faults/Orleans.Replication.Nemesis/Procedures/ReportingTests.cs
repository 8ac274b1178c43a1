using System.Net.Http.Json;
using System.Text.Json;
using Npgsql;
using Orleans.Replication.Benchmarks.Databases;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Tool;
using Orleans.Replication.Nemesis.Versions;

namespace Orleans.Replication.Nemesis.Procedures;

/// <summary>The sample Reporting, on three processes and a real PostgreSQL.</summary>
public sealed class ReportingTests(ITestOutputHelper output) : IAsyncDisposable
{
    private const string Token = "the-token-of-the-operator";
    private const int Tickets = 20_000;
    private const int Callers = 32;

    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(3);

    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("orleans-replication-reporting-");
    private readonly int[][] _ports = [.. FreePorts.Take(12).Chunk(4)];
    private readonly ChildProcess?[] _silos = new ChildProcess?[3];
    private readonly HttpClient _http = new() { Timeout = TimeSpan.FromSeconds(40) };
    private PostgresServer? _database;
    private int _writes;

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private string Names => string.Join(',', _ports.Select(ports => $"127.0.0.1:{ports[0]}"));

    public async ValueTask DisposeAsync()
    {
        foreach (var process in _silos.Append<IAsyncDisposable?>(_database).OfType<IAsyncDisposable>())
            await process.DisposeAsync();
        _http.Dispose();
        _folder.Delete(recursive: true);
    }

    [Fact]
    public async Task The_table_equals_the_answer_of_sql_after_kills_a_revert_and_a_restore()
    {
        Assert.SkipWhen(PostgresServer.Installed is null || OperatingSystem.IsWindows(), "PostgreSQL is not installed.");
        await StartDatabaseAsync();
        await Task.WhenAll(Enumerable.Range(0, 3).Select(silo => StartAsync(silo)));
        await ChangeAsync(Enumerable.Range(0, Tickets), ticket => new($"first {ticket}", ticket / 100m));
        Assert.Equal(Tickets, (await RequireEqualAsync("the first writes")).Count);

        using var stop = CancellationTokenSource.CreateLinkedTokenSource(Cancelled);
        var chosen = Enumerable.InfiniteSequence(0, 1).TakeWhile(_ => !stop.IsCancellationRequested).Select(_ => Random.Shared.Next(Tickets));
        var load = ChangeAsync(chosen, _ => Random.Shared.Next(5) == 0 ? null : new("né à \"Köln\"", Random.Shared.Next() / 1000m));
        for (var silo = 0; silo < 3; silo++)
        {
            await Eventually.ReachesAsync(() => Volatile.Read(ref _writes), _writes + 300, "writes", Cancelled);
            await _silos[silo]!.DisposeAsync();
            await Eventually.ReachesAsync(() => Volatile.Read(ref _writes), _writes + 300, "writes on two silos", Cancelled);
            await StartAsync(silo);
        }

        await stop.CancelAsync();
        await load;
        var good = await RequireEqualAsync("three kills");

        await RunToolAsync("backup", PathOf("good.backup"));
        await ChangeAsync(Enumerable.Range(0, 500), ticket => ticket % 2 == 0 ? null : new("wrong", -1));
        await RunToolAsync("backup", PathOf("bad.backup"));
        var bad = await RequireEqualAsync("a bad release");
        await RunToolAsync("state", "revert", "--to", PathOf("good.backup"), "--bad", PathOf("bad.backup"), "--type", "ticket", "--yes");
        Assert.Equal(good, await RequireEqualAsync("a revert"));

        foreach (var (silo, process) in _silos.Index())
        {
            await process!.DisposeAsync();
            Directory.Delete(PathOf($"silo{silo}"), recursive: true);
        }

        await Task.WhenAll(Enumerable.Range(0, 3).Select(silo => StartAsync(silo, $"Orleans:Replication:RestoreFrom={PathOf("bad.backup")}")));
        Assert.Equal(bad, await RequireEqualAsync("a restore"));
    }

    private string PathOf(string name) => Path.Combine(_folder.FullName, name);

    private async Task StartDatabaseAsync()
    {
        // PostgreSQL runs as another user.
        if (!OperatingSystem.IsWindows())
            _folder.UnixFileMode |= UnixFileMode.OtherExecute;
        _database = await PostgresServer.StartAsync(PostgresServer.Installed!, PathOf("postgres"), hasOrleansTables: false, Cancelled);
    }

    private async Task StartAsync(int silo, params string[] settings)
    {
        var ports = _ports[silo];
        var build = new DirectoryInfo(AppContext.BaseDirectory);
        string[] arguments =
        [
            Path.Combine(EarlierBuild.Root, "samples", "Reporting", "bin", build.Parent!.Name, build.Name, "Reporting.dll"),
            $"urls=http://127.0.0.1:{ports[3]}",
            $"Database={_database!.ConnectionString}",
            "Logging:LogLevel:Microsoft.AspNetCore=Warning",
            "Orleans:Endpoints:AdvertisedIPAddress=127.0.0.1",
            $"Orleans:Endpoints:SiloPort={ports[1]}",
            $"Orleans:Endpoints:GatewayPort={ports[2]}",
            $"Orleans:Replication:ListenAddresses:0=/ip4/127.0.0.1/tcp/{ports[0]}",
            $"Orleans:Replication:Discovery={Names}",
            "Orleans:Replication:ClusterSecret=the-secret-of-all-silos",
            $"Orleans:Replication:AdminToken={Token}",
            $"Orleans:Replication:DataDirectory={PathOf($"silo{silo}")}",
            "Orleans:Replication:RequireExistingCluster=false",
            .. settings,
        ];
        var process = _silos[silo] = ChildProcess.Start("dotnet", arguments, PathOf($"silo{silo}.log"));
        await Eventually.PollAsync(IsReadyAsync, $"silo {silo} to be ready", Cancelled, Patience);

        Task<bool> IsReadyAsync(CancellationToken _)
        {
            Assert.False(process.HasExited, process.LogTail());
            return TrySendAsync(HttpMethod.Get, silo, "health/ready", content: null);
        }
    }

    private async Task<bool> TrySendAsync(HttpMethod method, int silo, string path, HttpContent? content)
    {
        try
        {
            using var request = new HttpRequestMessage(method, $"http://127.0.0.1:{_ports[silo][3]}/{path}") { Content = content };
            using var response = await _http.SendAsync(request, Cancelled);
            return response.IsSuccessStatusCode;
        }
        catch (Exception error) when (error is HttpRequestException || error.InnerException is TimeoutException)
        {
            return false;
        }
    }

    /// <summary>Repeats each change until a silo has acknowledged it.</summary>
    /// <param name="change">Returns the new ticket; null deletes it.</param>
    private Task ChangeAsync(IEnumerable<int> tickets, Func<int, Row?> change) => Parallel.ForEachAsync(
        tickets,
        new ParallelOptions { MaxDegreeOfParallelism = Callers, CancellationToken = Cancelled },
        async (ticket, cancellationToken) =>
        {
            var row = change(ticket);
            var method = row is null ? HttpMethod.Delete : HttpMethod.Put;
            await Eventually.HoldsAsync(
                _ => TrySendAsync(method, Random.Shared.Next(3), $"tickets/t{ticket}", row is null ? null : JsonContent.Create(row)),
                $"the change of ticket {ticket}", cancellationToken, Patience);
            Interlocked.Increment(ref _writes);
        });

    private async Task<string> RunToolAsync(params string[] arguments) =>
        (await ToolRun.StartAsync(Token, [.. arguments, "--at", Names])).Done().Output;

    /// <summary>Waits until the table has the rows that <c>sql</c> returns.</summary>
    private async Task<SortedDictionary<string, Row>> RequireEqualAsync(string after)
    {
        SortedDictionary<string, Row> stored = new(StringComparer.Ordinal);
        var lines = await RunToolAsync("sql", "SELECT _key, Title, Cost FROM ticket", "--json");
        foreach (var line in lines.Split('\n', StringSplitOptions.RemoveEmptyEntries).Select(line => JsonElement.Parse(line)))
            stored.Add(line.GetProperty("_key").GetString()!, line.Deserialize<Row>()!);
        await Eventually.PollAsync(async _ => stored.SequenceEqual(await ReadTableAsync()), $"the table after {after}", Cancelled, Patience);
        output.WriteLine($"After {after} and {_writes:N0} writes, both have {stored.Count:N0} rows.");
        return stored;
    }

    private async Task<SortedDictionary<string, Row>> ReadTableAsync()
    {
        SortedDictionary<string, Row> copied = new(StringComparer.Ordinal);
        await using var connection = new NpgsqlConnection(_database!.ConnectionString);
        await connection.OpenAsync(Cancelled);
        await using var command = new NpgsqlCommand("SELECT id, title, cost FROM tickets", connection);
        await using var rows = await command.ExecuteReaderAsync(Cancelled);
        while (await rows.ReadAsync(Cancelled))
            copied.Add(rows.GetString(0), new(rows.GetString(1), rows.GetDecimal(2)));
        return copied;
    }

    private sealed record Row(string Title, decimal Cost);
}
