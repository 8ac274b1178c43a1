using System.Buffers;
using CsCheck;

namespace Orleans.Replication.Raft.Tests.Log;

public sealed class EntryFormatTests
{
    private static readonly EntryHeader Header = new(DateTimeOffset.UnixEpoch, default);

    private static readonly Gen<byte[][]> ManyBytes = Gen.Byte.Array[0, 200].Array[0, 20];

    [Fact]
    public void An_entry_can_be_encoded_and_decoded() =>
        Gen.Select(Gen.Char['a', 'z'].Array[1, 64], Gen.Long[DateTime.MinValue.Ticks, DateTime.MaxValue.Ticks], ManyBytes).Sample((name, ticks, records) =>
        {
            var header = new EntryHeader(new DateTimeOffset(ticks, TimeSpan.Zero), new LogEntryId(ticks, records.Length));
            var cursor = new SpanCursor(Entry(new string(name), header, records));
            if (EntryFormat.ReadHeader(ref cursor, System.Text.Encoding.UTF8.GetBytes(name)) != header)
                return false;
            for (var i = 0; i < records.Length; i++)
            {
                var effect = EffectFormat.Read(ref cursor);
                if ((effect.Kind, effect.Session, effect.Sequence, effect.Changes) != (EffectKind.Result, 7UL, (ulong)i, 1UL) || !effect.Note.Span.SequenceEqual(records[i]))
                    return false;
                var change = EffectFormat.ReadChange(ref cursor, effect.Kind);
                if (change.PreviousVersion != 0 || !change.Key.Span.SequenceEqual(records[i]) || !change.Bytes.Span.SequenceEqual(records[i]))
                    return false;
            }

            return EffectFormat.Read(ref cursor) is { Kind: EffectKind.Sessions, Changes: 0 } && cursor.AtEnd;
        });

    [Fact]
    public void Random_bytes_are_a_valid_entry_or_cause_a_LogFormatException() => Gen.Byte.Array[0, 300].Sample(bytes => ReadAll(bytes) is not null);

    [Fact]
    public void A_damaged_entry_is_still_valid_or_causes_a_LogFormatException() =>
        Gen.Select(ManyBytes, Gen.Int[0, 5000], Gen.Byte).Sample((commands, at, value) =>
        {
            var bytes = Entry("default", Header, commands);
            bytes[at % bytes.Length] = value;
            return ReadAll(bytes) is not null;
        });

    [Fact]
    public void An_entry_with_a_wrong_version_group_or_time_is_refused_with_the_value()
    {
        var bytes = Entry("other", Header, []);
        Assert.Contains("belongs to group 'other'", ReadAll(bytes), StringComparison.Ordinal);

        bytes = Entry("default", Header, []);
        bytes[0] = 3;
        Assert.Contains("format version 3", ReadAll(bytes), StringComparison.Ordinal);

        bytes = Entry("default", Header, []);
        bytes.AsSpan(2 + "default".Length, 8).Fill(0xFF);
        Assert.Contains("out of range", ReadAll(bytes), StringComparison.Ordinal);
    }

    private static byte[] Entry(string group, in EntryHeader header, byte[][] records)
    {
        var entry = new ArrayBufferWriter<byte>();
        EntryFormat.WriteHeader(entry, System.Text.Encoding.UTF8.GetBytes(group), header);
        for (var i = 0; i < records.Length; i++)
        {
            EffectFormat.WriteResult(entry, 7, (ulong)i, [0, 0, 0, 0, 0, 0, 0, 0, 0], "kv"u8, records[i], changes: 1);
            EffectFormat.WriteChange(entry, records[i], before: null, StateRecordFormat.Encode(1, records[i]));
        }

        EffectFormat.WriteSessions(entry, []);
        return entry.WrittenSpan.ToArray();
    }

    /// <returns>Empty if the entry could be read; otherwise the error message.</returns>
    private static string ReadAll(byte[] bytes)
    {
        try
        {
            var cursor = new SpanCursor(bytes);
            EntryFormat.ReadHeader(ref cursor, "default"u8);
            while (!cursor.AtEnd)
            {
                var effect = EffectFormat.Read(ref cursor);
                for (var left = effect.Changes; left > 0; left--)
                    EffectFormat.ReadChange(ref cursor, effect.Kind);
            }

            return string.Empty;
        }
        catch (LogFormatException e)
        {
            return e.Message;
        }
    }
}
