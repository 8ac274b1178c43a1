namespace Orleans.Replication.Simulator;

/// <summary>
/// The log files of one machine. They are real files, together with the old content of all that is not flushed yet.
/// A power loss or a failed flush puts some of the old sectors back.
/// </summary>
internal sealed class LogFiles(Simulation sim, Disk disk)
{
    private const int SectorBytes = 512;

    /// <summary>By the number of the file. The oldest write comes first.</summary>
    private readonly Dictionary<long, Unflushed> _unflushed = [];
    private ILogDisk? _files;

    /// <summary>The writes of all ledgers that were ever flushed to this disk.</summary>
    public HashSet<Mark> FlushedMarks { get; } = [];

    /// <summary>The votes that were ever flushed to this disk.</summary>
    public Votes Votes { get; } = new(sim);

    /// <summary>Returns the files as a process sees them.</summary>
    public ILogDisk Open(ILogDisk files, SimProcess process) => new View(this, _files = files, process);

    public void LoseUnflushed()
    {
        foreach (var number in _files?.List().Where(_unflushed.ContainsKey) ?? [])
        {
            using var file = _files!.Open(number);
            Lose(file, _unflushed[number]);
        }
    }

    public void Forget() => _unflushed.Clear();

    private Disk Disk => disk;

    private Unflushed UnflushedOf(long number) =>
        _unflushed.TryGetValue(number, out var known) ? known : _unflushed[number] = new Unflushed();

    private void Lose(ILogFile file, Unflushed unflushed)
    {
        var chance = sim.Pick(1, 1, 0.5, 0.1);
        foreach (var (offset, old) in Enumerable.Reverse(unflushed.Writes))
        {
            for (var done = 0; done < old.Length;)
            {
                var count = Math.Min(SectorBytes - (int)((offset + done) % SectorBytes), old.Length - done);
                if (sim.Chance(chance))
                    file.Write(old.AsSpan(done, count), offset + done);
                done += count;
            }
        }

        // The marks stay: their sectors may have survived, and the next start flushes them.
        unflushed.Writes.Clear();
        unflushed.Votes.Clear();
    }

    private sealed class Unflushed
    {
        public List<(long Offset, byte[] Old)> Writes { get; } = [];

        public List<Mark> Marks { get; } = [];

        public List<Vote> Votes { get; } = [];

        public void Clear()
        {
            Votes.Clear();
            Writes.Clear();
            Marks.Clear();
        }
    }

    private sealed class View(LogFiles owner, ILogDisk files, SimProcess process) : ILogDisk
    {
        public IReadOnlyList<long> List() => files.List();

        public ILogFile Open(long number) => new LogFile(owner, files.Open(number), owner.UnflushedOf(number), process);

        public ILogFile Create(long number, int bytes, bool writesZeros)
        {
            owner.Disk.Access(needsSpace: true);
            owner._unflushed.Remove(number);
            return new LogFile(owner, files.Create(number, bytes, writesZeros), owner.UnflushedOf(number), process);
        }

        public void Rename(long from, long to)
        {
            files.Rename(from, to);
            owner._unflushed[to] = owner.UnflushedOf(from);
            owner._unflushed.Remove(from);
        }

        public void Delete(long number)
        {
            files.Delete(number);
            owner._unflushed.Remove(number);
        }
    }

    private sealed class LogFile(LogFiles owner, ILogFile file, Unflushed unflushed, SimProcess process) : ILogFile
    {
        private readonly Action _forget = process.OnKill(file.Dispose);

        public long Length => file.Length;

        public int Read(Span<byte> destination, long offset) => file.Read(destination, offset);

        public void Write(ReadOnlySpan<byte> source, long offset)
        {
            owner.Disk.Access(needsSpace: owner.Disk.Fault == DiskFault.Full && offset + source.Length > file.Length);
            if (unflushed.Writes is not [.., var last] || last.Offset != offset || last.Old.Length != source.Length)
            {
                var old = new byte[source.Length];
                file.Read(old, offset);
                unflushed.Writes.Add((offset, old));
            }

            Mark.Find(source, unflushed.Marks);
            Vote.Find(source, unflushed.Votes);
            file.Write(source, offset);
        }

        public void Flush()
        {
            // A process that is killed during its write does not reach the flush.
            if (process.IsDead)
                throw new IOException("The process was killed.");
            try
            {
                owner.Disk.Access(needsSpace: false);
            }
            catch (IOException)
            {
                owner.Lose(file, unflushed);
                throw;
            }

            owner.FlushedMarks.UnionWith(unflushed.Marks);
            unflushed.Votes.ForEach(vote => owner.Votes.Add(process.Machine!, vote));
            unflushed.Clear();
        }

        public void Dispose()
        {
            _forget();
            file.Dispose();
        }
    }
}
