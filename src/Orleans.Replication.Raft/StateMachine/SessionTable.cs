using System.Buffers.Binary;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// The sessions of a group, which the leader keeps in memory to run commands. Their records are part of the replicated state. Sessions expire only when a new session is opened:
/// then all sessions end that were inactive for longer than the group's session timeout. The options of a single member are not used.
/// </summary>
internal sealed class SessionTable(StateStore store, SettingsTable settings, UnappliedChanges? earlier = null)
{
    private readonly Dictionary<ulong, Session> _sessions = [];

    /// <summary>The results in the current entry. Earlier ones are read from the state, because they may not fit into memory.</summary>
    private readonly Dictionary<(ulong Session, ulong Sequence), CommandResult> _unapplied = [];

    /// <summary>The sessions with commands in the current entry.</summary>
    private readonly HashSet<ulong> _active = [];

    /// <summary>Loads the sessions from the state.</summary>
    public void Load()
    {
        _sessions.Clear();
        foreach (var (key, value) in store.Scan(StateKeys.Sessions.ToArray()))
            _sessions[StateKeys.SessionOf(key)] = Session.Decode(value);
        foreach (var (key, _) in store.Scan(StateKeys.Results.ToArray()))
            _sessions[StateKeys.SessionOf(key)].Results.Add(StateKeys.SequenceOf(key));
    }

    /// <summary>Opens a session, and ends all expired sessions.</summary>
    public void Open(ulong id, DateTimeOffset now, StateBatch batch)
    {
        foreach (var (expired, session) in _sessions.Where(s => now - s.Value.LastActive > settings.Current?.SessionTimeout).ToList())
        {
            foreach (var sequence in session.Results)
                batch.Set(StateKeys.Result(expired, sequence), null);
            batch.Set(StateKeys.Session(expired), null);
            _sessions.Remove(expired);
        }

        var opened = new Session { LastActive = now };
        _sessions[id] = opened;
        batch.Set(StateKeys.Session(id), opened.Encode());
    }

    /// <summary>Adjusts the sessions after an operator has moved the group's time back. No session may have a last activity in the future, because it would expire too late.</summary>
    public void SetBack(DateTimeOffset now, StateBatch batch)
    {
        foreach (var (id, session) in _sessions.Where(s => s.Value.LastActive > now))
        {
            session.LastActive = now;
            batch.Set(StateKeys.Session(id), session.Encode());
        }

        batch.Accept();
    }

    /// <summary>Finds a session; null if it does not exist or has ended.</summary>
    public Session? Find(ulong id) => _sessions.GetValueOrDefault(id);

    /// <summary>Returns a result that is listed in <see cref="Session.Results"/>.</summary>
    public CommandResult ResultOf(ulong id, ulong sequence)
    {
        if (_unapplied.TryGetValue((id, sequence), out var result))
            return result;
        var key = StateKeys.Result(id, sequence);
        return StoredResult.Decode((earlier is not null && earlier.TryGet(key, out var kept) ? kept : store.Get(key))?.Whole()
            ?? throw new InvalidOperationException($"The state does not contain result {sequence} of session {id}."));
    }

    /// <summary>Keeps the results of the current entry for the commands that run before it is applied.</summary>
    public void KeepResults(long index)
    {
        foreach (var ((id, sequence), result) in _unapplied)
            earlier!.Add(index, StateKeys.Result(id, sequence), StoredResult.Encode(result));
    }

    /// <summary>Writes the record of each session with commands in the current entry, once for all of them.</summary>
    public void WriteActive(StateBatch batch)
    {
        foreach (var id in _active)
        {
            if (Find(id) is { } session)
                batch.Set(StateKeys.Session(id), session.Encode());
        }

        _active.Clear();
    }

    /// <summary>Called when an entry is complete.</summary>
    public void EndEntry() => _unapplied.Clear();

    /// <summary>Deletes the results of commands that the proposer has finished.</summary>
    public static void RaiseFloor(ulong id, Session session, ulong floor, StateBatch batch)
    {
        if (floor <= session.Floor)
            return;
        foreach (var finished in session.FinishedBelow(floor))
        {
            session.Results.Remove(finished);
            batch.Set(StateKeys.Result(id, finished), null);
        }

        session.Floor = floor;
    }

    /// <summary>Stores a result, so that a retry of the command returns it. The result's record is written together with the command's effect.</summary>
    public void Record(ulong id, Session session, ulong sequence, in CommandResult result, DateTimeOffset now)
    {
        session.LastActive = now;
        session.Results.Add(sequence);
        _unapplied[(id, sequence)] = result;
        _active.Add(id);
    }
}

/// <summary>The data that every replica stores about one proposer, so that each of its commands is applied only once (SAFETY 7).</summary>
internal sealed class Session
{
    public const int EncodedBytes = 2 * sizeof(long);

    /// <summary>The group's time at the session's last command.</summary>
    public DateTimeOffset LastActive { get; set; }

    /// <summary>All commands with a lower sequence number are finished. If such a command arrives again, it is not applied. This value never decreases.</summary>
    public ulong Floor { get; set; }

    /// <summary>The sequence numbers at or above the floor that have a stored result.</summary>
    public HashSet<ulong> Results { get; } = [];

    /// <summary>
    /// Returns the sequence numbers below a new floor whose results are still stored. Usually, few numbers lie between the old and the new floor. So the method checks these
    /// numbers instead of searching all results.
    /// </summary>
    public IEnumerable<ulong> FinishedBelow(ulong floor)
    {
        if (floor - Floor > (ulong)Results.Count)
            return [.. Results.Where(sequence => sequence < floor).Order()];
        var finished = new List<ulong>();
        for (var sequence = Floor; sequence < floor; sequence++)
        {
            if (Results.Contains(sequence))
                finished.Add(sequence);
        }

        return finished;
    }

    public byte[] Encode()
    {
        var encoded = new byte[EncodedBytes];
        BinaryPrimitives.WriteInt64LittleEndian(encoded, LastActive.UtcTicks);
        BinaryPrimitives.WriteUInt64LittleEndian(encoded.AsSpan(sizeof(long)), Floor);
        return encoded;
    }

    public static Session Decode(ReadOnlySpan<byte> encoded) => new()
    {
        LastActive = new DateTimeOffset(BinaryPrimitives.ReadInt64LittleEndian(encoded), TimeSpan.Zero),
        Floor = BinaryPrimitives.ReadUInt64LittleEndian(encoded[sizeof(long)..]),
    };
}

/// <summary>The format of a result in the state: <c>status u8, version i64, payload</c>.</summary>
internal static class StoredResult
{
    public const int HeaderBytes = 1 + sizeof(long);

    public static byte[] Encode(in CommandResult result)
    {
        var encoded = new byte[HeaderBytes + result.Payload.Length];
        encoded[0] = (byte)result.Status;
        BinaryPrimitives.WriteInt64LittleEndian(encoded.AsSpan(1), result.Version);
        result.Payload.Span.CopyTo(encoded.AsSpan(HeaderBytes));
        return encoded;
    }

    public static CommandResult Decode(ReadOnlyMemory<byte> encoded) => new(
        (CommandStatus)encoded.Span[0],
        BinaryPrimitives.ReadInt64LittleEndian(encoded.Span[1..]),
        encoded[HeaderBytes..]);
}
