using System.Text;
using System.Text.Json.Nodes;
using Orleans.Replication.Docs.Tests;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Shards;
using Orleans.Replication.Nemesis.Workloads;

namespace Orleans.Replication.Nemesis.Procedures;

/// <summary>An operator edits, moves and repairs data. Several procedures share a cluster, because its start costs the most.</summary>
[Trait("Takes", "longest")]
public sealed class DataProcedureTests : IAsyncLifetime
{
    private const string Cart = "eu-7";

    private readonly ShardedSilos _cluster = new(count: 2) { HasGrains = true, GracePeriod = TimeSpan.FromHours(1) };
    private readonly UniqueWrites _writes = new("before");

    private Manual Manual => field ??= new(_cluster);

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private CurrentSilos Silos => _cluster.Silos;

    public async ValueTask InitializeAsync()
    {
        _cluster.Settings["Backups:Folder"] = _cluster["scheduled"];
        await _cluster.AddAsync(3, Cancelled);
        await _writes.UntilAsync(Silos, 100, () => { }, Cancelled);
    }

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    [Trait(Procedure.Trait, "operate/backups.md#take-a-backup")]
    [Trait(Procedure.Trait, "operate/backups.md#watch-them")]
    [Trait(Procedure.Trait, "operate/your-data.md#list")]
    [Trait(Procedure.Trait, "operate/your-data.md#get-and-put")]
    [Trait(Procedure.Trait, "operate/your-data.md#delete")]
    [Trait(Procedure.Trait, "operate/your-data.md#delete-a-grain-type")]
    [Trait(Procedure.Trait, "operate/your-data.md#bring-back-one-grain")]
    [Trait(Procedure.Trait, "operate/your-data.md#export-and-import")]
    [Trait(Procedure.Trait, "operate/catalog.md#change-a-place-on-purpose")]
    [Trait(Procedure.Trait, "operate/shards.md#move-data")]
    public async Task Data_is_edited_brought_back_exported_and_moved()
    {
        await EditAndBringBackAsync();
        await ExportToAnotherClusterAsync();
        await Eventually.PollAsync(
            async _ => (await Manual.RunAsync("status", ("localhost:4001", Silos[0].Address)))
                .Contains("Last good backup: nemesis-", StringComparison.Ordinal),
            "a scheduled backup",
            Cancelled,
            ShardedSilos.Patience);
        foreach (var move in (string[])["--shards 16", "--shards 32", "--to default"])
        {
            await Manual.RunAsync(move);
            await WriteAndCompareAsync();
        }

        Manual.Finish();
    }

    [Fact]
    [Trait(Procedure.Trait, "repair/damage.md#undo-a-quarantine")]
    [Trait(Procedure.Trait, "repair/diverged-data.md#choose-a-replica")]
    [Trait(Procedure.Trait, "repair/restore.md#partial-backups")]
    [Trait(Procedure.Trait, "operate/clustering.md#remove-a-silo")]
    public async Task Single_groups_are_repaired_and_a_silo_is_removed()
    {
        await UndoQuarantineAsync();
        await ChooseReplicaAsync("orders.1", hasCarts: true);
        await ChooseReplicaAsync("default", hasCarts: false);

        await _cluster.AddAsync(1, Cancelled);
        var removed = Silos[1];
        await Manual.RunAsync("members remove", ("SILO", removed.Name));
        await Eventually.HoldsAsync(() => !removed.IsRunning, "the removed silo to stop", Cancelled, ShardedSilos.Patience);
        Silos.Remove(removed);
        await _cluster.WaitUntilSettledAsync(Cancelled);
        await WriteAndCompareAsync();
        Manual.Finish();
    }

    private async Task EditAndBringBackAsync()
    {
        await Patiently.ReadAsync(Silos, 0, (client, token) => client.PutAsync(Cart, "tea"u8.ToArray(), token), Cancelled);
        await Manual.RunAsync("backup monday", ("monday.backup", "night.backup"), ("localhost:4001", Silos[0].Address));
        Assert.StartsWith("cart/eu-7\titems\tstorage/Default\t", await Manual.RunAsync("state list"), StringComparison.Ordinal);

        await Manual.RunAsync("> cart.json");
        var line = await File.ReadAllTextAsync(_cluster["cart.json"], Cancelled);
        await File.WriteAllTextAsync(_cluster["cart.json"], line.Replace("\"tea\"", "\"rice\"", StringComparison.Ordinal), Cancelled);
        await Manual.RunAsync("put cart.json");
        await AssertCartAsync("rice");
        await Manual.RunAsync("put --etag", ("2210", await ReadEtagAsync()));
        await AssertCartAsync("tea");
        await Manual.RunAsync("state delete cart", ("1041", await ReadEtagAsync()));
        await AssertCartAsync("");
        await Manual.RunAsync("--overwrite");
        await AssertCartAsync("tea");

        // No terminal answers the question.
        await Manual.RunAsync("delete-all", ("trial", "cart"), ("--prefix", "--prefix=eu-"), ("eu-", "--yes"));
        await AssertCartAsync("");
        await Manual.RunAsync("--overwrite");
        await AssertCartAsync("tea");

        async Task<string> ReadEtagAsync() => (string)JsonNode.Parse(await Manual.RunAsync("current etag"))!["etag"]!;

        async Task AssertCartAsync(string item) => Assert.Equal(
            item, Encoding.UTF8.GetString(await Patiently.ReadAsync(Silos, 0, (client, token) => client.GetAsync(Cart, token), Cancelled)));
    }

