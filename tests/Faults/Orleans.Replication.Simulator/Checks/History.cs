namespace Orleans.Replication.Simulator;

/// <summary>
/// The one history of a group's ledger. Checks every change on every replica, and every answer to a client, against it.
/// </summary>
internal sealed class History(Simulation sim, string group)
{
    /// <summary>The writes in the order of their numbers, each with the index of its command.</summary>
    private readonly List<(long Id, long Version)> _applied = [];
    private readonly Dictionary<long, long> _numbers = [];
    private readonly HashSet<long> _refused = [];

    public string Group => group;

    /// <summary>The last number that a replica has applied.</summary>
    public long Last => _applied.Count;

    /// <summary>The highest number that a client has received. A call that begins now must not return an older one.</summary>
    public long Seen { get; private set; }

    /// <summary>The highest version of all writes, also of those that a restore has lost.</summary>
    public long HighestVersion { get; private set; }

    /// <summary>The version of the first write after the last <see cref="Restore"/>; 0 before that write.</summary>
    public long FirstNewVersion { get; private set; }

    /// <summary>The number of disks that must have flushed a write before it is applied: the smallest possible majority.</summary>
    public int MinCopies { get; set; } = 1;

    /// <summary>The bytes of all writes so far. A member may have to receive them all again.</summary>
    public long WrittenBytes { get; private set; }

    /// <summary>Returns the id of a new write. Ids are unique in all groups.</summary>
    public long BeginWrite(int bytes)
    {
        WrittenBytes += bytes + 200;
        sim.Count("writes begun");
        return sim.Counts["writes begun"];
    }

    /// <summary>True if a replica has applied this write.</summary>
    public bool Contains(long id) => _numbers.ContainsKey(id);

    /// <param name="previous">The number that this replica has reported or loaded before.</param>
    public void OnApplied(Machine machine, Mark mark, long version, long previous)
    {
        if (mark.Number != previous + 1)
            Fail(Rules.Watches, $"{machine} reports change {mark.Number} after {previous}.");
        else if (mark.Number <= Last)
            RequireKnown(Rules.OneHistory, machine, mark);
        else if (mark.Number > Last + 1)
            Fail(Rules.OneHistory, $"{machine} applies number {mark.Number}, but the history ends at {Last}.");
        else
            Append(mark, version);
    }

    /// <param name="seenBefore"><see cref="Seen"/> when the call began.</param>
    public void OnAcknowledged(Machine machine, Mark mark, long seenBefore)
    {
        RequireKnown(Rules.ExactlyOnce, machine, mark);
        if (mark.Number <= seenBefore)
            Fail(Rules.Linearizable, $"A write on {machine} got number {mark.Number}, but {seenBefore} was seen before it began.");
        See(mark.Number, "writes");
    }

    /// <summary>Called when a write has failed with the promise that nothing was written.</summary>
    public void OnRefused(long id)
    {
        _refused.Add(id);
        if (_numbers.TryGetValue(id, out var number))
            Fail(Rules.ExactlyOnce, $"Write {id} was refused, but has number {number}.");
    }

    /// <inheritdoc cref="OnAcknowledged"/>
    public void OnRead(Machine machine, string kind, long number, long seenBefore)
    {
        if (number < seenBefore || number > Last)
            Fail(Rules.Linearizable, $"A {kind} on {machine} returned {number}, but {seenBefore} was seen before it began.");
        See(number, "reads");
    }

    /// <summary>Checks a record that a client has found in a state or an answer.</summary>
    public void RequireKnown(string rule, Machine machine, Mark mark)
    {
        var known = mark.Number >= 1 && mark.Number <= Last ? _applied[(int)mark.Number - 1].Id : 0;
        if (known != mark.Id)
            Fail(rule, $"{machine} has write {mark.Id} as number {mark.Number}, but the history has write {known} there.");
    }

    /// <summary>Goes back to a backup with this number of commands. All processes must have ended.</summary>
    public void Restore(long commands)
    {
        _applied.RemoveAll(write => write.Version > commands);
        (Seen, FirstNewVersion) = (Last, 0);
    }

    private void Append(Mark mark, long version)
    {
        _applied.Add((mark.Id, version));
        (HighestVersion, FirstNewVersion) = (Math.Max(HighestVersion, version), FirstNewVersion == 0 ? version : FirstNewVersion);
        if (!_numbers.TryAdd(mark.Id, mark.Number))
            Fail(Rules.ExactlyOnce, $"Write {mark.Id} has the numbers {_numbers[mark.Id]} and {mark.Number}.");
        if (_refused.Contains(mark.Id))
            Fail(Rules.ExactlyOnce, $"Write {mark.Id} was refused, but has number {mark.Number}.");
        var copies = sim.Machines.Count(machine => machine.Disk.Log.FlushedMarks.Contains(mark));
        if (copies < MinCopies)
            Fail(Rules.Flushed, $"Write {mark.Id} is applied, but is on {copies} disks only.");
    }

    private void See(long number, string kind)
    {
        Seen = Math.Max(Seen, number);
        sim.Scheduler.Mix(number);
        sim.Count(kind);
    }

    private void Fail(string rule, string text) => sim.Fail(rule, $"{group}: {text}");
}
