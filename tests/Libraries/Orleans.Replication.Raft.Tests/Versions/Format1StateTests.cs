using System.Buffers.Binary;
using System.Text;
using Orleans.Replication.Raft.Upgrade;
using RocksDbSharp;

namespace Orleans.Replication.Raft.Tests.Versions;

/// <summary>The cases of the conversion that the stored data of the release does not contain.</summary>
public sealed class Format1StateTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("format-1-").FullName;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Theory]
    [InlineData("states")]
    [InlineData("membership")]
    [InlineData("durable-journals")]
    public void A_group_without_Orleans_keeps_its_own_table_with_the_name_of_a_silo_table(string table)
    {
        var record = Record(table, "alice"u8, "text"u8);
        Write([record]);
        Assert.Null(Format1State.ConvertUnpacked(_folder, default));
        Assert.Equal(record.Value, Database.Read(_folder, record.Key));
    }

    [Fact]
    public void A_table_of_the_silo_with_an_unreadable_record_is_refused()
    {
        Write([Record("states", [1, 0, 1, 65, 0, 1, 66, 67], [1, 9]), Record("states", [1, 0, 200], [1, 9])]);
        Assert.Contains("Only some records of table 'states'", Format1State.ConvertUnpacked(_folder, default), StringComparison.Ordinal);
    }

    [Fact]
    public void A_journal_that_was_being_cleared_stays_so()
    {
        byte[] numbers = [0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 9];
        Write([Record("journals", [0, 1, 65, 0, 1, 66, 0, 1, 67, 1], [1, 2, .. numbers])]);
        Assert.Null(Format1State.ConvertUnpacked(_folder, default));
        var expected = Record("journals", [1, 65, 1, 66, 1, 67, 1], [1, .. numbers, 1]);
        Assert.Equal(expected.Value, Database.Read(_folder, expected.Key));
    }

    [Fact]
    public void A_state_of_many_batches_keeps_every_record_and_its_position()
    {
        Write(Enumerable.Range(0, 1_000)
            .Select(i => Record("states", [1, 0, 1, 65, 0, 4, .. BitConverter.GetBytes(i), 67], [1, .. new byte[10_000]])));
        Assert.Null(Format1State.ConvertUnpacked(_folder, default));
        var found = StateCheck.Run(_folder, "The state");
        Assert.Empty(found.Problems);
        Assert.Equal((1_000, 20, 3, 100), (found.Records["states"], found.Position.Index, found.Position.Term, found.Position.Commands));
    }

    private static (byte[] Key, byte[] Value) Record(string table, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value) =>
        (StateKeys.Record(Encoding.UTF8.GetBytes(table), key), StateRecordFormat.Encode(7, value).Whole().ToArray());

    private void Write(IEnumerable<(byte[] Key, byte[] Value)> records)
    {
        var position = new byte[33];
        position[0] = 1;
        BinaryPrimitives.WriteInt64LittleEndian(position.AsSpan(1), 20);
        BinaryPrimitives.WriteInt64LittleEndian(position.AsSpan(9), 3);
        BinaryPrimitives.WriteInt64LittleEndian(position.AsSpan(17), 100);
        using var batch = new WriteBatch();
        foreach (var (key, value) in records.Append((StateKeys.Position.ToArray(), position)))
            batch.Put(key.AsSpan(), value.AsSpan());
        var database = Database.Open(_folder);
        database.Write(batch);
        database.Flush();
        database.Release();
    }
}
