using System.Diagnostics;
using System.Reflection;
using System.Reflection.Emit;
using Microsoft.Extensions.Logging;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// Runs a table that updates its own memory in <see cref="IReplicatedTable.Apply"/>. That was correct in the first
/// release, where every replica ran every command. Now only the leader runs a command, and it may never be committed.
/// So this wrapper resets and loads the table whenever its memory may differ from the records. Otherwise a new leader
/// would write records from stale memory.
/// </summary>
/// <remarks>
/// The table is called by one thread at a time, as the first release promised. While a command runs for longer than
/// <see cref="RaftOptions.EvaluationTimeout"/>, other commands of this table fail, and the other tables continue.
/// </remarks>
internal sealed partial class ReloadedTable(IReplicatedTable table, TimeSpan evaluationTimeout) : IReplicatedTable
{
    private const string CacheKey = "$" + nameof(ReloadedTable);

    private readonly Lock _gate = new();

    /// <summary>False if the table only drops its memory. Then that is enough before its next command.</summary>
    private readonly bool _loads = Find(table.GetType(), nameof(Load)) is not null;

    /// <summary>The committed records. The reader that <see cref="Load"/> receives always reads the current ones.</summary>
    private IStateReader? _records;

    /// <summary>
    /// Identifies the sequence of commands that the memory follows; null if there is none. It is also in the leader's
    /// cache, which is dropped together with uncommitted commands, and in the note of each command.
    /// </summary>
    private byte[]? _run;

    /// <summary>The last command that may have changed the memory and is not known to be committed; 0 if there is none.</summary>
    private long _uncommitted;

    /// <summary>True if a committed change is missing in the memory. Also set without the lock.</summary>
    private volatile bool _isStale;

    /// <summary>The <see cref="Stopwatch"/> timestamp at which the running command began; 0 if no command runs.</summary>
    private long _runningSince;

    public string Name => table.Name;

    public bool DescribesCluster => table.DescribesCluster;

    /// <summary>Returns the tables of a group, and wraps those that keep memory but do not follow the changes.</summary>
    public static IReadOnlyList<IReplicatedTable> WrapWhereNeeded(RaftGroupOptions group, ILogger logger)
    {
        IReplicatedTable[] tables = [.. group.Tables];
        for (var i = 0; i < tables.Length; i++)
        {
            if (!IsNeededFor(tables[i].GetType()))
                continue;
            if (Find(tables[i].GetType(), nameof(Load)) is not null)
                LogReloaded(logger, tables[i].Name, group.Name);
            tables[i] = new ReloadedTable(tables[i], group.EvaluationTimeout);
        }

        return tables;
    }

    /// <summary>True if the type has code in <c>Reset</c>, and does not implement <c>Changed</c>.</summary>
    public static bool IsNeededFor(Type type)
    {
        if (Find(type, nameof(Changed)) is not null || Find(type, nameof(Reset)) is not { } reset)
            return false;

        // The first release required Reset, so a table without memory has an empty one.
        return reset.GetMethodBody()?.GetILAsByteArray() is not { } code
            || code.Any(instruction => instruction != OpCodes.Nop.Value && instruction != OpCodes.Ret.Value);
    }

    public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
    {
        if (!TryEnter())
            throw new InvalidOperationException($"An earlier command of table '{Name}' is still running.");
        try
        {
            Volatile.Write(ref _runningSince, Stopwatch.GetTimestamp());
            if (_isStale || !context.Cache.TryGetValue(CacheKey, out var cached) || cached != _run)
            {
                // The transaction includes the earlier commands of this entry, which are not committed yet.
                (_uncommitted, _isStale) = (context.Index, false);
                table.Reset();
                table.Load(state);
                context.Cache[CacheKey] = _run = Guid.NewGuid().ToByteArray();
            }

            var outcome = table.Apply(context, state);
            if (outcome.Accepted)
                _uncommitted = context.Index;
            return outcome with { Note = _run };
        }
        catch
        {
            (_run, _uncommitted) = (null, context.Index);
            throw;
        }
        finally
        {
            Volatile.Write(ref _runningSince, 0);
            _gate.Exit();
        }
    }

    public string Describe(in Command command) => table.Describe(command);

    public bool RunsOnFullDisk(ReadOnlySpan<byte> key, ReadOnlyMemory<byte> payload) => table.RunsOnFullDisk(key, payload);

    public void Changed(in RecordChange change)
    {
        if (!TryEnter())
            return;
        if (_run is null || !change.Note.Span.SequenceEqual(_run))
            _isStale = true;
        else if (change.Version == _uncommitted)
            _uncommitted = 0;
        _gate.Exit();
    }

    /// <summary>Does nothing: <see cref="Load"/> always follows, and resets the table under the same lock.</summary>
    public void Reset()
    {
    }

    public void Load(IStateReader state)
    {
        _records = state;
        if (!TryEnter())
            return;
        try
        {
            LoadCommitted();
        }
        finally
        {
            _gate.Exit();
        }
    }

    public void Applied(long lastCommand)
    {
        if (!TryEnter())
            return;
        try
        {
            if (_loads && (_isStale || _uncommitted != 0))
                LoadCommitted();
            table.Applied(lastCommand);
        }
        finally
        {
            _gate.Exit();
        }
    }

    /// <summary>Returns a table's own implementation of a method; null if it uses the default one.</summary>
    private static MethodInfo? Find(Type type, string name)
    {
        var map = type.GetInterfaceMap(typeof(IReplicatedTable));
        var method = map.TargetMethods[Array.FindIndex(map.InterfaceMethods, method => method.Name == name)];
        return method.DeclaringType == typeof(IReplicatedTable) ? null : method;
    }

    /// <summary>Takes the lock. Returns false, and marks the memory as stale, if a command holds it beyond its time limit.</summary>
    private bool TryEnter()
    {
        var running = Volatile.Read(ref _runningSince) is not 0 and var since ? Stopwatch.GetElapsedTime(since) : TimeSpan.Zero;
        if (_gate.TryEnter(running < evaluationTimeout ? evaluationTimeout - running : TimeSpan.Zero))
            return true;
        _isStale = true;
        return false;
    }

    private void LoadCommitted()
    {
        (_run, _uncommitted, _isStale) = (null, 0, false);
        table.Reset();
        table.Load(_records!);
    }

    [LoggerMessage(
        Level = LogLevel.Warning,
        Message = "Table '{Table}' of group '{Group}' implements Reset and Load, but not Changed. Apply runs only on the leader, so "
            + "the table is reset and loaded after each change. To avoid this cost, update its memory in Changed.")]
    private static partial void LogReloaded(ILogger logger, string table, string group);
}
