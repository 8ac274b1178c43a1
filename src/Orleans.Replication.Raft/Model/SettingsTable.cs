using System.Buffers;
using System.Buffers.Binary;
using Google.Protobuf;

namespace Orleans.Replication.Raft.Model;

/// <summary>
/// The table with the group's settings and the last correction of its time. Every group has this table in addition to the tables in its options. <see cref="Current"/> can be read
/// from any thread.
/// </summary>
internal sealed class SettingsTable : IReplicatedTable
{
    public const string TableName = "raft-settings";

    public static readonly byte[] RecordKey = "settings"u8.ToArray();

    private static readonly byte[] TimeKey = "time"u8.ToArray();

    private volatile RaftGroupSettings? _current;
    private DateTimeOffset? _correction;
    private bool _isChanged;

    /// <summary>Raised after the settings have changed, on the thread that applies log entries. Handlers must not block.</summary>
    public event Action? Changed;

    /// <summary>The group's settings; null until a leader has written them.</summary>
    public RaftGroupSettings? Current => _current;

    string IReplicatedTable.Name => TableName;

    /// <summary>Creates a command that replaces the settings if they still have the expected version. Version 0 means that there are no settings yet.</summary>
    public static Command Replace(RaftGroupSettings settings, long expectedVersion) => new(TableName, RecordKey, settings.Encode(), expectedVersion);

    /// <summary>Creates a command that sets the group's time, forward or back.</summary>
    public static Command SetTime(DateTimeOffset time)
    {
        var payload = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(payload, time.UtcTicks);
        return new(TableName, TimeKey, payload);
    }

    /// <summary>Returns the time that an accepted command has set; null for any other command. The leader uses this time for the commands that follow.</summary>
    public static DateTimeOffset? TimeSetBy(in CommandFormat command) =>
        command.Table.Span.SequenceEqual("raft-settings"u8) && command.Key.Span.SequenceEqual(TimeKey) ? ReadTime(command.Payload.Span) : null;

    /// <summary>Returns the time that the last change has set, once; null if the last change was another one. For replicas.</summary>
    public DateTimeOffset? TakeCorrection()
    {
        var correction = _correction;
        _correction = null;
        return correction;
    }

    public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
    {
        if (context.Key.SequenceEqual(TimeKey))
            return SetTime(context, state);
        RaftGroupSettings settings;
        try
        {
            settings = RaftGroupSettings.Decode(context.Payload.Span);
            settings.Validate();
        }
        catch (Exception e) when (e is ArgumentException or InvalidProtocolBufferException)
        {
            return CommandOutcome.Rejected();
        }

        state.Put(context.Key, context.Payload.Span);
        return CommandOutcome.Ok();
    }

    void IReplicatedTable.Changed(in RecordChange change)
    {
        if (change.Value is not { } value)
            return;
        if (change.Key.SequenceEqual(TimeKey))
            _correction = ReadTime(value.ToArray());
        else
            Use(RaftGroupSettings.Decode(value.ToArray()));
    }

    public void Load(IStateReader state) => Use(state.TryGet(RecordKey, out var record) ? RaftGroupSettings.Decode(record.Value.Span) : null);

    public void Applied(long lastCommand)
    {
        if (!_isChanged)
            return;
        _isChanged = false;
        Changed?.Invoke();
    }

    private static CommandOutcome SetTime(in CommandContext context, IStateTransaction state)
    {
        if (ReadTime(context.Payload.Span) is null)
            return CommandOutcome.Rejected();
        state.Put(context.Key, context.Payload.Span);
        return CommandOutcome.Ok();
    }

    private static DateTimeOffset? ReadTime(ReadOnlySpan<byte> value) =>
        value.Length == sizeof(long) && BinaryPrimitives.ReadInt64LittleEndian(value) is >= 0 and var ticks && ticks <= DateTime.MaxValue.Ticks
            ? new DateTimeOffset(ticks, TimeSpan.Zero)
            : null;

    private void Use(RaftGroupSettings? settings)
    {
        _isChanged |= settings != _current;
        _current = settings;
    }
}
