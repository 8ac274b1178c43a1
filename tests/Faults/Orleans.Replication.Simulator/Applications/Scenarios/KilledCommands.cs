namespace Orleans.Replication.Simulator.Applications;

/// <summary>A command is killed while it writes its file. All simulated processes have one id, as in containers.</summary>
internal static class KilledCommands
{
    public enum Command
    {
        Export,
        Backup,
    }

    [Scenario]
    public static async Task The_next_run_writes_the_file_and_deletes_the_unfinished_one(Simulation sim, Command command)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Silos = 1 });
        await it.WriteAsync("customer-7", true, "tag");
        var (terminal, file) = (it.World.Terminal, it.World.Terminal.NewFile());
        var line = command == Command.Export ? $"export {file}" : $"backup {file}";
        sim.Network.RoundTrip = Ms(20);

        var killed = terminal.RunAsync(line);
        while (FindFiles() is [] && !killed.IsCompleted)
            await sim.Delay(Ms(1));
        terminal.Machine.Kill();
        await killed;
        sim.Require(FindFiles() is [var unfinished] && unfinished != file, "The kill has left no unfinished file.");

        // A simulated kill does not close the file. A new file with the same name has no lock, as after a real kill.
        var left = FindFiles()[0];
        File.Delete(left);
        await File.WriteAllTextAsync(left, "cut off");

        var reply = await terminal.RunAsync(line);
        sim.Require(reply.IsDone, $"{reply}");
        sim.Require(FindFiles() is [var only] && only == file, $"The files are: {string.Join(' ', FindFiles())}");
        var listed = await terminal.RequireAsync(command == Command.Export ? $"import {file} --keep-existing" : $"state list --from {file}");
        sim.Require(listed.Says(command == Command.Export ? "Kept 1" : "visitor/customer-7"), $"{listed}");

        string[] FindFiles() => Directory.GetFiles(Path.GetDirectoryName(file)!, $"{Path.GetFileName(file)}*");
    }
}
