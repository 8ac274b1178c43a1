using System.Text.Json;
using System.Text.Json.Nodes;

namespace Behaviours.Areas;

/// <summary>The exit codes and the JSON of the tool, as scripts use them.</summary>
public static class Commands
{
    [Behaviour]
    public static async Task Json(Facts facts, Tool tool)
    {
        await using var cluster = await Cluster.StartAsync();
        await cluster.Grain<ICartGrain>("1").Add("tea");
        await cluster.SettleAsync();
        foreach (var command in (string[])["status", "members", "settings", "catalog", "usage", "state list", "snapshot"])
            NoteFields(facts, command, await tool.OutputAsync(cluster, $"{command} --json"));
    }

    [Behaviour]
    public static async Task ExitCodes(Facts facts, Tool tool)
    {
        await using var cluster = await Cluster.StartAsync();
        await NoteCodesAsync(
            facts, tool, cluster, "no-such-command", "status --group missing", "state get cart/missing", "keygen --data new");
        await NoteCodesAsync(facts, tool, cluster, "can-stop silo-0", "streams");
        facts.Note("a wrong token", (await tool.RunAsync(cluster, "status", token: "not-the-token-of-this-silo")).Code);
        await cluster.StopAsync();
        facts.Note("a silo that is down", (await tool.RunOnceAsync(cluster, "status --timeout 2s")).Code);
    }

    [Behaviour]
    public static async Task EditedState(Facts facts, Tool tool)
    {
        await using var cluster = await Cluster.StartAsync();
        var cart = cluster.Grain<ICartGrain>("1");
        await cart.Add("tea");
        var line = await tool.OutputAsync(cluster, "state get cart/1 basket");
        NoteFields(facts, "state get", line);
        var edited = line.Replace("\"tea\"", "\"milk\"", StringComparison.Ordinal);
        await File.WriteAllTextAsync(Path.Combine(cluster.Folder, "edited.json"), edited);
        await tool.OutputAsync(cluster, "state put edited.json");
        facts.Note("the grain after state put", await cart.Items());
        await NoteCodesAsync(facts, tool, cluster, "state put edited.json", "state delete cart/1 basket --etag 1");
    }

    [Behaviour]
    public static async Task ExportAndImport(Facts facts, Tool tool)
    {
        await using var source = await Cluster.StartAsync();
        await source.Grain<ICartGrain>("1").Add("tea");
        await source.Grain<IDiaryGrain>("1").Add("rain");
        await source.Grain<IStockGrain>("1").Change(7);
        await source.Grain<IAlarmGrain>("1").Set("daily", TimeSpan.FromDays(1));
        await tool.OutputAsync(source, "export all.jsonl");
        var export = Path.Combine(source.Folder, "all.jsonl");
        var entries = File.ReadLines(export).Select(line => JsonNode.Parse(line)!).Where(line => line["provider"] is not null);
        facts.Note("entries",
            entries.Select(line => $"{line["provider"]} {line["grain"]} {line["name"]}").Order(StringComparer.Ordinal));

        await using var target = await Cluster.StartAsync();
        File.Copy(export, Path.Combine(target.Folder, "all.jsonl"));
        await tool.OutputAsync(target, "import all.jsonl");
        facts.Note("imported", (await target.Grain<ICartGrain>("1").Items(), await target.Grain<IDiaryGrain>("1").Items(),
            await target.Grain<IStockGrain>("1").Count(), await target.Grain<IAlarmGrain>("1").Names()));
        await NoteCodesAsync(facts, tool, target, "import all.jsonl", "import all.jsonl --keep-existing");
    }

    /// <summary>A member that can hold null takes it, and a decimal keeps its digits.</summary>
    [Behaviour]
    public static async Task ImportedNullsAndFractions(Facts facts, Tool tool)
    {
        await using var cluster = await Cluster.StartAsync();
        await File.WriteAllTextAsync(
            Path.Combine(cluster.Folder, "in.jsonl"),
            """{"grain":"offer/1","name":"offer","value":{"Price":20.00,"Limit":null,"Remark":null,"Ends":null}}""");
        await tool.OutputAsync(cluster, "import in.jsonl");
        facts.Note("imported", await cluster.Grain<IOfferGrain>("1").Describe());
    }

