using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using Orleans.EventSourcing;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.RoundTrips;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Serialization;

namespace Orleans.Replication.Providers.Journals;

/// <summary>A stored view.</summary>
/// <param name="Position">Has no version.</param>
/// <param name="OtherBuilder">The <see cref="JournalView.Builder"/>, if it is other code of the same version. Null for this code.</param>
internal sealed record ViewSnapshot<TView>(TView View, JournalPosition Position, string? OtherBuilder);

/// <summary>
/// Reads and writes the snapshot of one activation's view (<see cref="StoredViewAttribute"/>). A snapshot only saves time, so a
/// failure is logged, and the events are used. Runs on the activation's scheduler.
/// </summary>
/// <param name="code">The digest of the <see cref="ViewCode"/>.</param>
[SuppressMessage("Design", "CA1031", Justification = "The serializer runs application code, and no failure may reach the grain.")]
internal sealed class ViewSnapshots<TView>(
    StoredViewAttribute settings, string code, Journal journal, Serializer serializer, RecordedTypes members,
    ViewWarnings warnings, ILogConsistencyProtocolServices services)
    where TView : class
{
    private readonly Serializer<TView> _writer = serializer.GetSerializer<TView>();
    private JournalPosition _stored;
    private long _every = settings.Every;
    private string? _otherBuilder;
    private Task _writing = Task.CompletedTask;

    /// <summary>The attribute of the view; null if it has none.</summary>
    public static StoredViewAttribute? Settings { get; } = typeof(TView).GetCustomAttribute<StoredViewAttribute>();

    private string Version => $"{typeof(TView)} {settings.Version}";

    /// <summary>Names the code that has built a view.</summary>
    private string Builder => $"{Version} {code}";

    /// <summary>The key under which the members of the view are noted.</summary>
    private byte[] Noted => RecordedTypes.KeyOf((services.GrainId, "(view)"));

    /// <summary>Returns the snapshot; null if there is no usable one.</summary>
    /// <exception cref="ReplicationException">The group did not answer.</exception>
    public async Task<ViewSnapshot<TView>?> ReadAsync()
    {
        var record = await journal.ReadViewAsync().ConfigureAwait(true);
        try
        {
            var view = record is null ? default : JournalView.Decode(record.Value);
            if (!$"{view.Builder} ".StartsWith($"{Version} ", StringComparison.Ordinal))
                return null;
            var value = Decode(view.Bytes);
            members.Check(typeof(TView), new(view.Bytes), Noted);
            var position = new JournalPosition(view.Incarnation, view.Count, Version: 0);
            if (view.Builder != Builder)
                return new(value, position, view.Builder);
            _stored = position;
            return new(value, position, OtherBuilder: null);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            services.CaughtException("Reading the snapshot of the view", error);
            return null;
        }
    }

    /// <summary>
    /// Reports that the view continues a snapshot of other code. Later snapshots name that code too. So the view is built anew
    /// once the events can be read.
    /// </summary>
    public void Continue(ViewSnapshot<TView> other, Exception cause)
    {
        _otherBuilder = other.OtherBuilder;
        _stored = other.Position;
        warnings.UsedUnchecked(typeof(TView), cause);
    }

    /// <summary>Starts to store a complete view, if enough events have passed.</summary>
    public void Offer(TView view, JournalPosition position)
    {
        var since = position.Count - (position.Incarnation == _stored.Incarnation ? _stored.Count : 0);
        if (since >= _every && _writing.IsCompleted)
            _writing = WriteAsync(view, _stored = position);
    }

    private TView Decode(ReadOnlyMemory<byte> bytes) =>
        BinaryDecoder.Decode<TView>(serializer.SessionPool, bytes) ?? throw new InvalidDataException("The view is null.");

    /// <summary>Serializes the view before its first wait, so later events cannot change it.</summary>
    private async Task WriteAsync(TView view, JournalPosition position)
    {
        try
        {
            using var bytes = new FieldWriter();
            var size = Nesting.Serialize(_writer, view, bytes, "The view of", default);
            var lost = OmittedFields.AreIn(view, size.NamesTypes) ? OmittedFields.FindLost(view, Decode(bytes.WrittenMemory)) : null;
            if (lost is not null)
            {
                // The field may be empty again later, but probably it is not.
                _every *= 2;
                warnings.NotStored(typeof(TView), lost);
                return;
            }

            var builder = _otherBuilder ?? Builder;
            bytes.Rest(members.SuffixOf(typeof(TView), bytes.WrittenMemory.Span, size.NamesTypes, Noted));
            await journal.WriteViewAsync(new(position.Incarnation, position.Count, builder, bytes.WrittenMemory)).ConfigureAwait(true);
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
