using System.Text;
using CsCheck;
using Orleans.Replication.Data;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Data;

public sealed class DataLineTests
{
    [Fact]
    public Task Any_grain_id_and_name_are_read_as_they_were_written() => Gen
        .Select(Gen.Byte.Array[1, 6], Gen.Byte.Array[0, 6], Gen.Char["a/\"\\\n\0ö\u2028"].Array[0, 6])
        .SampleAsync(async (type, key, name) =>
        {
            var entry = new EntryId("storage/s", new GrainId(new GrainType(type), new IdSpan(key)), new string(name));
            using var written = new MemoryStream();
            using var lines = new LineWriter(written);
            await lines.WriteAsync(new RecordLine(entry), CancellationToken.None);
            await lines.FlushAsync(CancellationToken.None);

            Assert.Single(written.ToArray(), (byte)'\n');
            Assert.Equal(entry, Assert.IsType<RecordLine>(DataLine.Parse(written.ToArray())).Id);
        });

    [Fact]
    public void A_grain_id_of_white_space_is_read()
    {
        var line = Assert.IsType<RecordLine>(DataLine.Parse("""{"grain":" / "}"""u8.ToArray()));

        Assert.Equal(new GrainId(new GrainType([32]), new IdSpan([32])), line.Id.Grain);
    }

    [Theory]
    [InlineData("""{"provider":"p","grain":"a/b","grainHex":"61/62","name":"n","parts":1,"etag":"7","cleared":false,"value":[1],"base64":"AA=="}""")]
    [InlineData("""{"end":true,"entries":2,"counter":"1042","time":"2030-01-31T12:00:00+01:00"}""")]
    public void A_damaged_line_is_read_or_refused_with_a_reason(string text)
    {
        var line = Encoding.UTF8.GetBytes(text);
        Assert.NotNull(DataLine.Parse(line));
        Gen.Select(Gen.Int[0, line.Length - 1], Gen.Byte).Sample(
            (position, value) =>
                Record.Exception(() => DataLine.Parse((byte[])[.. line[..position], value, .. line[(position + 1)..]]))
                is null or FormatException,
            iter: 500);
    }
}
