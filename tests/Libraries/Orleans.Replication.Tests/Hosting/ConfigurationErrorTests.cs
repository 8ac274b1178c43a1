using System.Diagnostics;
using Orleans.Hosting;
using Orleans.Replication.Tests.Samples;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Hosting;

/// <summary>What an operator gets to see of a wrong setting.</summary>
public sealed class ConfigurationErrorTests : IDisposable
{
    private readonly TestFolder _folder = new();

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData("KeyValue", "--listen", "/dns4/host/tcp/4001")]
    [InlineData("ShoppingCart", "--Orleans:Replication:ListenAddresses:0", "/dns4/host/tcp/4001")]
    [Trait("Takes", "long")]
    public async Task A_configuration_error_ends_the_program_with_one_sentence_and_exit_code_1(string sample, string option, string value)
    {
        var program = KeyValueProcess.Program.Replace("KeyValue", sample, StringComparison.Ordinal);
        using var process = Process.Start(new ProcessStartInfo("dotnet", [program, option, value])
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            WorkingDirectory = _folder.Path,
        })!;
        var output = process.StandardOutput.ReadToEndAsync(TestContext.Current.CancellationToken);
        var error = await process.StandardError.ReadToEndAsync(TestContext.Current.CancellationToken);
        await process.WaitForExitAsync(TestContext.Current.CancellationToken);

        Assert.Equal(1, process.ExitCode);
        Assert.EndsWith(
            "RaftReplicationOptions.ListenAddresses has '/dns4/host/tcp/4001', which cannot be listened on. Write an IP address and a TCP port, for example /ip4/0.0.0.0/tcp/4001.",
            error.TrimEnd(),
            StringComparison.Ordinal);
        Assert.Single(error.TrimEnd().Split('\n'));
        Assert.DoesNotContain("   at ", await output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_error_for_a_silo_without_clustering_contains_the_call_that_adds_it()
    {
        await using var silo = TestSilo.Create(silo => silo.AddRaftReplication(options => options.DataDirectory = _folder.Sub("data")));
        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => silo.StartAsync());
        Assert.Contains("silo.UseRaftClustering()", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_error_for_a_read_only_data_folder_contains_the_folder()
    {
        // The place of the groups' folder is taken by a file.
        Directory.CreateDirectory(_folder.Sub("data"));
        await File.WriteAllTextAsync(Path.Combine(_folder.Sub("data"), "groups"), "", TestContext.Current.CancellationToken);
        await using var silo = TestSilo.Create(silo => silo.UseRaftClustering().AddRaftReplication(options => options.DataDirectory = _folder.Sub("data")));
        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => silo.StartAsync());
        Assert.StartsWith($"The data folder '{_folder.Sub("data")}' cannot be used: ", error.Message, StringComparison.Ordinal);
    }
}
