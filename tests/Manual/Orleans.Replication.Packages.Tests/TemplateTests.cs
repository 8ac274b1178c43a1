using System.Diagnostics;

namespace Orleans.Replication.Packages.Tests;

/// <summary>
/// Creates a project from the template, outside the repository, and builds it against the packages. Needs no network: all other packages are in the cache of NuGet, since the packages' own
/// projects were restored.
/// </summary>
[Trait("Takes", "long")]
public sealed class TemplateTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("template-");

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task A_project_from_the_template_passes_its_tests_and_has_the_analyzer()
    {
        var cache = Environment.GetEnvironmentVariable("NUGET_PACKAGES")
            ?? Path.Combine(Environment.GetFolderPath(Environment.SpecialFolder.UserProfile), ".nuget", "packages");
        await File.WriteAllTextAsync(Path.Combine(_folder.FullName, "nuget.config"), $"""
            <configuration>
              <config><add key="globalPackagesFolder" value="packages" /></config>
              <packageSources><clear /><add key="feed" value="{Feed.Folder}" /></packageSources>
              <fallbackPackageFolders><clear /><add key="cache" value="{cache}" /></fallbackPackageFolders>
            </configuration>
            """);

        await DotnetAsync("new", "install", Feed.Find("Orleans.Replication.Templates"));
        await DotnetAsync("new", "replicated-silo", "-o", "Shop", "--no-update-check");
        Assert.Contains("identity.key", await File.ReadAllLinesAsync(Path.Combine(_folder.FullName, "Shop", ".gitignore")));
        Assert.DoesNotContain("warning", await DotnetAsync("build", "Shop/Tests"), StringComparison.Ordinal);
        Assert.Contains("Total: 4, Errors: 0, Failed: 0", await DotnetAsync("Shop/Tests/bin/Debug/net11.0/Shop.Tests.dll"), StringComparison.Ordinal);

        await File.WriteAllTextAsync(Path.Combine(_folder.FullName, "Shop", "Habits.cs"), """
            using Orleans.Replication;
            class Mover
            {
                public async Task Run(IReplicationGroup group, StateReference<Stock> from)
                {
                    await group.TransactAsync(new GroupTransaction().ApplyOrCancel(from, s => s.Reserve(1)));
                }
            }
            """);
        Assert.Contains("warning ORLREP017", await DotnetAsync("build", "Shop/Shop.csproj", "--no-restore"), StringComparison.Ordinal);

        var grain = Path.Combine(_folder.FullName, "Shop", "StockGrain.cs");
        await File.WriteAllTextAsync(
            grain, (await File.ReadAllTextAsync(grain)).Replace("[GenerateSerializer, ", "[", StringComparison.Ordinal));

        // Without the template's settings. A state without methods may be of an earlier release, so it gets no warning.
        File.Delete(Path.Combine(_folder.FullName, "Shop", ".editorconfig"));
        await File.WriteAllTextAsync(Path.Combine(_folder.FullName, "Shop", "Habits.cs"), """
            using Orleans.Replication;
            [GenerateSerializer] class Plain { [Id(0)] public int Count { get; set; } }
            [GenerateSerializer] class Hits { [Id(0)] public int Count { get; set; } [Operation] public void Add() => Count++; }
            class OfPlain { public void Run(IReplicatedState<Plain> plain) { plain.Value.Count++; } }
            class OfHits { public void Run(IReplicatedState<Hits> hits) { hits.Value.Count++; } }
            """);
        var output = await DotnetAsync("build", "Shop/Shop.csproj", "--no-restore");
        Assert.Contains("warning ORLREP001", output, StringComparison.Ordinal);
        Assert.Matches(@"Habits\.cs\(5,\d+\): warning ORLREP009", output);
        Assert.DoesNotMatch(@"Habits\.cs\(4,\d+\): warning ORLREP", output);
    }

    /// <summary>Runs a command of the .NET SDK in the test's folder, and returns its output.</summary>
    private async Task<string> DotnetAsync(params string[] arguments)
    {
        var start = new ProcessStartInfo("dotnet", arguments) { WorkingDirectory = _folder.FullName, RedirectStandardOutput = true, RedirectStandardError = true };
        // Templates are installed for this test only.
        start.Environment["DOTNET_CLI_HOME"] = _folder.FullName;
        start.Environment["DOTNET_CLI_UI_LANGUAGE"] = "en";
        start.Environment["DOTNET_CLI_TELEMETRY_OPTOUT"] = "1";
        start.Environment["DOTNET_SKIP_FIRST_TIME_EXPERIENCE"] = "1";
        // Otherwise, build servers would outlive the test.
        start.Environment["MSBUILDDISABLENODEREUSE"] = "1";
        start.Environment["UseSharedCompilation"] = "false";
        start.Environment["NUGET_PACKAGES"] = null;

        using var process = Process.Start(start)!;
        using var deadline = new CancellationTokenSource(TimeSpan.FromMinutes(5));
        try
        {
            var output = await Task.WhenAll(process.StandardOutput.ReadToEndAsync(deadline.Token), process.StandardError.ReadToEndAsync(deadline.Token));
            await process.WaitForExitAsync(deadline.Token);
            Assert.True(process.ExitCode == 0, $"dotnet {string.Join(' ', arguments)} has failed:\n{string.Concat(output)}");
            return output[0];
        }
        catch (OperationCanceledException)
        {
            process.Kill(entireProcessTree: true);
            throw new TimeoutException($"dotnet {string.Join(' ', arguments)} did not end within 5 minutes.");
        }
    }
}
