using System.Diagnostics;

namespace Orleans.Replication.Releases.Tests;

/// <summary>The script that decides whether the behaviours of a release and of the checkout are the same.</summary>
public sealed class BehaviourComparisonTests
{
    private const string Changelog = "## 0.4.0\n\n- A queue now\n  refuses.\n\n## 0.3.0\n\n- A released change.\n";
    private const string Waits = "A.B: x: waits", Refuses = "A.B: x: refuses", Failed = "A.B: FAILED: TimeoutException";
    private const string Difference = $"- {Waits}\n+ {Refuses}";

    [Theory]
    [InlineData(Waits, Waits, "", 0, "1 facts")]
    [InlineData(Waits, Refuses, $"changelog: A queue now refuses.\n{Difference}", 0, $"+ {Refuses}")]
    [InlineData(Waits, Refuses, "", 1, "are not accepted")]
    [InlineData($"{Waits}\nA.C: y: 1", Waits, "", 1, "- A.C: y: 1")]
    [InlineData(Waits, "A.B: x: crashes", $"changelog: A queue now refuses.\n{Difference}", 1, "+ A.B: x: crashes")]
    [InlineData(Waits, Waits, $"changelog: A queue now refuses.\n{Difference}", 1, "no longer needed")]
    [InlineData(Waits, Waits, "changelog: A queue now refuses.", 1, "have no difference")]
    [InlineData(Waits, Refuses, $"changelog: A queue now waits.\n{Difference}", 1, "The changelog lacks")]
    [InlineData(Waits, Refuses, $"changelog: A released change.\n{Difference}", 1, "The changelog lacks")]
    [InlineData(Waits, Refuses, Difference, 1, "do not follow a quote")]
    [InlineData(Failed, Failed, "", 1, "did not reach their end")]
    [InlineData(Waits, Failed, $"changelog: A queue now refuses.\n- {Waits}\n+ {Failed}", 1, "did not reach their end")]
    [InlineData("", "", "", 1, "printed nothing")]
    public async Task Only_listed_differences_pass(string older, string newer, string accepted, int code, string message)
    {
        Assert.SkipWhen(OperatingSystem.IsWindows(), "The script needs bash.");
        var folder = Directory.CreateTempSubdirectory("comparison");
        try
        {
            var script = Path.Combine(AppContext.BaseDirectory, "compare-behaviours.sh");
            string[] arguments =
                [script, Write("old", older), Write("new", newer), Write("accepted", accepted), "0.3.0",
                    Write("log", Changelog)];
            using var process = Process.Start(new ProcessStartInfo("bash", arguments) { RedirectStandardOutput = true })!;
            var output = await process.StandardOutput.ReadToEndAsync();
            await process.WaitForExitAsync();

            Assert.Contains(message, output, StringComparison.Ordinal);
            Assert.Equal(code, process.ExitCode);
        }
        finally
        {
            folder.Delete(recursive: true);
        }

        string Write(string name, string text)
        {
            var path = Path.Combine(folder.FullName, name);
            File.WriteAllText(path, text);
            return path;
        }
    }
}
