using System.Globalization;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Tables;

namespace Orleans.Replication.Providers.Reminders;

/// <summary>Reminders sort by the hash of their grain. A line has no service id: it gets that of the cluster.</summary>
internal sealed class ReminderKind()
    : RecordLayout(DataNames.Reminders, ReminderStateTable.TableName)
{
    public override bool SortsByGrain => false;

    public override ReadOnlySpan<byte> Frame => [];

    public override ValueFormat? Format { get; } = new ReminderFormat();

    public override DataScope Scope => DataScope.Service;

    public override void AddTo(IServiceCollection services) => ReminderStateTable.Register(services);

    public override byte[] Prefix(string provider, string? service) => service is null ? [] : ReminderStateTable.Service(service);

    public override RecordRange RangeOf(EntryId entry, string? service) =>
        RecordRange.Prefix(service is null ? [] : ReminderStateTable.OfGrain(service, entry.Grain));

    public override byte[] HeadKey(EntryId entry, string? service) => entry.Grain.Key.AsSpan().IsEmpty || entry.Name.Length == 0
        ? throw new ArgumentException("A reminder needs a grain with a key, and a 'name'.")
        : ReminderStateTable.Key(service ?? "", entry.Grain, entry.Name);

    /// <remarks>A move from another store keeps notes under a service id with a zero.</remarks>
    public override EntryId? ReadHead(string provider, ReadOnlySpan<byte> key) =>
        FieldReader.Key(key).Span().Contains((byte)0) ? null : base.ReadHead(provider, key);

    public override bool IsValid(string? part, ReadOnlyMemory<byte> record, IServiceProvider services) =>
        ReminderRecord.Decode(record).Kind == ReminderRecordKind.Reminder;

    public override string? InternalNameOf(RecordOwner owner) =>
        owner.Provider.Contains('\0', StringComparison.Ordinal) ? DataNames.Of(DataNames.MoveIn, Kind) : null;

    /// <remarks>Orleans' reminder service keeps the copy, and reads the table again regularly.</remarks>
    public override bool IsKeptByGrain(EntryId entry) => false;

    protected override RecordOwner? ReadOwner(ReadOnlySpan<byte> key)
    {
        var reader = FieldReader.Key(key);
        var (service, _) = (reader.Text(), reader.UInt32());
        return new(reader.Grain(), service, reader.Text(), key.Length - reader.Left);
    }

    private sealed class ReminderFormat() : ValueFormat(isJson: false)
    {
        public override bool KnowsType => true;

        public override (ReadOnlyMemory<byte> Json, bool IsExact) ToJson(ReadOnlyMemory<byte> stored)
        {
            var (_, startAt, period) = ReminderRecord.Decode(stored);
            return (JsonSerializer.SerializeToUtf8Bytes(new { startAt, period }), true);
        }

        public override ReadOnlyMemory<byte> FromJson(ReadOnlyMemory<byte> json)
        {
            var fields = new LineFields(json);
            fields.RequireOnly(["startAt", "period"]);

            // .NET reads a number alone as days.
            return fields.Text("period") is { } text && text.Count(':'.Equals) == 2
                && TimeSpan.TryParseExact(text, "c", CultureInfo.InvariantCulture, out var period)
                ? ReminderRecord.Encode(LineFields.ParseTime("startAt", fields.Text("startAt")).UtcDateTime, period)
                : throw new FormatException("'period' must be a time span, such as \"00:05:00\", or \"1.00:00:00\" for one day.");
        }

        public override ValueTask CheckAsync(ReadOnlyMemory<byte> stored, CancellationToken cancellationToken) =>
            ReminderRecord.Decode(stored).Period is var period && (period > TimeSpan.Zero || period == Timeout.InfiniteTimeSpan)
                ? default
                : throw new FormatException("'period' must be more than 0.");
    }
}
