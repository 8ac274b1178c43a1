using System.Diagnostics;

namespace Orleans.Replication.Benchmarks.Silos;

/// <summary>Runs the tool <c>orleans-replication</c> against a silo.</summary>
/// <param name="program">The tool's assembly.</param>
/// <param name="address">The address of the silo.</param>
internal sealed class ToolProcess(string program, string address, string token)
{
    public long? HeapBytes { get; init; }

    /// <summary>Receives the process id of each run.</summary>
    public Action<int>? Started { get; init; }

    /// <summary>Passes each line of the output on.</summary>
    /// <exception cref="InvalidOperationException">The tool has failed.</exception>
    public async Task RunAsync(string[] arguments, Action<string>? output, CancellationToken cancellationToken)
    {
        var start = new ProcessStartInfo("dotnet", [program, .. arguments])
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            Environment = { ["ORLEANS_REPLICATION_TOKEN"] = token, ["ORLEANS_REPLICATION_AT"] = address },
        };
        if (HeapBytes is { } heap)
            start.Environment["DOTNET_GCHeapHardLimit"] = $"{heap:X}";
        using var tool = Process.Start(start)!;
        await using var stopping = cancellationToken.Register(tool.Kill);
        Started?.Invoke(tool.Id);
        var errors = tool.StandardError.ReadToEndAsync(cancellationToken);
        var last = "";
        while (await tool.StandardOutput.ReadLineAsync(cancellationToken) is { } line)
        {
            last = line;
            output?.Invoke(line);
        }

        await tool.WaitForExitAsync(cancellationToken);
        if (tool.ExitCode != 0)
            throw new InvalidOperationException($"'{string.Join(' ', arguments)}' ended with exit code {tool.ExitCode}: {last} {await errors}");
    }
}
