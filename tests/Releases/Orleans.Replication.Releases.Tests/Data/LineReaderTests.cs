using System.Text;
using Orleans.Replication.Cli;

namespace Orleans.Replication.Releases.Tests.Data;

/// <summary>The objects of a file, each at the number of its first line.</summary>
public sealed class LineReaderTests
{
    [Theory]
    [InlineData("{'a':1}\r\n\r\n{'b':'}'}", "{'a':1}||{'b':'}'}")]
    [InlineData("\uFEFF{'a':1}\n\uFEFF{'b':2}\n", "{'a':1}|{'b':2}")]
    [InlineData("{'a':1} {'b':2}\n", "{'a':1}|{'b':2}")]
    [InlineData("{'a':{'b':1}\n ,'c':2}\n{'d':3}\n", "{'a':{'b':1},'c':2}||{'d':3}")]
    [InlineData("[\n {\n  'a': 1\n },\n {'b':2},\n]", "|{'a': 1}|||{'b':2}")]
    public async Task Each_object_becomes_one_line(string file, string lines) => Assert.Equal(lines, await ReadAsync(file));

    [Fact]
    public async Task An_object_may_cross_the_end_of_the_buffer_at_each_byte()
    {
        const string Entry = "{'a': [12, true], 'b': 'c'}";
        for (var inside = 0; inside <= Entry.Length; inside++)
        {
            var spaces = new string(' ', (256 << 10) - inside);
            Assert.Equal(Entry, await ReadAsync(spaces + Entry));
            var error = await Assert.ThrowsAsync<FormatException>(() => ReadAsync(spaces + "{'a': [12, true], 'b': 1, }"));
            Assert.Contains("trailing comma before byte 27", error.Message, StringComparison.Ordinal);
        }
    }

    [Theory]
    [InlineData("{'a':1,}\n", "trailing comma before byte 8")]
    [InlineData("{\r\n 'a': ['b',\r\n ]\r\n}", "trailing comma before byte 2 of its line 3")]
    [InlineData("{'a':1 // why\n}", "remove comments")]
    [InlineData("{'a':1\n{'b':2}\n", "byte 1 of its line 2")]
    [InlineData("{\0'\0a\0", "UTF-16 without a byte order mark")]
    [InlineData("\0{\0'\0a", "UTF-16 without a byte order mark")]
    public async Task A_mistake_is_named_and_is_not_called_a_cut(string file, string cause)
    {
        var error = await Assert.ThrowsAsync<FormatException>(() => ReadAsync(file));

        Assert.Contains(cause, error.Message, StringComparison.Ordinal);
        Assert.DoesNotContain("cut off", error.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("{'a':1,")]
    [InlineData("{'a':'b")]
    [InlineData("{'a':'b\n{'c':1}\n")]
    [InlineData("[{'a':1},")]
    public async Task A_file_that_is_cut_off_is_named(string file) =>
        Assert.Contains("cut off", (await Assert.ThrowsAsync<FormatException>(() => ReadAsync(file))).Message, StringComparison.Ordinal);

    private static async Task<string> ReadAsync(string file)
    {
        using var source = new MemoryStream(Encoding.UTF8.GetBytes(file.Replace('\'', '"')));
        var reader = new LineReader(source);
        var lines = new List<string>();
        while (await reader.ReadAsync(TestContext.Current.CancellationToken) is { IsEmpty: false } line)
            lines.Add(Encoding.UTF8.GetString(line.Span).TrimEnd('\n'));
        return string.Join('|', lines).Replace('"', '\'');
    }
}