    /// <summary>The target first has its carts in <c>default</c>. Then it changes their place, and imports them again.</summary>
    private async Task ExportToAnotherClusterAsync()
    {
        string[] place = ["--storage", "default"];
        await using var other = new ShardedSilos(count: 3) { HasGrains = true, ArgumentsOf = _ => place, Settings = { ["Voters"] = "1" } };
        other.Settings["Shards:orders:Replicas"] = "1";
        await other.AddAsync(1, Cancelled);
        var target = ("other-cluster:4001", other.Silos[0].Address);
        await Manual.RunAsync("export shop");
        await Manual.RunAsync("gzip");
        await Manual.RunAsync("import shop", target);
        Assert.Empty(await _writes.FindLostAsync(other.Silos, Cancelled));

        Manual.At = other.Silos[0];
        await Manual.RunAsync("catalog set");
        Manual.At = null;
        await other.StopAsync(Cancelled);
        place = ["--storage", "orders"];
        await other.HealAsync(Cancelled);
        Assert.Equal(_writes.AcknowledgedCount, (await _writes.FindLostAsync(other.Silos, Cancelled)).Count);
        await Manual.RunAsync("import shop", target, ("shop.jsonl", "carts.jsonl.gz"));
        Assert.Empty(await _writes.FindLostAsync(other.Silos, Cancelled));
        other.IsDone = true;
    }

    /// <summary>Puts intact files into quarantine on all silos, as 0.1.0 did after an I/O error.</summary>
    private async Task UndoQuarantineAsync()
    {
        await _cluster.StopAsync(Cancelled);
        foreach (var silo in Silos)
        {
            var group = new DirectoryInfo(_cluster[$"{silo}/groups/default"]);
            var entries = group.GetFileSystemInfos().Where(entry => entry.Name != "lock");
            var quarantine = group.CreateSubdirectory("quarantine-20300131T030000000Z").FullName;
            foreach (var entry in entries)
                Directory.Move(entry.FullName, Path.Combine(quarantine, entry.Name));
            await File.WriteAllTextAsync(Path.Combine(quarantine, "reason.txt"), "The state cannot be opened: I/O error", Cancelled);
            await Manual.RunAsync("quarantine undo", ("DIR", silo.Name));
        }

        await _cluster.HealAsync(Cancelled);
        await WriteAndCompareAsync();
    }

    /// <summary>The copies differ by writes between their backups, in place of faulty memory. The first one is chosen.</summary>
    private async Task ChooseReplicaAsync(string group, bool hasCarts)
    {
        var later = new UniqueWrites($"after-{group}");
        await _cluster.WaitUntilSettledAsync(Cancelled);
        foreach (var silo in Silos)
        {
            var backup = ("COPY.backup", $"{group}-{silo}.backup");
            await Manual.RunAsync("--stale", backup, ("GROUP", group), ("ADDRESS", silo.Address));
            await Manual.RunAsync("export", backup, ("COPY.jsonl", $"{group}-{silo}.jsonl"));
            if (silo != Silos[0])
                continue;
            await later.UntilAsync(Silos, 50, () => { }, Cancelled);
            await _cluster.WaitUntilSettledAsync(Cancelled);
        }

        await _cluster.StopAsync(Cancelled);
        List<string> voters = [];
        foreach (var silo in Silos)
            voters.Add((await Manual.RunAsync("keygen", ("DIR", silo.Name))).Trim());
        foreach (var silo in Silos)
        {
            await Manual.RunAsync(
                "restore", ("FILE", $"{group}-{Silos[0]}.backup"), ("GROUP", group), ("DIR", silo.Name), ("VOTERS", string.Join(',', voters)));
        }

        await _cluster.HealAsync(Cancelled);
        Assert.Equal(hasCarts, (await later.FindLostAsync(Silos, Cancelled)).Count > 0);
        await Manual.RunAsync("import", ("COPY.jsonl", $"{group}-{Silos[2]}.jsonl"));
        Assert.Empty(await later.FindLostAsync(Silos, Cancelled));
        await WriteAndCompareAsync();
    }

    private async Task WriteAndCompareAsync()
    {
        await _writes.UntilAsync(Silos, _writes.AcknowledgedCount + 20, () => { }, Cancelled);
        Assert.Empty(await _writes.FindLostAsync(Silos, Cancelled));
    }
}
