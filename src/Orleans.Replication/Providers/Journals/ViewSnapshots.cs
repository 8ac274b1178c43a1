using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using Orleans.EventSourcing;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Serialization;

namespace Orleans.Replication.Providers.Journals;

/// <summary>
/// Reads and writes the snapshot of one activation's view (<see cref="StoredViewAttribute"/>). A snapshot only saves time, so a
/// failure is logged, and the events are used. Runs on the activation's scheduler.
/// </summary>
/// <param name="mayWrite">False before the cluster version has snapshots.</param>
[SuppressMessage("Design", "CA1031", Justification = "The serializer runs application code, and no failure may reach the grain.")]
internal sealed class ViewSnapshots<TView>(
    StoredViewAttribute settings, Journal journal, Serializer<TView> serializer, RecordedTypes members, Func<bool> mayWrite,
    ILogConsistencyProtocolServices services)
{
    private JournalPosition _stored;
    private long _every = settings.Every;
    private Task _writing = Task.CompletedTask;

    /// <summary>The attribute of the view; null if it has none.</summary>
    public static StoredViewAttribute? Settings { get; } = typeof(TView).GetCustomAttribute<StoredViewAttribute>();

    /// <summary>Names the code that has built a view.</summary>
    private string Builder => $"{typeof(TView)} {settings.Version}";

    /// <summary>The key under which the members of the view are noted.</summary>
    private byte[] Noted => RecordedTypes.KeyOf((services.GrainId, "(view)"));

    /// <summary>Returns the snapshot, and its position without a version; null if there is no usable one.</summary>
    /// <exception cref="ReplicationException">The group did not answer.</exception>
    public async Task<(TView View, JournalPosition Position)?> ReadAsync()
    {
        var record = await journal.ReadViewAsync().ConfigureAwait(true);
        try
        {
            var view = record is null ? default : JournalView.Decode(record.Value);
            if (view.Builder != Builder)
                return null;
            var value = serializer.Deserialize(view.Bytes) ?? throw new InvalidDataException("The view is null.");
            members.Check(typeof(TView), new(view.Bytes), Noted);
            return (value, _stored = new(view.Incarnation, view.Count, Version: 0));
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            services.CaughtException("Reading the snapshot of the view", error);
            return null;
        }
    }

    /// <summary>Starts to store a complete view, if enough events have passed.</summary>
    public void Offer(TView view, JournalPosition position)
    {
        var since = position.Count - (position.Incarnation == _stored.Incarnation ? _stored.Count : 0);
        if (since >= _every && _writing.IsCompleted && mayWrite())
            _writing = WriteAsync(view, _stored = position);
    }

    /// <summary>Serializes the view before its first wait, so later events cannot change it.</summary>
    private async Task WriteAsync(TView view, JournalPosition position)
    {
        try
        {
            using var bytes = new FieldWriter();
            var size = Nesting.Serialize(serializer, view, bytes, "The view of", default);
            bytes.Rest(members.SuffixOf(typeof(TView), bytes.WrittenMemory.Span, size.NamesTypes, Noted));
            await journal.WriteViewAsync(new(position.Incarnation, position.Count, Builder, bytes.WrittenMemory)).ConfigureAwait(true);
        }
        catch (Exception error) when (error is ReplicationUnavailableException or ReplicationOutcomeUnknownException)
        {
            // The next snapshot follows.
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // Probably the view is too large for a command, and stays so.
            _every *= 2;
            services.CaughtException("Storing a snapshot of the view", error);
        }
    }
}
