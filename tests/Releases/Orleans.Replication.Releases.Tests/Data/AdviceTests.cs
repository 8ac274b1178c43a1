using System.Net;
using System.Net.Sockets;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Libp2p.Tests.Support;

namespace Orleans.Replication.Releases.Tests.Data;

/// <summary>A silo with one page, and a backup of it.</summary>
public sealed class AdvisedSilo : IAsyncLifetime
{
    internal DataSilo Silo { get; } = new(shards: 0);

    internal string Backup => field ??= Silo.NewPath();

    public async ValueTask InitializeAsync()
    {
        await Silo.StartAsync();
        await Silo.Grains.GetGrain<IPageGrain>("one").Write("first");
        await Silo.SucceedAsync("backup", Backup);
    }

    public ValueTask DisposeAsync() => Silo.DisposeAsync();
}

/// <summary>What the tool shows and advises to an operator who looks for the damage of a release.</summary>
[Trait("Takes", "medium")]
public sealed class AdviceTests(AdvisedSilo shared) : IClassFixture<AdvisedSilo>
{
    private const string NearestType = "The nearest known type is 'page'.";
    private const string NearestName = "The nearest known name is 'copy'.";

    private readonly DataSilo _silo = shared.Silo;

    [Theory]
    [InlineData("state get PageGrain/one", 1, "No state is declared for the grain type 'PageGrain'. " + NearestType)]
    [InlineData("state get IPageGrain/one --json", 1, NearestType)]
    [InlineData("state get page/one cpoy", 1, "The grain type 'page' declares no state 'cpoy'. The nearest known names are 'copy', ")]
    [InlineData("state get Page/one --from BACKUP", 1, NearestType)]
    [InlineData("state get pa\\u001bge/one", 1, @"'pa\u001bge'. " + NearestType)]
    [InlineData("state list --type pages", 0, NearestType)]
    [InlineData("state list --name Copy", 0, "No grain class declares a state 'Copy'. " + NearestName)]
    [InlineData("export FILE --type page --name cop", 0, NearestName)]
    [InlineData("export FILE --type pge --from BACKUP", 0, NearestType)]
    [InlineData("state delete page/one cop --etag 1", 1, NearestName)]
    [InlineData("state delete-all --type Page --yes", 0, NearestType)]
    [InlineData("state revert --to BACKUP --bad BACKUP --type PageGrain", 2, NearestType)]
    [InlineData("state revert page/one --to BACKUP --bad BACKUP --name cop", 2, NearestName)]
    public Task A_command_that_finds_nothing_names_the_nearest_type_or_state(string command, int exitCode, string advice) =>
        _silo.FailAsync(exitCode, advice, Split(command));

