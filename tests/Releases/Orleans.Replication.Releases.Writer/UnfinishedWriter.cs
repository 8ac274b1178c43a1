#if !FORMAT_1 && !FORMAT_2 && !FORMAT_3
using System.Diagnostics;
using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Releases;

/// <summary>Writes the data that <see cref="Unfinished"/> describes, in two runs.</summary>
internal sealed class UnfinishedWriter(string folder, int format, int[] ports, string tool)
{
    // The first byte of a key in the table 'replacements'.
    private const byte CurrentCopy = 0;
    private const byte Part = 2;

    /// <summary>Several times the CheckpointInterval. No API shows the checkpoint of a queue, or a saved rewind.</summary>
    private static readonly TimeSpan SeveralCheckpoints = TimeSpan.FromSeconds(10);

    /// <summary>The first run. Its silos have all classes, and stop in good order.</summary>
    public async Task FoundAsync()
    {
        await using var silos = await Silos.StartAsync(folder, format, ports);
        await silos.AddAsync([Silos.Standby]);
        var data = new Unfinished(silos.Services);
        await data.PriceAs<int>().WriteAsync(new() { Price = Unfinished.Price });
        foreach (var key in (string[])[Unfinished.Switched, Unfinished.Staged])
        {
            var items = data.Dictionary(key);
            foreach (var some in Unfinished.Imported.Chunk(50))
                await items.SetManyAsync(some);
            using var export = StartTool(silos, "export", Unfinished.ExportIn(folder, key), "--prefix", key);
            await export.WaitForExitAsync();
            if (export.ExitCode != 0)
                throw new InvalidOperationException($"The export of '{key}' ended with exit code {export.ExitCode}.");
            await items.ClearAsync();
            await items.SetManyAsync(Unfinished.Former);
        }

        // These events have no subscriber yet, so the checkpoint passes them.
        await data.PublishAsync(RewindingGrain.Name, Unfinished.Events);
        await Task.Delay(SeveralCheckpoints);
    }

    /// <summary>The second run. It begins the work, and kills this process.</summary>
    public async Task BeginAndDieAsync()
    {
        var silos = await Silos.StartAsync(folder, format, ports, Unfinished.WithoutHeldGrain);
        await silos.AddAsync([Silos.Standby], Unfinished.WithoutHeldGrain);
        var data = new Unfinished(silos.Services);
        await data.Rewinding.Rewind();
        await Task.Delay(SeveralCheckpoints);
        if ((await data.Rewinding.Received()).Length != Unfinished.RewoundBeforeKill)
            throw new InvalidOperationException("The rewind has not begun.");
        await data.PublishAsync(HeldGrain.Name, Unfinished.Events);
        await Task.Delay(SeveralCheckpoints);

        var table = silos.Services.GetRequiredService<IReplicationHost>().GetGroup("default").GetReader("replacements");
        int Count(byte kind) => table.Scan(new[] { kind }).Count();

        // A silo discards the copy if the tool ends during a batch. So pause the tool, and kill it afterwards.
        using var lost = StartTool(silos, "import", Unfinished.ExportIn(folder, Unfinished.Staged), "--overwrite");
        WaitUntil(() => Count(Part) > 0, "the first staged parts");
        await Process.Start("sh", ["-c", $"kill -STOP {lost.Id}"]).WaitForExitAsync();
        await Task.Delay(TimeSpan.FromSeconds(5));
        lost.Kill();
        var staged = Count(Part);
        if (staged == 0 || Count(CurrentCopy) > 0)
            throw new InvalidOperationException("The first overwrite was not interrupted before its switch.");

        // The parts leave the table when they settle, and that begins after the switch.
        using var import = StartTool(silos, "import", Unfinished.ExportIn(folder, Unfinished.Switched), "--overwrite");
        WaitUntil(() => Count(CurrentCopy) > 0, "the hold");
        WaitUntil(() => Count(Part) < staged + Unfinished.Imported.Count, "the first settled parts");
        if (Count(Part) <= staged)
            throw new InvalidOperationException("The second overwrite has ended before the kill.");
        import.Kill();
        Process.GetCurrentProcess().Kill();
    }

    private static void WaitUntil(Func<bool> condition, string what)
    {
        for (var waited = Stopwatch.StartNew(); !condition(); Thread.Sleep(1))
        {
            if (waited.Elapsed > TimeSpan.FromMinutes(2))
                throw new TimeoutException($"Waited two minutes for {what}.");
        }
    }

    private Process StartTool(Silos silos, params string[] command) => Process.Start(
        new ProcessStartInfo("dotnet", [tool, .. command, "--at", silos.Address])
        {
            Environment = { ["ORLEANS_REPLICATION_TOKEN"] = Silos.AdminToken },
        })!;
}
#endif
