namespace Orleans.Replication.Raft.Tests.Divergence;

/// <summary>A state in a temporary folder, which is deleted at the end.</summary>
internal sealed class TemporaryState : IDisposable
{
    private readonly string _folder;

    public TemporaryState()
    {
        Folder = Directory.CreateTempSubdirectory("raft-state-").FullName;
        _folder = Path.Combine(Folder, "state");
        State = StateStore.Open(_folder);
    }

    /// <summary>The folder of the state. Tests can also store copies in it.</summary>
    public string Folder { get; }

    public StateStore State { get; private set; }

    public void Reopen()
    {
        State.Dispose();
        State = StateStore.Open(_folder);
    }

    /// <summary>Removes the hashes, so that the state looks like one of older software.</summary>
    public void ForgetDigests()
    {
        State.Dispose();
        var database = Database.Open(Path.Combine(_folder, "1"));
        using var batch = new RocksDbSharp.WriteBatch();
        foreach (var (key, _) in database.Scan(StateKeys.Position.ToArray()).Where(entry => StateKeys.IsFormerGroup(entry.Key)))
            batch.Delete(key.AsSpan());
        database.Write(batch);
        database.Flush();
        database.Release();
        State = StateStore.Open(_folder);
    }

    public void Dispose()
    {
        State.Dispose();
        Directory.Delete(Folder, recursive: true);
    }
}
