using System.Diagnostics;
using System.Text;

namespace Orleans.Replication.Tests.Samples;

/// <summary>A silo of samples/KeyValue as a process of its own. It is killed when the object is disposed.</summary>
internal sealed class KeyValueProcess : IAsyncDisposable
{
    public static readonly string Program = Path.Combine(
        AppContext.BaseDirectory.Replace(
            Path.Combine("tests", "Libraries", "Orleans.Replication.Tests"), Path.Combine("samples", "KeyValue"), StringComparison.Ordinal),
        "KeyValue.dll");

    private readonly Process _process;
    private readonly StringBuilder _output = new();

    public KeyValueProcess(ProcessStartInfo start)
    {
        (start.RedirectStandardOutput, start.RedirectStandardError) = (true, true);
        _process = Process.Start(start)!;
        _process.OutputDataReceived += (_, line) => Write(line.Data);
        _process.ErrorDataReceived += (_, line) => Write(line.Data);
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
    }

    /// <summary>Everything that the process has written so far.</summary>
    public string Output
    {
        get
        {
            lock (_output)
                return _output.ToString();
        }
    }

    public bool HasExited => _process.HasExited;

    public async ValueTask DisposeAsync()
    {
        _process.Kill(entireProcessTree: true);
        await _process.WaitForExitAsync();
        _process.Dispose();
    }

    private void Write(string? line)
    {
        lock (_output)
            _output.AppendLine(line);
    }
}
