using System.Diagnostics;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Samples;

/// <summary>samples/ShoppingCart as a process of its own.</summary>
[Trait("Takes", "long")]
public sealed class ShoppingCartSampleTests
{
    private static readonly string Program = Path.Combine(
        AppContext.BaseDirectory.Replace(
            Path.Combine("tests", "Libraries", "Orleans.Replication.Tests"), Path.Combine("samples", "ShoppingCart"), StringComparison.Ordinal),
        "ShoppingCart.dll");

    [Theory]
    [InlineData("Raft", "Carts, inventory, orders, subscription and reminder survived the restart of the silo.")]
    [InlineData("Memory", "Carts, inventory, orders, subscription and reminder work; these settings keep nothing over a restart.")]
    [Trait("Takes", "longest")]
    public async Task The_same_application_runs_on_memory_or_Raft_depending_only_on_its_settings(string settings, string expected)
    {
        using var folder = new TestFolder();
        var ports = FreePorts.Take(2);
        string[] arguments =
        [
            Program, "--settings", settings, "--Orleans:Endpoints:SiloPort", $"{ports[0]}", "--Orleans:Endpoints:GatewayPort", $"{ports[1]}",
            "--Orleans:Replication:DataDirectory", folder.Sub("data"),
        ];
        using var process = Process.Start(new ProcessStartInfo("dotnet", arguments) { RedirectStandardOutput = true, RedirectStandardError = true })!;
        var errors = process.StandardError.ReadToEndAsync(TestContext.Current.CancellationToken);
        var output = await process.StandardOutput.ReadToEndAsync(TestContext.Current.CancellationToken);
        await process.WaitForExitAsync(TestContext.Current.CancellationToken);
        Assert.Equal((0, ""), (process.ExitCode, await errors));
        Assert.Equal(settings == "Raft", output.Contains("The index has found Bob's cart", StringComparison.Ordinal));
        Assert.EndsWith(expected, output.TrimEnd(), StringComparison.Ordinal);
    }
}
