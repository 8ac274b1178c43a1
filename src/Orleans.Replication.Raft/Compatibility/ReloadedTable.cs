using System.Reflection.Emit;
using Microsoft.Extensions.Logging;

namespace Orleans.Replication.Raft;

/// <summary>
/// Runs a table that updates its own memory in <see cref="IReplicatedTable.Apply"/>. That was correct in the first
/// release, where every replica ran every command. Now only the leader runs a command, and it may never be committed.
/// So this wrapper resets and loads the table whenever its memory may differ from the records. Otherwise a new leader
/// would write records from stale memory.
/// </summary>
/// <remarks>The table is called by one thread at a time, as the first release promised.</remarks>
internal sealed partial class ReloadedTable(IReplicatedTable table) : IReplicatedTable
{
    private const string CacheKey = "$" + nameof(ReloadedTable);

    private readonly Lock _gate = new();

    /// <summary>The committed records. The reader that <see cref="Load"/> receives always reads the current ones.</summary>
    private IStateReader? _records;

    /// <summary>
    /// Identifies the sequence of commands that the memory follows; null if there is none. It is also in the leader's
    /// cache, which is dropped together with uncommitted commands, and in the note of each command.
    /// </summary>
    private byte[]? _run;

    /// <summary>The last command that may have changed the memory and is not known to be committed; 0 if there is none.</summary>
    private long _uncommitted;

    /// <summary>True if a committed change is missing in the memory.</summary>
    private bool _isStale;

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
            LogReloaded(logger, tables[i].Name, group.Name);
            tables[i] = new ReloadedTable(tables[i]);
        }

        return tables;
    }

    /// <summary>True if the type has code in <c>Reset</c>, and does not implement <c>Changed</c>.</summary>
    public static bool IsNeededFor(Type type)
    {
        var map = type.GetInterfaceMap(typeof(IReplicatedTable));
        var changed = map.TargetMethods[Array.FindIndex(map.InterfaceMethods, method => method.Name == nameof(Changed))];
        var reset = map.TargetMethods[Array.FindIndex(map.InterfaceMethods, method => method.Name == nameof(Reset))];
        if (changed.DeclaringType != typeof(IReplicatedTable) || reset.DeclaringType == typeof(IReplicatedTable))
            return false;

        // The first release required Reset, so a table without memory has an empty one.
        return reset.GetMethodBody()?.GetILAsByteArray() is not { } code
            || code.Any(instruction => instruction != OpCodes.Nop.Value && instruction != OpCodes.Ret.Value);
    }

    public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
    {
        lock (_gate)
        {
            if (_isStale || !context.Cache.TryGetValue(CacheKey, out var cached) || cached != _run)
            {
                // The transaction includes the earlier commands of this entry, which are not committed yet.
                (_run, _uncommitted) = (null, context.Index);
                table.Reset();
                table.Load(state);
                context.Cache[CacheKey] = _run = Guid.NewGuid().ToByteArray();
            }

            try
            {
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
        }
    }

    public string Describe(in Command command) => table.Describe(command);

    public bool RunsOnFullDisk(ReadOnlySpan<byte> key, ReadOnlyMemory<byte> payload) => table.RunsOnFullDisk(key, payload);

    public void Changed(in RecordChange change)
    {
        lock (_gate)
        {
            if (_run is null || !change.Note.Span.SequenceEqual(_run))
                _isStale = true;
            else if (change.Version == _uncommitted)
                _uncommitted = 0;
        }
    }

    /// <summary>Does nothing: <see cref="Load"/> always follows, and resets the table under the same lock.</summary>
    public void Reset()
    {
    }

    public void Load(IStateReader state)
    {
        lock (_gate)
        {
            _records = state;
            LoadCommitted();
        }
    }

    public void Applied(long lastCommand)
    {
        lock (_gate)
        {
            if (_isStale || _uncommitted != 0)
                LoadCommitted();
            table.Applied(lastCommand);
        }
    }

    private void LoadCommitted()
    {
        (_run, _uncommitted, _isStale) = (null, 0, false);
        table.Reset();
        table.Load(_records!);
    }

    [LoggerMessage(
        Level = LogLevel.Warning,
        Message = "Table '{Table}' of group '{Group}' implements Reset, but not Changed. Apply runs only on the leader, so "
            + "the table is reset and loaded after each change. To avoid this cost, update its memory in Changed.")]
    private static partial void LogReloaded(ILogger logger, string table, string group);
}
