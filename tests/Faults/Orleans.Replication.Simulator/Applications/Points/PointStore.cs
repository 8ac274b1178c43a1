using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>
/// A bucket for backups and recovery points, which can fail. Its files are real, so that the tool can merge them.
/// </summary>
internal sealed class PointStore(Simulation sim, string name = "store") : IBackupStore
{
    public const string Chained = "SAFETY 31: no name is used twice, and no file is deleted while another one follows it";

    public const string Kept = "SAFETY 31: only retention removes a usable point, and no file changes";

    private readonly HashSet<string> _used = [];

    /// <summary>All backups that were ever stored, oldest first.</summary>
    private readonly List<string> _backups = [];

    /// <summary>The files that the cluster no longer knows. Retention may delete what they follow.</summary>
    private readonly HashSet<string> _forgotten = [];

    /// <summary>The files that a cluster is known to have recorded as good.</summary>
    public HashSet<string> Usable { get; } = [];

    /// <summary>The file that is on its way; null if there is none.</summary>
    public string? Arriving { get; private set; }

    /// <summary>Returns true for a name that cannot be read now.</summary>
    public Func<string, bool> FailsRead { get; set; } = _ => false;

    /// <summary>Returns true for a name that cannot be written now.</summary>
    public Func<string, bool> IsFull { get; set; } = _ => false;

    /// <summary>The time of each request.</summary>
    public TimeSpan Latency { get; set; } = Ms(20);

    /// <summary>The stored files in the order of their arrival, with their headers.</summary>
    public OrderedDictionary<string, (ClusterBackupInfo Cut, PointLink? Link)> Files { get; } = [];

    public string Folder { get; } = Directory.CreateDirectory(sim.PathOf(name)).FullName;

    public bool IsDown { get; set; }

    /// <summary>The share of the writes that are damaged, or whose answer is lost.</summary>
    public double FaultChance { get; set; }

    public string Location => "bucket";

    /// <summary>Notes that the cluster was put back to the time at which the store had only these files.</summary>
    public void RollBack(IEnumerable<string> known)
    {
        _forgotten.UnionWith(Files.Keys.Except(known));
        _used.IntersectWith(Files.Keys);
    }

    public async Task WriteAsync(string name, Stream source, CancellationToken cancellationToken)
    {
        if (_forgotten.Contains(name) && Files.ContainsKey(name))
            sim.Fail(Kept, $"{name} is replaced.");
        if (!_used.Add(name))
            sim.Fail(Chained, $"{name} is written twice.");
        using var bytes = new MemoryStream();
        await source.CopyToAsync(bytes, cancellationToken);
        Arriving = name;
        await ArriveAsync(cancellationToken);
        Arriving = null;
        if (IsFull(name))
            throw new IOException("The store is full.");
        bytes.Position = 0;
        using var header = new BackupReader(bytes) { TakesPoint = true };
        await header.ReadHeaderAsync(cancellationToken);
        var (content, fault) = (bytes.ToArray(), sim.Chance(FaultChance) ? sim.Pick("damaged", "unanswered") : null);
        if (fault == "damaged")
            content[^1] ^= 1;
        Store(name, content);
        if (name.EndsWith(".probe", StringComparison.Ordinal))
            return;
        Files[name] = (header.Manifest!, header.Point);
        if (header.Point is { } link)
            Usable.Add(link.Previous);
        else
            _backups.Add(name);
        sim.Count(header.Point is null ? "scheduled backups" : "points");
        sim.Detail($"{name} is stored {fault}");
        if (fault == "unanswered")
            throw new IOException("The answer of the store is lost.");
    }

    public async Task ReadAsync(string name, Stream destination, CancellationToken cancellationToken)
    {
        await ArriveAsync(cancellationToken);
        if (FailsRead(name))
            throw new IOException("The read has failed.");
        await destination.WriteAsync(Load(name), cancellationToken);
    }

    public async Task DeleteAsync(string name, CancellationToken cancellationToken)
    {
        await ArriveAsync(cancellationToken);

        // Retention keeps at least two backups with their points.
        var newer = _backups.Count - 1 - _backups.IndexOf($"{name.Split('.')[0]}.backup");
        if (Files.ContainsKey(name) && Usable.Contains(name) && newer < 2)
            sim.Fail(Kept, $"{name} is deleted, although only {newer} backups are newer.");
        var next = Files.FirstOrDefault(file => file.Value.Link?.Previous == name && !_forgotten.Contains(file.Key)).Key;
        if (Files.ContainsKey(name) && next is not null)
            sim.Fail(Chained, $"{name} is deleted, although {next} follows it.");
        Files.Remove(name);
        File.Delete(Path.Combine(Folder, name));
    }

    // Each file changes in one step of the simulation.
    private void Store(string file, byte[] content) => File.WriteAllBytes(Path.Combine(Folder, file), content);

    private byte[] Load(string file) => File.ReadAllBytes(Path.Combine(Folder, file));

    private async Task ArriveAsync(CancellationToken cancellationToken)
    {
        await Task.Delay(Latency, cancellationToken);
        if (IsDown)
            throw new IOException("The store is down.");
    }
}
