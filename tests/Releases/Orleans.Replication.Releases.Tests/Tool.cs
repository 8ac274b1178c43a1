namespace Orleans.Replication.Releases.Tests;

/// <summary>Runs the command line tool of the current code. It runs in this process, because fifty starts would take too long.</summary>
internal static class Tool
{
    /// <summary>The process has only one console.</summary>
    private static readonly SemaphoreSlim OneAtATime = new(1);

    /// <returns>The exit code, and everything that the tool has printed.</returns>
    public static async Task<(int ExitCode, string Text)> RunAsync(params string[] arguments)
    {
        await OneAtATime.WaitAsync();
        var (output, errors) = (Console.Out, Console.Error);
        try
        {
            using var printed = new StringWriter();
            Console.SetOut(printed);
            Console.SetError(printed);
            var exitCode = await Task.Factory.StartNew(
                () => new Cli.Tool { EscapesJson = true }.RunAsync(arguments), default, TaskCreationOptions.LongRunning,
                TaskScheduler.Default).Unwrap();
            return (exitCode, printed.ToString());
        }
        finally
        {
            Console.SetOut(output);
            Console.SetError(errors);
            OneAtATime.Release();
        }
    }

    public static async Task<string> SucceedAsync(params string[] arguments)
    {
        var (exitCode, text) = await RunAsync(arguments);
        Assert.True(exitCode == 0, $"'{string.Join(' ', arguments)}' ended with exit code {exitCode}: {text}");
        return text;
    }
}