    [Theory]
    [InlineData("state get page/nobody copy", 1)]
    [InlineData("state list --type page --name wake --provider reminders", 0)]
    [InlineData("state list --type sys.moved-row", 0)]
    [InlineData("state list --type pages --json", 0)]
    public async Task Right_names_reminders_and_successful_scripts_get_no_advice(string command, int expected)
    {
        var (exitCode, text) = await Tool.RunAsync([.. Split(command), .. _silo.At]);

        Assert.Equal(expected, exitCode);
        Assert.DoesNotContain("nearest", text, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("import", "'provider':'states/default','grain':'page/two','name':'cop'", 2, NearestName + " Correct the line.")]
    [InlineData("import", "'grain':'PageGrain/two','name':'text'", 2, NearestType)]
    [InlineData("import", "'provider':'storage/plain','grain':'page/two','name':'txt'", 0, "The nearest known name is 'text'.")]
    [InlineData("state put", "'provider':'storage/plain','grain':'pag/one','name':'text','etag':'1'", 1, NearestType)]
    public Task A_line_with_an_undeclared_state_gets_the_nearest_names_and_is_stored_if_possible(
        string command, string fields, int exitCode, string advice)
    {
        var file = _silo.Save($"{{{fields},'value':{{'Text':'a'}}}}".Replace('\'', '"'));
        return _silo.FailAsync(exitCode, advice, [.. Split(command), file]);
    }

    [Fact]
    public async Task A_revert_without_a_difference_suggests_an_earlier_time()
    {
        var later = _silo.NewPath();
        await _silo.SucceedAsync("backup", later);

        var text = await _silo.SucceedAsync(Split($"state revert page/one --to BACKUP --bad {later} --json"));

        Assert.Matches("no selected entry differs, so this revert repairs nothing.* an earlier time for --to", text);
        Assert.Contains("""{"putBack":0,"deleted":0,"done":0,"changed":0,""", text, StringComparison.Ordinal);
        Assert.DoesNotContain("0 entries to put back", text, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_history_shows_decoded_members_a_rewrite_too_many_differences_and_a_deletion()
    {
        var folder = Directory.CreateDirectory(_silo.NewPath()).FullName;
        var page = _silo.Grains.GetGrain<IPageGrain>("lived");
        await page.Write("good");
        await StoreAndBackUpAsync(id: 1, value: 1);
        await page.Write("bad");
        await StoreAndBackUpAsync(id: 2, value: 1);
        await _silo.SucceedAsync("state", "delete-all", "--type", "page", "--prefix", "lived", "--name", "copy", "--yes");
        await StoreAndBackUpAsync(id: 2, value: 2);

        var text = await _silo.SucceedAsync("state", "history", "page/lived", "--from", folder, "--since", "1d", "--timeout", "60");

        Assert.Contains("\tcopy\tstates/default\t1 difference\n  Text: \"good\" -> \"bad\"\n", text, StringComparison.Ordinal);
        Assert.Contains("\tcopy\tstates/default\tnone\n  was: {\"Text\":\"bad\"}\n", text, StringComparison.Ordinal);
        Assert.Contains("\tmany\tstorage/plain\tother bytes, but no member differs\n", text, StringComparison.Ordinal);
        Assert.Matches(@"\t25 differences\n(  M\d+: 1 -> 2\n){20}  and 5 more\.", text);

        async Task StoreAndBackUpAsync(int id, int value)
        {
            var members = string.Join(',', Enumerable.Range(0, 25).Select(member => $"'M{member}':{value}"));
            var line = $"{{'provider':'storage/plain','grain':'page/lived','name':'many','value':{{'$id':'{id}',{members}}}}}";
            await _silo.SucceedAsync("import", _silo.Save(line.Replace('\'', '"')), "--overwrite");
            await _silo.SucceedAsync("backup", Path.Combine(folder, $"{id}-{value}.backup"));
        }
    }

    [Fact]
    public async Task A_slow_silo_decodes_a_value_if_the_timeout_allows_it()
    {
        await using var proxy = FaultProxy.Start(Multiaddr.FromTcp(IPEndPoint.Parse(_silo.At[1])));
        Assert.True(proxy.Address.TryGetTcpEndPoint(out var slow));
        proxy.Back.Fault = LinkFault.Hold;

        var (impatient, note) = await ExportAsync($"{slow}");
        var patient = ExportAsync($"{slow}", "--timeout", "60");

        // The silo stays silent for longer than the default.
        await Task.Delay(TimeSpan.FromSeconds(4), TestContext.Current.CancellationToken);
        proxy.Back.Fault = LinkFault.None;

        Assert.Contains("\"Text\":\"first\"", (await patient).Lines, StringComparison.Ordinal);
        Assert.DoesNotContain("\"value\"", impatient, StringComparison.Ordinal);
        Assert.Contains("The tool has waited 3 s. On a busy machine, raise --timeout.", note, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_refused_connection_is_not_awaited_and_gets_no_advice_to_wait_longer()
    {
        using var closed = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        closed.Bind(new IPEndPoint(IPAddress.Loopback, 0));

        var (_, note) = await ExportAsync($"{closed.LocalEndPoint}", "--timeout", "1h");

        Assert.Contains("only as base64", note, StringComparison.Ordinal);
        Assert.DoesNotContain("--timeout", note, StringComparison.Ordinal);
    }

    private async Task<(string Lines, string Note)> ExportAsync(string at, params string[] more)
    {
        var file = _silo.NewPath();
        var note = await Tool.SucceedAsync([.. Split($"export {file} --from BACKUP --name copy --at {at}"), .. _silo.At[2..], .. more]);
        return (await File.ReadAllTextAsync(file), note);
    }

    private string[] Split(string command) =>
        [.. command.Split(' ').Select(word => word switch { "BACKUP" => shared.Backup, "FILE" => _silo.NewPath(), _ => word })];
}