    /// <summary>The silo whose own disk is nearly full is not needed for writes.</summary>
    [Behaviour]
    public static async Task SiloWithLowDiskGoes(Facts facts, Tool tool)
    {
        await using var cluster = await Cluster.StartAsync(silos: 3, configure: silo =>
            silo.Configure<Orleans.Configuration.RaftReplicationOptions>(options => options.MinFreeDiskBytes =
                options.DataDirectory?.EndsWith("silo-2", StringComparison.Ordinal) == true ? 1L << 60 : 0));
        await NoteCodesAsync(facts, tool, cluster, "can-stop silo-2 --wait 2min", "members remove silo-2 --timeout 2min");
        await cluster.Group.State<int>(facts).WriteAsync(1);
    }

    [Behaviour]
    public static async Task BackupAndRestore(Facts facts, Tool tool)
    {
        await using var cluster = await Cluster.StartAsync();
        await cluster.Grain<ICartGrain>("1").Add("before");
        NoteFields(facts, "backup", await tool.OutputAsync(cluster, "backup good.backup --json"));
        NoteFields(facts, "verify", await tool.OutputAsync(cluster, "verify good.backup --json"));
        await cluster.Grain<ICartGrain>("1").Add("after");
        var version = await cluster.Group.State<int>(facts).WriteAsync(1);

        var bytes = await File.ReadAllBytesAsync(Path.Combine(cluster.Folder, "good.backup"));
        await File.WriteAllBytesAsync(Path.Combine(cluster.Folder, "cut.backup"), bytes[..(bytes.Length / 2)]);
        await NoteCodesAsync(facts, tool, cluster, "verify cut.backup");

        await cluster.StopAsync();
        await tool.OutputAsync(cluster, "restore good.backup --data silo-0 --replace");
        await cluster.RestartAsync();
        facts.Note("restored", await cluster.Grain<ICartGrain>("1").Items());
        facts.Note("versions rise", await cluster.Group.State<int>(facts).WriteAsync(2) > version);
    }

    [Behaviour]
    public static async Task MoveToShards(Facts facts, Tool tool)
    {
        await using var cluster = await Cluster.StartAsync();
        await cluster.Grain<ICartGrain>("1").Add("before");
        await tool.OutputAsync(cluster, "move storage/Default --shards 2 --replicas 1 --yes");
        await cluster.Grain<ICartGrain>("1").Add("after");
        await cluster.RestartAsync();
        facts.Note("after the move and a restart", await cluster.Grain<ICartGrain>("1").Items());
    }

    private static async Task NoteCodesAsync(Facts facts, Tool tool, Cluster cluster, params string[] commands)
    {
        foreach (var command in commands)
            facts.Note($"the exit code of '{command}'", (await tool.RunAsync(cluster, command)).Code);
    }

    /// <summary>Notes the path and the kind of each field. The values differ from run to run.</summary>
    private static void NoteFields(Facts facts, string command, string json)
    {
        var fields = FieldsOf("", JsonNode.Parse(json)).ToLookup(field => field.Path, field => field.Kind);
        foreach (var field in fields.OrderBy(field => field.Key, StringComparer.Ordinal))
            facts.Note($"{command} {field.Key}", string.Join(" or ", field.Distinct().Order(StringComparer.Ordinal)));
    }

    private static IEnumerable<(string Path, string Kind)> FieldsOf(string path, JsonNode? node) => node switch
    {
        // These have a field for each internal table, or for each kind of file that exists just now.
        JsonObject when path is "[].records" or ".files" => [(path, "Object")],
        JsonObject fields => fields.SelectMany(field => FieldsOf($"{path}.{field.Key}", field.Value)),

        // A busy machine raises alarms.
        JsonArray { Count: > 0 } items when !path.EndsWith(".alarms", StringComparison.Ordinal) =>
            items.SelectMany(item => FieldsOf($"{path}[]", item)),
        _ when node?.GetValueKind() is JsonValueKind.True or JsonValueKind.False => [(path, "Boolean")],
        _ => [(path, $"{node?.GetValueKind() ?? JsonValueKind.Null}")],
    };
}

public interface IOfferGrain : IGrainWithStringKey
{
    Task<string> Describe();
}

[GenerateSerializer, Alias("Offer")]
public sealed class Offer
{
    [Id(0)] public decimal Price { get; set; }
    [Id(1)] public int? Limit { get; set; }
    [Id(2)] public string? Remark { get; set; }
    [Id(3)] public DateTime? Ends { get; set; }
}

[GrainType("offer")]
public sealed class OfferGrain([PersistentState("offer")] IPersistentState<Offer> offer) : Grain, IOfferGrain
{
    public Task<string> Describe() => Task.FromResult(JsonSerializer.Serialize(offer.State));
}
