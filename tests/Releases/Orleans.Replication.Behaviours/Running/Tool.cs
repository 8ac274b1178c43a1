using System.Diagnostics;

namespace Behaviours.Running;

/// <summary>Runs orleans-replication as a script would, in the folder of a cluster and against its first silo.</summary>
public sealed class Tool(string path, string? script = null)
{
    /// <summary>The exit code that asks for another attempt. On a busy machine, a handshake can take too long.</summary>
    private const int TryAgain = 4;

    /// <summary>Returns a tool that runs within a script of bash. There, <c>"$@"</c> is the command.</summary>
    public Tool InScript(string text) => new(path, text);

    /// <summary>Returns the exit code and the standard output. Spaces separate the arguments.</summary>
    public async Task<(int Code, string Output)> RunAsync(Cluster cluster, string arguments, string? token = null)
    {
        for (var attempt = 1; ; attempt++)
        {
            var result = await RunOnceAsync(cluster, arguments, token);
            if (result.Code != TryAgain || attempt == 5)
                return result;
        }
    }

    /// <inheritdoc cref="RunAsync"/>
    public async Task<(int Code, string Output)> RunOnceAsync(Cluster cluster, string arguments, string? token = null)
    {
        string[] shell = script is null ? [] : ["bash", "-o", "pipefail", "-c", script, "bash"];
        string[] command = [.. shell, "dotnet", path, .. arguments.Split(' ')];
        var start = new ProcessStartInfo(command[0], command[1..])
        {
            WorkingDirectory = cluster.Folder,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            Environment =
            {
                ["ORLEANS_REPLICATION_AT"] = cluster.Address(0),
                ["ORLEANS_REPLICATION_TOKEN"] = token ?? cluster.AdminToken,
            },
        };
        using var process = Process.Start(start)!;
        var (output, errors) = (process.StandardOutput.ReadToEndAsync(), process.StandardError.ReadToEndAsync());
        try
        {
            await process.WaitForExitAsync().WaitAsync(TimeSpan.FromMinutes(4));
        }
        finally
        {
            process.Kill();
        }

        if (process.ExitCode != 0)
            Console.Error.WriteLine($"'{arguments}' has the exit code {process.ExitCode}: {(await errors).Trim()}");
        return (process.ExitCode, await output);
    }

    /// <summary>Returns the output of a command that must succeed.</summary>
    public async Task<string> OutputAsync(Cluster cluster, string arguments) => await RunAsync(cluster, arguments) switch
    {
        (0, var output) => output,
        var (code, output) => throw new InvalidOperationException($"'{arguments}' has the exit code {code}: {output}"),
    };
}
