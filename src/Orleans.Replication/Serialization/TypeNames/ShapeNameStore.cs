using System.Text;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Serialization.Shapes;

namespace Orleans.Replication.Serialization.TypeNames;

/// <summary>Keeps the notes of member names in the <see cref="TypeNameTable"/>. Thread-safe.</summary>
/// <remarks>
/// Nobody removes a note, because a backup or a grain that is never called can still have a record of its shape. So their
/// size is limited. The limit also protects silos of 0.3.0, which read the whole table at their start, and copy it into
/// each export.
/// </remarks>
internal sealed partial class ShapeNameStore(
    TypeNameClient table, LifecycleLoops loops, [SiloClock] TimeProvider time, ILogger logger)
    : IShapeNameStore, IDisposable
{
    public const int MaxBytes = 512 << 10;

    /// <summary>Keeps a grain type whose state names are made at run time from taking the room of all others.</summary>
    public const int MaxNotesOfType = 256;

    private const int MaxNoteBytes = 32 << 10;

    /// <summary>The name of a class cannot start with it.</summary>
    private const string Prefix = "?members ";

    private readonly CancellationTokenSource _stopping = new();
    private readonly Lock _lock = new();
    private readonly List<TypeAlias> _waiting = [];
    private bool _hasWarned;

    /// <inheritdoc/>
    public bool IsRemote => table.IsRemote;

    public static bool IsNote(TypeAlias pair) => pair.Name.StartsWith(Prefix, StringComparison.Ordinal);

    public static string NameOf(string grainType, string stateName) => $"{Prefix}{grainType}/{stateName}";

    /// <inheritdoc/>
    public async Task<IReadOnlyList<string>> ReadAsync(string grainType, string stateName)
    {
        List<TypeAlias>? notes = null;
        await RepeatAsync(async () =>
        {
            notes = await table.ReadOwnCopyAsync(
                TypeNameTable.Prefix(NameOf(grainType, stateName)), _stopping.Token).ConfigureAwait(false);
        }).ConfigureAwait(false);
        return notes?.ConvertAll(note => note.Alias) ?? [];
    }

    /// <inheritdoc/>
    public void Add(string grainType, string stateName, string note)
    {
        lock (_lock)
        {
            _waiting.Add(new(NameOf(grainType, stateName), note));
            if (_waiting.Count > 1)
                return;
        }

        // The caller may be the leader's loop.
        _ = Task.Run(
            () => loops.Run("noting of member names", _ => AddWaitingAsync(), _stopping.Token), CancellationToken.None);
    }

    /// <remarks>The source has no timer, and running tasks still ask it for its token. So it is only cancelled.</remarks>
    public void Dispose() => _stopping.Cancel();

    private static int SizeOf(TypeAlias note) => Encoding.UTF8.GetByteCount(note.Name) + Encoding.UTF8.GetByteCount(note.Alias);

    private static string TypeOf(TypeAlias note) => note.Name.Split('/')[0];

    /// <summary>
    /// Runs while a note waits. A note leaves the list only after it is stored, so that no second run starts.
    /// </summary>
    private async Task AddWaitingAsync()
    {
        while (true)
        {
            TypeAlias[] batch;
            lock (_lock)
                batch = [.. _waiting];
            await RepeatAsync(() => StoreAsync(batch)).ConfigureAwait(false);
            lock (_lock)
            {
                _waiting.RemoveRange(0, batch.Length);
                if (_waiting.Count == 0)
                    return;
            }
        }
    }

    private async Task StoreAsync(TypeAlias[] batch)
    {
        var pairs = await table.ReadOwnCopyAsync([], _stopping.Token).ConfigureAwait(false);
        var stored = pairs.FindAll(IsNote);
        var (bytes, ofType, added) = (stored.Sum(SizeOf), stored.CountBy(TypeOf).ToDictionary(), new List<TypeAlias>());
        foreach (var note in batch.Except(stored))
        {
            var (size, count) = (SizeOf(note), ofType.GetValueOrDefault(TypeOf(note)));
            if (size <= MaxNoteBytes && bytes + size <= MaxBytes && count < MaxNotesOfType)
            {
                (bytes, ofType[TypeOf(note)]) = (bytes + size, count + 1);
                added.Add(note);
            }
            else if (!_hasWarned)
            {
                _hasWarned = true;
                LogFull(note.Name[Prefix.Length..].ReplaceLineEndings(" "), MaxBytes, MaxNoteBytes, MaxNotesOfType);
            }
        }

        await table.AddAsync(added, _stopping.Token).ConfigureAwait(false);
    }

    private async Task RepeatAsync(Func<Task> attempt)
    {
        var pauses = TypeNameClient.Pauses;
        for (var pause = pauses.First; !_stopping.IsCancellationRequested; pause = pauses.After(pause))
        {
            try
            {
                await attempt().ConfigureAwait(false);
                return;
            }
            catch (Exception error) when (error is ReplicationException and not ReplicationConfigurationException)
            {
                LogFailed(error);
            }
            catch (Exception error)
                when (error is ReplicationException or ArgumentException or InvalidOperationException or OperationCanceledException)
            {
                // The names are too long, or this process cannot use the group, or it stops. Another attempt would end
                // the same.
                LogFailed(error);
                return;
            }

            await Task.Delay(pause, time, _stopping.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    [LoggerMessage(Level = LogLevel.Warning,
        Message = "The member names of '{State}' are not recorded in the catalog. The limits are {Bytes} bytes in all, "
            + "{NoteBytes} bytes for one class, and "
            + "{Notes} records for one grain type. Without a record, not every moved member is detected.")]
    private partial void LogFull(string state, int bytes, int noteBytes, int notes);

    [LoggerMessage(Level = LogLevel.Debug, Message = "The member names in the catalog could not be read or stored")]
    private partial void LogFailed(Exception exception);
}
