using System.Collections.Concurrent;
using System.Diagnostics;

namespace Orleans.Replication.Nemesis.Versions;

/// <summary>The real build of an earlier commit.</summary>
internal sealed class EarlierBuild(string folder)
{
    /// <summary>The oldest release whose data folders open without a conversion.</summary>
    public const string OfFormat2 = "1f0164e";

    private const int NoSuchCommit = 3;

    public static readonly string Root = Path.GetFullPath(Path.Combine(AppContext.BaseDirectory, "../../../../../.."));

    /// <summary>Drills run in parallel, and a second build would delete the folder of the first.</summary>
    private static readonly ConcurrentDictionary<string, Lazy<Task<EarlierBuild>>> Builds = [];

    /// <summary>The last release, or <see cref="NemesisSettings.EarlierCommit"/>.</summary>
    public static string Last => NemesisSettings.EarlierCommit ?? LastLine[0];

    /// <summary>The newest cluster version of the last release.</summary>
    public static string LastVersion => LastLine[2];

    private static string[] LastLine => File.ReadLines(Path.Combine(Root, "build", "releases.txt")).Last().Split(' ');

    public string KeyValue => Output("samples/KeyValue", "KeyValue.dll");

    /// <summary>Builds differ in the subfolder of <c>tests</c> that has this project.</summary>
    public string Silo => Output(
        Directory.EnumerateDirectories(Path.Combine(folder, "source", "tests"), "*.Nemesis.Silo", SearchOption.AllDirectories).First(),
        "Orleans.Replication.Nemesis.Silo.dll");

    public string Tool => Output("src/Orleans.Replication.Cli", "orleans-replication.dll");

    /// <summary>The folder of the packages, which <c>build-release.sh --pack</c> fills.</summary>
    public string Feed => Path.Combine(folder, "feed");

    /// <summary>The version of those packages.</summary>
    public string Version => $"0.0.0-r{Path.GetFileName(folder)}";

    /// <summary>Builds the commit, unless that was done before. Skips the test if this clone lacks the commit.</summary>
    public static Task<EarlierBuild> GetAsync(string commit, CancellationToken cancellationToken) =>
        Builds.GetOrAdd(commit, _ => new(() => BuildAsync(commit, CancellationToken.None))).Value.WaitAsync(cancellationToken);

    private static async Task<EarlierBuild> BuildAsync(string commit, CancellationToken cancellationToken)
    {
        using var script = Process.Start(new ProcessStartInfo("bash", [Path.Combine(Root, "build", "compat", "build-release.sh"), commit])
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,

            // A build server would keep the output open after the script has ended.
            Environment = { ["MSBUILDDISABLENODEREUSE"] = "1", ["UseSharedCompilation"] = "false" },
        })!;
        var errors = script.StandardError.ReadToEndAsync(cancellationToken);
        var folder = await script.StandardOutput.ReadToEndAsync(cancellationToken);
        await script.WaitForExitAsync(cancellationToken);
        Assert.SkipWhen(script.ExitCode == NoSuchCommit, await errors);
        Assert.True(script.ExitCode == 0, $"{commit} could not be built: {await errors}");
        return new(folder.Trim());
    }

    /// <summary>Builds differ in their target framework.</summary>
    private string Output(string project, string file) =>
        Path.Combine(Directory.GetDirectories(Path.Combine(folder, "source", project, "bin", "Release")).Single(), file);
}
