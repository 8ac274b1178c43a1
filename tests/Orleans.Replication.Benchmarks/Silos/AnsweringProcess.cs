using System.Threading.Channels;
using Orleans.Replication.Nemesis.Processes;

namespace Orleans.Replication.Benchmarks.Silos;

/// <summary>A .NET program of a measurement in a process of its own. It answers with lines that begin with a known word.</summary>
internal abstract class AnsweringProcess : IAsyncDisposable
{
    // On a machine that is busy with other work, a start takes minutes.
    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(5);

    private readonly Channel<string> _output = Channel.CreateUnbounded<string>();
    private readonly ChildProcess _process;

    /// <summary>Starts it.</summary>
    /// <param name="arguments">The program and its arguments.</param>
    /// <param name="logFile">Gets all that it writes.</param>
    /// <param name="environment">Environment variables besides those of this process.</param>
    protected AnsweringProcess(IEnumerable<string> arguments, string logFile, IReadOnlyDictionary<string, string>? environment = null) =>
        _process = ChildProcess.Start("dotnet", arguments, logFile, environment, line => _output.Writer.TryWrite(line));

    /// <summary>This program.</summary>
    public static string ThisProgram => Path.Combine(AppContext.BaseDirectory, "Orleans.Replication.Benchmarks.dll");

    public int Id => _process.Id;

    public void Kill() => _process.Kill();

    public ValueTask DisposeAsync() => _process.DisposeAsync();

    protected Task SendLineAsync(string line) => _process.SendLineAsync(line);

    /// <summary>Reads the rest of the next line that begins with a word. The lines between are messages, which the log has as well.</summary>
    /// <exception cref="InvalidOperationException">The process has exited.</exception>
    protected async Task<string> ReadAsync(string word, CancellationToken cancellationToken)
    {
        string? found = null;
        await Eventually.HoldsAsync(
            () =>
            {
                while (found is null && _output.Reader.TryRead(out var line))
                    found = line.StartsWith(word, StringComparison.Ordinal) ? line[word.Length..] : null;
                return found is not null || _process.HasExited;
            },
            $"process {_process.Id} to write '{word}'",
            cancellationToken,
            Limit);
        return found ?? throw new InvalidOperationException($"A process of the measurement has exited. Its log ends with:\n{_process.LogTail()}");
    }
}
