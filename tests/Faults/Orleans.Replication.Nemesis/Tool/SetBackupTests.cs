using Orleans.Replication.Nemesis.Processes;

namespace Orleans.Replication.Nemesis.Tool;

/// <summary>The commands <c>backup</c>, <c>verify</c> and <c>restore</c> for a set of three shards that were never written.</summary>
public sealed class SetBackupTests(ShardsTests.SiloWithShards fixture) : IClassFixture<ShardsTests.SiloWithShards>
{
    private readonly string _backup = fixture[$"backup-{Guid.NewGuid():N}"];
    private readonly string _data = fixture[$"data-{Guid.NewGuid():N}"];

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Theory]
    [InlineData("missing", "The file is missing.")]
    [InlineData("foreign", "belongs to another backup")]
    [InlineData("damaged", "ends too early")]
    [InlineData("unfinished", "not a complete backup")]
    public async Task A_faulty_backup_is_refused_before_anything_changes(string fault, string message)
    {
        (await AskAsync("backup", _backup, "--set", "orders")).Done();
        var file = Path.Combine(_backup, fault == "unfinished" ? "set.json" : "orders.2.backup");
        var content = await File.ReadAllBytesAsync(file, Cancelled);
        File.Delete(file);
        if (fault == "foreign")
            (await AskAsync("backup", file, "--group", "orders.2")).Done();
        if (fault == "damaged")
            await File.WriteAllBytesAsync(file, content[..^100], Cancelled);

        var verified = await ToolRun.StartAsync("verify", _backup);
        Assert.Equal(3, verified.ExitCode);
        Assert.Contains(message, verified.Output, StringComparison.Ordinal);
        AssertRefused(await RestoreAsync(_data), 1, message);
        Assert.Empty(Directory.GetDirectories(_data));
    }

    [Fact]
    public async Task A_backup_has_all_shards_or_says_that_it_is_partial()
    {
        var whole = (await AskAsync("backup", _backup)).Done().Output;
        Assert.Contains("group 'default', set 'orders' with 3 shard(s). Writes waited", whole, StringComparison.Ordinal);
        Assert.False((await ToolRun.StartAsync("verify", _backup, "--json")).Done().Json[0].GetProperty("isPartial").GetBoolean());

        Assert.Contains("PARTIAL", (await AskAsync("backup", _data, "--group", "default")).Done().Output, StringComparison.Ordinal);
        Assert.Contains("PARTIAL", (await ToolRun.StartAsync("verify", _data)).Done().Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Wrong_arguments_and_a_running_silo_are_refused()
    {
        AssertRefused(await AskAsync("backup", _backup, "--set", "order"), 2, "no shard set 'order'");
        (await AskAsync("backup", _backup, "--set", "orders")).Done();
        AssertRefused(await AskAsync("backup", _backup, "--set", "orders"), 2, "already exists");
        AssertRefused(await RestoreAsync(fixture.Data, "--replace"), 1, "cannot be locked");
        AssertRefused(await ToolRun.StartAsync("restore", _backup, "--data", fixture.Data, "--silos", await Keygen.RunAsync(_data, Cancelled)), 2, "including this one");
    }

    [Fact]
    public async Task An_interrupted_restore_can_be_repeated()
    {
        (await AskAsync("backup", _backup, "--set", "orders")).Done();
        Assert.Equal(3, (await ToolRun.StartAsync("verify", _backup, "--json")).Done().Json.GetArrayLength());
        (await RestoreAsync(_data)).Done();
        Directory.Delete(Path.Combine(_data, "groups", "orders.2"), recursive: true);
        await File.WriteAllTextAsync(Path.Combine(_data, "groups", "orders+restored"), "3 unfinished", Cancelled);
        (await RestoreAsync(_data)).Done();
        Assert.Equal(3, (await ToolRun.StartAsync("verify", _data, "--json")).Done().Json.GetArrayLength());
    }

    [Fact]
    public async Task A_completed_restore_does_not_create_a_shard_again_that_has_moved_away()
    {
        (await AskAsync("backup", _backup, "--set", "orders")).Done();
        (await RestoreAsync(_data)).Done();
        var moved = Path.Combine(_data, "groups", "orders.2");
        Directory.Delete(moved, recursive: true);
        AssertRefused(await RestoreAsync(_data, "--replace"), 1, "already complete");
        Assert.False(Directory.Exists(moved));

        // The map would ignore the first incarnation after a second one.
        (await RestoreAsync(_data, "--replace", "--incarnation", "second")).Done();
        AssertRefused(await RestoreAsync(_data, "--replace"), 1, "already complete");
    }

    [Fact]
    public async Task A_backup_with_too_few_shards_is_refused_before_anything_changes()
    {
        (await AskAsync("backup", _backup, "--set", "orders")).Done();
        Directory.CreateDirectory(Path.Combine(_data, "groups", "orders.3"));
        AssertRefused(await RestoreAsync(_data, "--replace"), 1, "has only 3 shards");
        Assert.Single(Directory.GetFileSystemEntries(Path.Combine(_data, "groups")));
    }

    [Fact]
    public async Task A_silo_that_is_restored_late_keeps_the_replicas_that_it_has_received()
    {
        (await AskAsync("backup", _backup, "--set", "orders")).Done();
        var other = _data + "-other";
        var silos = $"{await Keygen.RunAsync(_data, Cancelled)},{await Keygen.RunAsync(other, Cancelled)}";
        (await ToolRun.StartAsync("restore", _backup, "--data", other, "--silos", silos)).Done();
        File.Delete(Path.Combine(other, "groups", "orders+restored"));
        Directory.Move(Path.Combine(other, "groups"), Path.Combine(_data, "groups"));
        (await ToolRun.StartAsync("restore", _backup, "--data", _data, "--silos", silos, "--replace")).Done();
        Assert.Equal(["orders.0", "orders.1", "orders.2"], Directory.GetDirectories(Path.Combine(_data, "groups")).Select(Path.GetFileName).Order());
    }

    [Fact]
    public async Task Existing_shards_are_replaced_only_on_request_and_only_for_the_same_cluster()
    {
        (await AskAsync("backup", _backup, "--set", "orders")).Done();
        await fixture.Silo.StopAsync(Cancelled);
        AssertRefused(await RestoreAsync(fixture.Data), 1, "contains data");
        AssertRefused(await RestoreAsync(fixture.Data, "--replace", "--cluster", "another"), 1, "belongs to cluster");
        Assert.Equal(3, (await RestoreAsync(fixture.Data, "--replace", "--json")).Done().Json.GetProperty("movedTo").GetArrayLength());
        await fixture.StartAsync();
        await Eventually.HoldsAsync(async _ => (await AskAsync("status")).Output.Contains("3 of 3 shards", StringComparison.Ordinal), "all shards to be ok", Cancelled);
    }

    private static void AssertRefused(ToolRun run, int exitCode, string message)
    {
        Assert.Contains(message, run.Errors, StringComparison.Ordinal);
        Assert.Equal(exitCode, run.ExitCode);
    }

    private Task<ToolRun> AskAsync(params string[] command) => ToolRun.StartAsync([.. command, "--at", fixture.Address, "--identity", fixture.Identity]);

    private async Task<ToolRun> RestoreAsync(string data, params string[] options) =>
        await ToolRun.StartAsync(["restore", _backup, "--data", data, "--silos", await Keygen.RunAsync(data, Cancelled), .. options]);
}
