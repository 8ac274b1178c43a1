using System.Text;
using System.Text.Json;
using Orleans.Replication.Nemesis.Processes;

namespace Orleans.Replication.Nemesis.Tool;

/// <summary>The tool against a silo that runs, and against what a silo leaves behind.</summary>
public sealed class ToolTests(OperatedSilo fixture) : IClassFixture<OperatedSilo>
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private string[] Remote => ["--at", fixture.Address, "--identity", fixture.Identity];

    [Fact]
    public async Task An_administrator_sees_the_groups_and_their_members()
    {
        var status = (await ToolRun.StartAsync(["status", .. Remote, "--json"])).Done().Json;
        Assert.Equal(fixture.Silo.PeerId, status.GetProperty("peerId").GetString());
        var group = Assert.Single(status.GetProperty("groups").EnumerateArray());
        Assert.Equal("default", group.GetProperty("name").GetString());
        Assert.Equal("leader", group.GetProperty("role").GetString());
        Assert.Equal(fixture.Silo.PeerId, group.GetProperty("leader").GetString());

        var table = (await ToolRun.StartAsync(["status", .. Remote])).Done().Output;
        Assert.Contains(fixture.Silo.PeerId, table, StringComparison.Ordinal);
        var member = Assert.Single((await ToolRun.StartAsync(["members", .. Remote, "--json"])).Done().Json.EnumerateArray());
        Assert.True(member.GetProperty("leads").GetBoolean());
        Assert.Equal(fixture.Address, Assert.Single(member.GetProperty("addresses").EnumerateArray()).GetString());
        Assert.Contains("voter, leads", (await ToolRun.StartAsync(["members", .. Remote])).Done().Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Settings_are_shown_and_changed_for_the_whole_group_while_it_serves()
    {
        var before = (await ToolRun.StartAsync(["settings", .. Remote, "--json"])).Done().Json;
        Assert.Equal(0.3, before.GetProperty("minElectionTimeoutSeconds").GetDouble());
        var changed = (await ToolRun.StartAsync(
            ["settings", "set", "--session-timeout", "2h", "--max-clock-drift", "0,25", .. Remote, "--json"])).Done().Json;
        Assert.Equal((7200, 0.25), (changed.GetProperty("sessionTimeoutSeconds").GetDouble(), changed.GetProperty("maxClockDrift").GetDouble()));
        Assert.Contains("7200 s", (await ToolRun.StartAsync(["settings", .. Remote])).Done().Output, StringComparison.Ordinal);
        var wrong = await ToolRun.StartAsync(["settings", "set", "--min-election-timeout", "30", .. Remote]);
        Assert.Equal(2, wrong.ExitCode);
        Assert.Contains("at least 1.5 times MinElectionTimeout", wrong.Errors, StringComparison.Ordinal);
        Assert.Equal(2, (await ToolRun.StartAsync(["settings", "set", .. Remote])).ExitCode);
        (await ToolRun.StartAsync(["settings", "set-time", .. Remote])).Done();
    }

    [Fact]
    public async Task The_catalog_is_listed_and_refuses_a_change_that_does_not_fit()
    {
        var catalog = (await ToolRun.StartAsync(["catalog", .. Remote, "--json"])).Done().Json;
        Assert.Equal("default", catalog.GetProperty("incarnations")[0].GetProperty("group").GetString());
        var entries = catalog.GetProperty("entries").EnumerateArray();
        var service = Assert.Single(entries, entry => entry.GetProperty("name").GetString() == "service");
        var same = await ToolRun.StartAsync(["catalog", "set", "service", service.GetProperty("places")[0].GetString()!, .. Remote]);
        Assert.Contains("already", same.Done().Output, StringComparison.Ordinal);
        var wrong = await ToolRun.StartAsync(["catalog", "set", "group/default", "shards:2", .. Remote]);
        Assert.Equal(2, wrong.ExitCode);
        Assert.Contains("This group always exists.", wrong.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Compact_reports_each_silo_and_refuses_an_unknown_group()
    {
        // Other tests restore the shared silo. The command would report the former copies that they leave.
        await using var own = new OperatedSilo();
        await own.InitializeAsync();
        string[] remote = ["--at", own.Address, "--identity", own.Identity];

        var silo = Assert.Single((await ToolRun.StartAsync(["compact", .. remote, "--json"])).Done().Json.GetProperty("silos").EnumerateArray());
        Assert.True(silo.GetProperty("groups").GetInt32() == 1 && silo.GetProperty("bytesAfter").GetInt64() > 0);
        Assert.Equal(2, (await ToolRun.StartAsync(["compact", .. remote, "--group", "other"])).ExitCode);
    }

    [Fact]
    public async Task The_error_for_an_unknown_group_lists_the_groups_of_the_silo()
    {
        var run = await ToolRun.StartAsync(["snapshot", .. Remote, "--group", "other"]);
        Assert.Equal(2, run.ExitCode);
        Assert.Contains("only 'default'", run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Access_needs_the_right_token_or_the_identity_of_an_administrator()
    {
        (await ToolRun.StartAsync(OperatedSilo.Token, ["status", "--at", fixture.Address])).Done();
        var wrong = await ToolRun.StartAsync("another token of a test", ["status", "--at", fixture.Address]);
        Assert.Equal(1, wrong.ExitCode);
        Assert.Contains("The caller's AdminToken differs from the one of this silo", wrong.Errors, StringComparison.Ordinal);
        var none = await ToolRun.StartAsync("status", "--at", fixture.Address);
        Assert.Equal(1, none.ExitCode);
        Assert.Contains("nor in its Administrators", none.Errors, StringComparison.Ordinal);
        Assert.DoesNotContain(OperatedSilo.Token, await ReadLogAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_name_and_the_token_are_enough()
    {
        string[] status = ["status", "--json", "--at", $"localhost:{fixture.Address.Split('/')[4]}"];
        var run = (await ToolRun.StartAsync(OperatedSilo.Token, status)).Done();
        Assert.Equal(fixture.Silo.PeerId, run.Json.GetProperty("peerId").GetString());
        var wrong = await ToolRun.StartAsync("another token of a test", status);
        Assert.Equal(1, wrong.ExitCode);
        Assert.Contains("The silo has another AdminToken", wrong.Errors, StringComparison.Ordinal);
        Assert.Contains("ORLEANS_REPLICATION_TOKEN or --token-file", wrong.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_data_command_prints_the_errors_of_a_connection_without_escapes()
    {
        var (name, nowhere) = ($"localhost:{fixture.Address.Split('/')[4]}", $"/ip4/127.0.0.1/tcp/{FreePorts.Take(1)[0]}");
        foreach (var at in new[] { name, $"{nowhere}/p2p/{fixture.Silo.PeerId}" })
        {
            var run = await ToolRun.StartAsync("another token of a test", ["state", "list", "--at", at, "--timeout", "5"]);
            Assert.Contains("Check ", run.Errors, StringComparison.Ordinal);
            Assert.DoesNotContain(@"\u000", run.Errors, StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task An_unreachable_silo_causes_the_exit_code_for_a_retry()
    {
        var nowhere = $"/ip4/127.0.0.1/tcp/{FreePorts.Take(1)[0]}/p2p/{fixture.Silo.PeerId}";
        var run = await ToolRun.StartAsync("status", "--at", nowhere, "--identity", fixture.Identity, "--timeout", "5");
        Assert.Equal(4, run.ExitCode);
        Assert.Contains("cannot be reached", run.Errors, StringComparison.Ordinal);
        Assert.Contains("ListenAddresses", run.Errors, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("status")]
    [InlineData("status --at /ip4/127.0.0.1/tcp/1")]
    [InlineData("recover --data nowhere")]
    [InlineData("keygen --data ${UNSET_FOLDER}/data")]
    [InlineData("nonsense")]
    public async Task Wrong_arguments_cause_exit_code_2(string arguments)
    {
        var run = await ToolRun.StartAsync(arguments.Split(' '));
        Assert.Equal(2, run.ExitCode);
        Assert.NotEmpty(run.Errors);
    }

    [Fact]
    public async Task The_help_of_a_command_describes_its_effect_on_the_group()
    {
        Assert.Contains("Exit codes", (await ToolRun.StartAsync("--help")).Done().Output, StringComparison.Ordinal);
        Assert.Contains("another incarnation", (await ToolRun.StartAsync("restore", "--help")).Done().Output, StringComparison.Ordinal);
        Assert.Contains("permanently lost", (await ToolRun.StartAsync("recover", "--help")).Done().Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_backup_restores_the_data_after_the_loss_of_a_disk()
    {
        await PutAsync("precious", "backed up");
        Assert.True((await ToolRun.StartAsync(["snapshot", .. Remote, "--json"])).Done().Json.GetProperty("index").GetInt64() > 0);
        var backup = fixture["backup"];
        var made = (await ToolRun.StartAsync(["backup", backup, .. Remote, "--json"])).Done().Json;
        Assert.True(made.GetProperty("backup").GetProperty("index").GetInt64() > 0);
        Assert.Equal(2, (await ToolRun.StartAsync(["backup", backup, .. Remote])).ExitCode);
        Assert.StartsWith("intact: backup", (await ToolRun.StartAsync("verify", backup)).Done().Output, StringComparison.Ordinal);
        await PutAsync("late", "not backed up");

        // A folder in use is left alone.
        var inUse = await ToolRun.StartAsync("verify", fixture.Data);
        Assert.Equal(1, inUse.ExitCode);
        Assert.Contains("another process uses", inUse.Errors, StringComparison.Ordinal);
        fixture.Silo.Kill();
        var whole = (await ToolRun.StartAsync("verify", fixture.Data, "--json")).Done().Json;
        Assert.True(Assert.Single(whole.EnumerateArray()).GetProperty("isWhole").GetBoolean());
        var entries = (await ToolRun.StartAsync("log", "dump", "--data", fixture.Data, "--json")).Done().Output.TrimEnd().Split('\n')
            .Select(line => JsonElement.Parse(line)).ToList();
        Assert.Contains(entries.SelectMany(entry => entry.GetProperty("commands").EnumerateArray()), command => command.GetProperty("table").GetString() == "states");

        var refused = await ToolRun.StartAsync("restore", backup, "--data", fixture.Data, "--voters", fixture.Address);
        Assert.Equal(1, refused.ExitCode);
        Assert.Contains("contains data", refused.Errors, StringComparison.Ordinal);
        var restored = (await ToolRun.StartAsync("restore", backup, "--data", fixture.Data, "--voters", fixture.Address, "--replace", "--json")).Done().Json;
        Assert.True(Directory.Exists(restored.GetProperty("movedTo").GetString()));
        await fixture.StartAsync();
        Assert.Equal("backed up", await GetAsync("precious"));
        Assert.Equal("", await GetAsync("late"));
    }

    [Fact]
    public async Task One_command_without_peer_ids_restores_at_the_next_start()
    {
        await PutAsync("given", "backed up");
        var backup = fixture["given"];
        (await ToolRun.StartAsync(["backup", backup, .. Remote])).Done();
        await PutAsync("given", "not backed up");
        string[] restore = ["restore", backup, "--data", fixture.Data];
        Assert.Contains("another process uses", (await ToolRun.StartAsync([.. restore, "--replace"])).Errors, StringComparison.Ordinal);
        await fixture.Silo.StopAsync(Cancelled);
        Assert.Contains("contains data", (await ToolRun.StartAsync(restore)).Errors, StringComparison.Ordinal);

        var given = (await ToolRun.StartAsync([.. restore, "--replace", "--json"])).Done().Json;
        await fixture.StartAsync();
        Assert.Equal("backed up", await GetAsync("given"));
        Assert.False(File.Exists(given.GetProperty("file").GetString()));
        Assert.True(Directory.Exists(Path.Combine(given.GetProperty("movedTo").GetString()!, "groups", "default")));
    }

    [Fact]
    public async Task A_damaged_backup_causes_exit_code_3_and_is_not_restored()
    {
        var backup = fixture["damaged"];
        (await ToolRun.StartAsync(["backup", backup, .. Remote])).Done();
        var bytes = await File.ReadAllBytesAsync(backup, Cancelled);
        bytes[bytes.Length / 2] ^= 1;
        await File.WriteAllBytesAsync(backup, bytes, Cancelled);
        var verified = await ToolRun.StartAsync("verify", backup);
        Assert.Equal(3, verified.ExitCode);
        Assert.Contains("has a wrong checksum", verified.Output, StringComparison.Ordinal);
        await Keygen.RunAsync(fixture["another"], Cancelled);
        var restored = await ToolRun.StartAsync("restore", backup, "--data", fixture["another"], "--voters", await Keygen.RunAsync(fixture["another"], Cancelled));
        Assert.Equal(1, restored.ExitCode);
        Assert.Contains("nothing was restored", restored.Errors, StringComparison.Ordinal);
    }

    private async Task PutAsync(string key, string value) =>
        Assert.Equal(Http.CallOutcome.Acknowledged, (await fixture.Silo.Client.PutAsync(key, Encoding.UTF8.GetBytes(value), Cancelled)).Outcome);

    private async Task<string> GetAsync(string key) => Encoding.UTF8.GetString((await fixture.Silo.Client.GetAsync(key, Cancelled)).Value!);

    private async Task<string> ReadLogAsync()
    {
        using var reader = new StreamReader(new FileStream(fixture["silo.log"], FileMode.Open, FileAccess.Read, FileShare.ReadWrite));
        return await reader.ReadToEndAsync(Cancelled);
    }
}
