using System.Diagnostics;

namespace Orleans.Replication.Releases.Tests.Data;

/// <summary>Another program shares a pipe of the tool, and makes it non-blocking. Here, that program is dd.</summary>
[Trait("Takes", "long")]
public sealed class SharedPipeTests : IAsyncLifetime
{
    private const int Pages = 1500;
    private const string Unblock = "dd iflag=nonblock oflag=nonblock count=0 status=none";

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(500);

    private readonly DataSilo _silo = new(shards: 0);

    private static IEnumerable<string> Lines => Enumerable.Range(0, Pages).Select(
        i => $$"""{"grain":"page/{{i:D200}}","name":"text","value":{"Text":"{{i}}"} }""");

    public async ValueTask InitializeAsync()
    {
        Assert.SkipUnless(OperatingSystem.IsLinux(), "Needs the flags of GNU dd, and /dev/full.");
        await _silo.StartAsync();
    }

    public ValueTask DisposeAsync() => _silo.DisposeAsync();

    [Fact]
    public async Task A_slow_reader_gets_everything_and_only_a_broken_pipe_counts_as_closed()
    {
        await _silo.SucceedAsync("import", _silo.Save(Lines));
        foreach (var command in (string[])["export -", "state list"])
        {
            Assert.Equal((0, Pages), await ReadSlowlyAsync($"{Unblock}; tool {command}"));
            Assert.Equal((0, Pages), await ReadSlowlyAsync($"tool {command} & read go; {Unblock}; wait $!"));
        }

        using var closed = Start($"{Unblock}; tool export -");
        await closed.StandardOutput.ReadLineAsync();
        closed.StandardOutput.Close();
        Assert.Equal(0, await ExitOfAsync(closed));

        using var full = Start("tool export - > /dev/full");
        Assert.NotEqual(0, await ExitOfAsync(full));
    }

    [Fact]
    public async Task The_tool_waits_for_a_slow_writer()
    {
        // Each half is larger than the pipe, so the tool has begun to read before the pause.
        using var import = Start($"{Unblock}; tool import -");
        foreach (var half in Lines.Chunk(Pages / 2))
        {
            await import.StandardInput.WriteLineAsync(string.Join('\n', half));
            await Task.Delay(Pause);
        }

        import.StandardInput.Close();
        Assert.Equal(0, await ExitOfAsync(import));
        Assert.Equal(Pages, CountPages(await DataSilo.PipeAsync("", ["state", "list", .. _silo.At])));
    }

    private static int CountPages(string output) =>
        output.Split('\n').Count(line => line.Contains("page/", StringComparison.Ordinal));

    private static async Task<int> ExitOfAsync(Process shell)
    {
        await shell.WaitForExitAsync().WaitAsync(TimeSpan.FromMinutes(3));
        return shell.ExitCode;
    }

    /// <summary>Sends a line to the script when its output has begun.</summary>
    private async Task<(int ExitCode, int Pages)> ReadSlowlyAsync(string script)
    {
        using var shell = Start(script);
        var (output, block) = (await shell.StandardOutput.ReadLineAsync() + "\n", new char[128 << 10]);
        await shell.StandardInput.WriteLineAsync();
        for (int length; (length = await shell.StandardOutput.ReadBlockAsync(block)) > 0; await Task.Delay(Pause))
            output += new string(block, 0, length);
        return (await ExitOfAsync(shell), CountPages(output));
    }

    private Process Start(string script)
    {
        var path = Path.Combine(AppContext.BaseDirectory, "orleans-replication.dll");
        const string Function = """at=("$@"); tool() { dotnet "$0" "$@" "${at[@]}"; }""";
        return Process.Start(new ProcessStartInfo("bash", ["-c", $"{Function}; {script}", path, .. _silo.At])
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
        })!;
    }
}
