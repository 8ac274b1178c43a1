using System.Diagnostics;
using System.Text;

namespace Orleans.Replication.Docs.Tests;

/// <summary>
/// Runs an <see cref="Example"/> in a folder of its own. Each one needs a process: Orleans uses the grains of all loaded
/// assemblies, and several pages declare the same ones.
/// </summary>
internal sealed class ExampleProcess : IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(3);

    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("example-");
    private readonly StringBuilder _output = new();
    private Process? _process;
    private Task<string> _errors = Task.FromResult("");

    public ExampleProcess(Example example)
    {
        try
        {
            example.Compile(PathOf("Example.dll"));
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    /// <summary>A path in the working directory of the process.</summary>
    public string PathOf(string name) => Path.Combine(_folder.FullName, name);

    /// <summary>Starts a silo that listens only on loopback, and waits until all checks of the example have passed.</summary>
    public async Task RunChecksAsync(params string[] settings)
    {
        var ports = FreePorts.Take(2);
        Start(
        [
            "Orleans:Endpoints:AdvertisedIPAddress=127.0.0.1",
            $"Orleans:Endpoints:SiloPort={ports[0]}",
            $"Orleans:Endpoints:GatewayPort={ports[1]}",
            .. settings,
        ]);
        Assert.True(await ReadUntilAsync("All checks have passed."), $"A check has failed:\n{_output}");
    }

    /// <summary>Runs a program that ends by itself.</summary>
    /// <returns>The lines that it printed, without its log.</returns>
    public async Task<string[]> RunToEndAsync(params string[] settings)
    {
        Start(["Logging:LogLevel:Default=None", .. settings]);
        await ReadUntilAsync(line: null);
        Assert.True(_process!.ExitCode == 0, $"The program has ended with code {_process.ExitCode}:\n{_output}");
        return _output.ToString().Split(Environment.NewLine, StringSplitOptions.RemoveEmptyEntries);
    }

    public void Dispose()
    {
        _process?.Kill();
        _process?.WaitForExit();
        _process?.Dispose();
        _folder.Delete(recursive: true);
    }

    private void Start(string[] settings)
    {
        // The example uses the libraries of this test project.
        var tests = Path.Combine(AppContext.BaseDirectory, typeof(ExampleProcess).Assembly.GetName().Name!);
        string[] arguments = ["exec", "--depsfile", $"{tests}.deps.json", "--runtimeconfig", $"{tests}.runtimeconfig.json", "Example.dll"];
        _process = Process.Start(new ProcessStartInfo("dotnet", [.. arguments, .. settings])
        {
            WorkingDirectory = _folder.FullName,
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            // The process ends before optimized code would pay off.
            Environment = { ["DOTNET_TC_CallCountingDelayMs"] = "FFFF" },
        })!;
        _errors = _process.StandardError.ReadToEndAsync();
    }

    /// <returns>False if the process has ended without printing the line.</returns>
    private async Task<bool> ReadUntilAsync(string? line)
    {
        using var deadline = new CancellationTokenSource(Patience);
        try
        {
            while (await _process!.StandardOutput.ReadLineAsync(deadline.Token) is { } next)
            {
                _output.AppendLine(next);
                if (next != line)
                    continue;
                _ = _process.StandardOutput.ReadToEndAsync(); // A full pipe would block the process.
                return true;
            }

            _output.Append(await _errors);
            await _process.WaitForExitAsync(deadline.Token);
            return false;
        }
        catch (OperationCanceledException)
        {
            throw new TimeoutException($"The example did not finish within {Patience}:\n{_output}");
        }
    }
}
