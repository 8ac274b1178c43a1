using System.Diagnostics;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using Orleans.Replication.JsonClasses.Classes;

namespace Orleans.Replication.JsonClasses.Runs;

/// <summary>The work of one process: it reads the writer's records. Without a reader, it writes them.</summary>
internal sealed record Job(Build Writer, Build? Reader = null)
{
    public static readonly Job[] Writes = [.. Enum.GetValues<Build>().Select(writer => new Job(writer))];

    /// <summary>No silo of 0.5.0 meets a new record. Plain Orleans does, after a migration out.</summary>
    public static readonly Job[] Reads =
    [
        .. Writes.SelectMany(write => Enum.GetValues<Build>().Select(reader => write with { Reader = reader }))
            .Where(pair => pair is not { Writer: Build.Current, Reader: Build.Frozen }),
    ];

    /// <summary>True if the result does not depend on this checkout.</summary>
    public bool IsEarlier => Writer != Build.Current && Reader != Build.Current;

    public override string ToString() => Reader is null ? $"{Writer}" : $"{Writer}-to-{Reader}";
}

/// <summary>A folder with compiled classes, and with the outcomes of the processes that write and read them.</summary>
internal sealed class Workspace(string folder, StateClass[] classes)
{
    /// <summary>Only ends a serializer that hangs.</summary>
    private static readonly TimeSpan ClassTimeout = TimeSpan.FromMinutes(5);

    public StateClass[] Classes => classes;

    public string Library => Path.Combine(folder, "Classes.dll");

    /// <summary>Identifies a set of classes, so that results are never used for another set.</summary>
    public static string Fingerprint(StateClass[] classes)
    {
        var variations = classes.Select(state => $"{state.Edit} {state.Settings}");
        var text = string.Concat(ClassLibrary.Print(classes).Concat(variations));
        var bytes = Encoding.UTF8.GetBytes(text.ReplaceLineEndings("\n"));
        return Convert.ToHexStringLower(SHA256.HashData(bytes), 0, 8);
    }

    public Outcome[] Load(Job job) => [.. File.ReadLines(FileOf(job)).Select(line => JsonSerializer.Deserialize<Outcome>(line)!)];

    /// <summary>Runs all writers, and then these readers. It reuses the folder's outcomes of earlier releases.</summary>
    public async Task<Dictionary<Job, Outcome[]>> RunAsync(Job[] reads)
    {
        Directory.CreateDirectory(folder);
        if (!File.Exists(Library))
            ClassLibrary.Compile(ClassLibrary.Print(classes), Library);
        await Parallel.ForEachAsync(Job.Writes, RunAsync);
        await Parallel.ForEachAsync(reads, RunAsync);
        return Job.Writes.Concat(reads).ToDictionary(job => job, Load);
    }

    private string FileOf(Job job) => Path.Combine(folder, $"{job}.jsonl");

    private async ValueTask RunAsync(Job job, CancellationToken cancellationToken)
    {
        if (job.IsEarlier && File.Exists(FileOf(job)))
            return;
        string[] arguments = [.. Environment.GetCommandLineArgs(), "--job", $"{job}", "--job-folder", folder];
        using var process = Process.Start(new ProcessStartInfo("dotnet", arguments) { RedirectStandardOutput = true })!;
        List<string> lines = [];
        try
        {
            foreach (var state in classes)
            {
                var reading = process.StandardOutput.ReadLineAsync(cancellationToken).AsTask();
                var line = await reading.WaitAsync(ClassTimeout, cancellationToken);
                lines.Add(line ?? throw new InvalidOperationException($"{job} has crashed at class {state.Number}."));
            }

            await process.WaitForExitAsync(cancellationToken);
        }
        catch (TimeoutException error)
        {
            throw new TimeoutException($"{job} hangs at class {classes[lines.Count].Number}.", error);
        }
        finally
        {
            process.Kill();
        }

        await File.WriteAllLinesAsync(FileOf(job), lines, cancellationToken);
    }
}
