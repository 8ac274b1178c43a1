using System.Diagnostics;
using System.Text.Json;

namespace Orleans.Replication.Nemesis.Tool;

/// <summary>One run of <c>orleans-replication</c> as a process, as an operator or a script starts it.</summary>
/// <param name="ExitCode">How it ended.</param>
/// <param name="Output">What it wrote to standard output.</param>
/// <param name="Errors">What it wrote to standard error.</param>
internal sealed record ToolRun(int ExitCode, string Output, string Errors)
{
    /// <summary>The tool in its own build output: beside this program lie only the parts that it does not share with a web server.</summary>
    public static readonly string Program = Path.Combine(
        AppContext.BaseDirectory, "../../../../../..", "src", "Orleans.Replication.Cli", "bin",
        new DirectoryInfo(AppContext.BaseDirectory).Parent!.Name, new DirectoryInfo(AppContext.BaseDirectory).Name, "orleans-replication.dll");

    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(5);

    /// <summary>The output of a run with <c>--json</c>.</summary>
    public JsonElement Json => JsonElement.Parse(Output);

    public static Task<ToolRun> StartAsync(params string[] arguments) => StartAsync(null, arguments);

    public static Task<ToolRun> StartAsync(string? token, string[] arguments, string? networkNamespace = null, string? program = null)
    {
        string[] command = [.. networkNamespace is null ? (string[])[] : ["ip", "netns", "exec", networkNamespace],
            "dotnet", program ?? Program, .. arguments];
        return RunAsync(new ProcessStartInfo(command[0], command[1..]), token);
    }

    /// <summary>Runs a line with pipes and redirections, and answers a question with yes.</summary>
    public static Task<ToolRun> InShellAsync(string line, string folder, string at, string token) => RunAsync(
        new ProcessStartInfo("bash", ["-o", "pipefail", "-c", $"orleans-replication() {{ dotnet \"$0\" \"$@\"; }}; exec <<< yes; {line}", Program])
        {
            WorkingDirectory = folder,
            Environment = { ["ORLEANS_REPLICATION_AT"] = at },
        },
        token);

    private static async Task<ToolRun> RunAsync(ProcessStartInfo start, string? token)
    {
        var cancellationToken = TestContext.Current.CancellationToken;
        start.RedirectStandardOutput = start.RedirectStandardError = true;
        if (token is not null)
            start.Environment["ORLEANS_REPLICATION_TOKEN"] = token;
        using var process = Process.Start(start)!;
        using var deadline = new CancellationTokenSource(Patience);
        using var killing = deadline.Token.Register(() => process.Kill(entireProcessTree: true));
        var errors = process.StandardError.ReadToEndAsync(cancellationToken);
        var output = await process.StandardOutput.ReadToEndAsync(cancellationToken);
        await process.WaitForExitAsync(cancellationToken);
        Assert.False(deadline.IsCancellationRequested, $"Waited {Patience} for the tool: {string.Join(' ', start.ArgumentList)}");
        return new ToolRun(process.ExitCode, output, await errors);
    }

    /// <summary>Requires that it did what it was told.</summary>
    public ToolRun Done()
    {
        Assert.True(ExitCode == 0, $"The tool ended with {ExitCode}: {Errors}{Output}");
        return this;
    }
}
