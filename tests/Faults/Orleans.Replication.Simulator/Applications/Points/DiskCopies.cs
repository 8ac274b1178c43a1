namespace Orleans.Replication.Simulator.Applications;

/// <summary>Snapshots of the volumes of all silos, from one moment.</summary>
internal sealed class DiskCopies(ApplicationWorld world, PointStore store)
{
    private readonly string _folder = world.Terminal.NewFile();
    private List<string> _known = [];
    private TimeSpan _takenAt;

    /// <param name="during">The ending of a file that must be on its way to the store; null for now.</param>
    public async Task TakeAsync(string? during = null)
    {
        var end = world.Sim.Now + Patience.Limit;
        while (during is not null && store.Arriving?.EndsWith(during, StringComparison.Ordinal) != true)
        {
            world.Sim.Require(world.Sim.Now < end, $"No {during} is written.");
            await world.Sim.Delay(Ms(15));
        }

        world.Sim.Note("the disks are copied");
        _takenAt = world.Sim.Now;
        _known = [.. store.Files.Keys];
        foreach (var silo in world.Deployment.Silos)
            Copy(silo.Machine.Folder, Path.Combine(_folder, silo.Machine.Id));
    }

    /// <summary>Starts the cluster from the copies.</summary>
    /// <param name="survivor">The only silo that gets its copy, and is then recovered; null for all.</param>
    public async Task PutBackAsync(Node? survivor = null)
    {
        world.Sim.Note("the disks are put back");
        world.Deployment.Clusters++;
        world.Deployment.Settings = world.Settings with { RestoreFrom = null };
        store.RollBack(_known);
        world.Sim.Leaders.GoBack(_takenAt);
        foreach (var node in world.Deployment.Nodes)
        {
            var hasCopy = node.Role == Role.Silo && (survivor is null || node == survivor);
            node.Wipe(keepsKey: hasCopy);
            node.Machine.Disk.Log.Votes.Forget();
            if (hasCopy)
                Directory.Move(Path.Combine(_folder, node.Machine.Id), node.Machine.Folder);
        }

        if (survivor is not null)
            await world.Terminal.RequireAsync($"recover --data {survivor.Machine.Folder} --all --i-accept-data-loss");
        await world.Deployment.StartAsync();
    }

    /// <summary>Copies a data folder, also that of a running silo.</summary>
    public static void Copy(string from, string to)
    {
        Directory.CreateDirectory(to);
        foreach (var file in Directory.GetFiles(from).Where(file => Path.GetFileName(file) is not ("lock" or "LOCK")))
            File.Copy(file, Path.Combine(to, Path.GetFileName(file)));

        // A running verification of a backup locks the files in its scratch folder.
        foreach (var folder in Directory.GetDirectories(from))
        {
            if (!Path.GetFileName(folder).StartsWith("verify-", StringComparison.Ordinal))
                Copy(folder, Path.Combine(to, Path.GetFileName(folder)));
        }
    }
}
