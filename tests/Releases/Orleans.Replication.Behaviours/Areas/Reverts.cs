using System.Text.Json.Nodes;

namespace Behaviours.Areas;

/// <summary>Scripts that undo the writes between two backups, and that read the status.</summary>
public static class Reverts
{
    private const string Revert = "state revert --to good.backup --bad bad.backup";

    [Behaviour]
    public static async Task FlagsAndExitCodes(Facts facts, Tool tool)
    {
        await using var cluster = await Cluster.StartAsync();
        await DamageAsync(cluster, tool);
        await cluster.Grain<ICartGrain>("2").Add("later");

        var (code, output) = await tool.RunAsync(cluster, $"{Revert} --type cart --dry-run --values");
        facts.Note("a dry run", (code, output.Split('\n').Where(line => line.Contains('\t')).Order(StringComparer.Ordinal)));
        foreach (var flags in (string[])["--type cart --type missing --yes", "--type cart --yes", "cart/1 --yes"])
            facts.Note($"the exit code with '{flags}'", (await tool.RunAsync(cluster, $"{Revert} {flags}")).Code);

        (code, output) = await tool.RunAsync(cluster, $"{Revert} --type cart --skip-changed --whole-grains --by-value --yes --json");
        var counts = JsonNode.Parse(output.Trim().Split('\n')[^1])!;
        facts.Note("the rest", (code, $"{counts["putBack"]}", $"{counts["deleted"]}", $"{counts["done"]}", $"{counts["changed"]}"));
        facts.Note("the carts", await Task.WhenAll("123".Select(key => cluster.Grain<ICartGrain>($"{key}").Items())));
    }

    /// <summary>An operator who may only read looks at a revert.</summary>
    [Behaviour]
    public static async Task WithTokenOfReader(Facts facts, Tool tool)
    {
        var token = $"{Guid.NewGuid()}";
        await using var cluster = await Cluster.StartAsync(settings: ["Operators:ann:Role=Reader", $"Operators:ann:Token={token}"]);
        await DamageAsync(cluster, tool);
        facts.Note("a dry run", (await tool.RunAsync(cluster, $"{Revert} --type cart --dry-run", token)).Code);
        facts.Note("a revert", (await tool.RunAsync(cluster, $"{Revert} --type cart --yes", token)).Code);
        facts.Note("the cart", await cluster.Grain<ICartGrain>("1").Items());
    }

    /// <summary>The tool passes a part of its limit to the silo, in milliseconds.</summary>
    [Behaviour]
    public static async Task StatusWithLongTimeout(Facts facts, Tool tool)
    {
        await using var cluster = await Cluster.StartAsync();
        foreach (var flags in (string[])["--timeout 500h", "--group default --timeout 24h"])
            facts.Note($"'{flags}' prints JSON", (await tool.RunAsync(cluster, $"status --json {flags}")).Output.StartsWith('{'));
    }

    /// <summary>Between the backups, the carts 1 and 2 change, and the cart 3 is created.</summary>
    private static async Task DamageAsync(Cluster cluster, Tool tool)
    {
        await WriteAndBackUpAsync("good", "1", "2");
        await WriteAndBackUpAsync("bad", "1", "2", "3");

        async Task WriteAndBackUpAsync(string item, params string[] keys)
        {
            await Task.WhenAll(keys.Select(key => cluster.Grain<ICartGrain>(key).Add(item)));
            await tool.OutputAsync(cluster, $"backup {item}.backup");
        }
    }
}
