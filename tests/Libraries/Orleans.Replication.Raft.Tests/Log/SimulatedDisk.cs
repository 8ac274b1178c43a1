namespace Orleans.Replication.Raft.Tests.Log;

/// <summary>A simulated disk that can stop at any step. Flushed data is kept. For all other data, each sector contains its flushed version or any later version.</summary>
internal sealed class SimulatedDisk(Random random) : ILogDisk
{
    private const int SectorBytes = 512;

    private readonly Lock _gate = new();
    private readonly SortedDictionary<long, SimulatedFile> _files = [];

    /// <summary>The number of steps until the machine stops.</summary>
    public int StepsLeft { get; set; } = int.MaxValue;

    public bool HasStopped => StepsLeft <= 0;

    public IReadOnlyList<long> List() => [.. _files.Keys];

    public ILogFile Open(long number) => _files[number];

    public ILogFile Create(long number, int bytes, bool writesZeros)
    {
        lock (_gate)
        {
            var file = new SimulatedFile(this);
            if (!Step())
            {
                // The name, the length and the content can reach the disk in any order.
                if (random.Next(2) == 0)
                    _files[number] = file;
                file.Resize(random.Next(bytes));
                throw new MachineStoppedException();
            }

            file.Resize(bytes);
            return _files[number] = file;
        }
    }

    public void Rename(long from, long to) => AllOrNothing(() =>
    {
        _files[to] = _files[from];
        _files.Remove(from);
    });

    public void Delete(long number) => AllOrNothing(() => _files.Remove(number));

    /// <summary>Starts the machine again.</summary>
    public void Restart()
    {
        lock (_gate)
        {
            foreach (var file in _files.Values)
                file.LoseWhatWasNotFlushed();
            StepsLeft = int.MaxValue;
        }
    }

    private bool Step() => --StepsLeft > 0;

    private void AllOrNothing(Action change)
    {
        lock (_gate)
        {
            var goesOn = Step();
            if (goesOn || (StepsLeft == 0 && random.Next(2) == 0))
                change();
            if (!goesOn)
                throw new MachineStoppedException();
        }
    }

    private sealed class SimulatedFile(SimulatedDisk disk) : ILogFile
    {
        private readonly Dictionary<int, List<byte[]>> _unflushed = [];
        private byte[] _content = [];

        public long Length => _content.Length;

        public int Read(Span<byte> destination, long offset)
        {
            lock (disk._gate)
            {
                var count = (int)Math.Clamp(_content.Length - offset, 0, destination.Length);
                _content.AsSpan((int)offset, count).CopyTo(destination);
                return count;
            }
        }

        public void Write(ReadOnlySpan<byte> source, long offset)
        {
            lock (disk._gate)
            {
                if (disk.HasStopped)
                    throw new MachineStoppedException();
                if (offset + source.Length > _content.Length)
                    Resize((int)offset + source.Length);
                for (var sector = (int)offset / SectorBytes; sector * SectorBytes < offset + source.Length; sector++)
                {
                    if (!_unflushed.TryGetValue(sector, out var versions))
                        _unflushed.Add(sector, versions = []);
                    versions.Add(SectorOf(sector).ToArray());
                }

                source.CopyTo(_content.AsSpan((int)offset));
                if (!disk.Step())
                    throw new MachineStoppedException();
            }
        }

        public void Flush()
        {
            lock (disk._gate)
            {
                if (disk.HasStopped || !disk.Step())
                    throw new MachineStoppedException();
                _unflushed.Clear();
            }
        }

        public void LoseWhatWasNotFlushed()
        {
            foreach (var (sector, versions) in _unflushed.OrderBy(each => each.Key))
            {
                var survivor = disk.NextOf(versions.Count + 1);
                if (survivor < versions.Count)
                    versions[survivor].CopyTo(SectorOf(sector));
            }

            _unflushed.Clear();
        }

        public void Resize(int bytes) => Array.Resize(ref _content, bytes);

        public void Dispose()
        {
        }

        private Span<byte> SectorOf(int sector) => _content.AsSpan(sector * SectorBytes, Math.Min(SectorBytes, _content.Length - (sector * SectorBytes)));
    }

    private int NextOf(int count) => random.Next(count);
}

/// <summary>The machine has stopped, as after a power failure.</summary>
internal sealed class MachineStoppedException() : IOException("The machine has stopped.");
