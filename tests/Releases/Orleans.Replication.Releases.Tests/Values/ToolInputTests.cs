using System.IO.Compression;
using System.Text;
using Orleans.Replication.Releases.Tests.Data;
using Orleans.Storage;

namespace Orleans.Replication.Releases.Tests.Values;

/// <summary>The tool takes files and ids as people give them.</summary>
[Trait("Takes", "long"), Collection(nameof(ValuesSilo))]
public sealed class ToolInputTests(ValuesSilo shared)
{
    private readonly DataSilo _silo = shared.Silo;

    [Theory]
    [InlineData("[", ",", "]", "", "utf-8")]
    [InlineData("\uFEFF[\r\n", ",\r\n", "\r\n]\r\n", "\r\n  ", "utf-16")]
    [InlineData("", "\n", "", "\n\t", "utf-8")]
    [InlineData("\uFEFF", "\n\uFEFF", "\n", "", "utf-16BE")]
    [InlineData("\uFEFF", " ", "\n", "", "utf-32")]
    public async Task Arrays_indented_objects_and_gzip_are_imported(string start, string between, string end, string indent, string encoding)
    {
        foreach (var isPacked in (bool[])[false, true])
        {
            // The texts are longer than the reader's buffer.
            var (key, text) = (Guid.NewGuid(), string.Concat(Enumerable.Repeat("ü }\"\\", 30_000)));
            var json = System.Text.Json.JsonSerializer.Serialize(text);
            string Entry(string name) => $$"""{{{indent}}"grain":"page/{{key}}",{{indent}}"name":"{{name}}","value":{"Text":{{json}}}{{indent}}}""";
            var bytes = Encoding.GetEncoding(encoding).GetBytes(start + Entry("text") + between + Entry("copy") + end);

            await _silo.SucceedAsync("import", Save(isPacked ? Pack(bytes) : bytes));

            Assert.Equal($"{text}|{text}|0", await _silo.Grains.GetGrain<IPageGrain>($"{key}").Read());
        }
    }

    [Fact]
    public async Task A_token_file_with_quotes_gives_access()
    {
        var token = await File.ReadAllTextAsync(_silo.At[^1], TestContext.Current.CancellationToken);
        var quoted = Save(Encoding.UTF8.GetBytes($"\"{token}\" \r\n"));

        var (exitCode, text) = await Tool.RunAsync(["settings", .. _silo.At[..^1], quoted]);

        Assert.True(exitCode == 0, text);
    }

    [Fact]
    public async Task Input_that_is_cut_off_or_past_a_limit_is_refused_with_its_line()
    {
        const string Entry = "{\n\"grain\":\"page/refused\",\"name\":\"text\",\"value\":{\"Text\":\"a\"}\n}";
        var wide = string.Join(',', Enumerable.Range(0, 300_000).Select(key => $"\"{key}\":1"));

        await _silo.FailAsync(2, "cut off", "import", _silo.Save("[", Entry));
        await _silo.FailAsync(2, "Line 5: It needs a 'provider'", "import", _silo.Save("[", Entry + ",", """{"grain":"a/b"}]"""));
        await _silo.FailAsync(2, "Line 4: It has more than 32 fields", "import", _silo.Save(Entry, $"{{{wide}}}"));
        await _silo.FailAsync(2, "1024 levels", "import", _silo.Save($"{{\"value\":{new string('[', 2000)}{new string(']', 2000)}}}"));
        await _silo.FailAsync(2, "not one whole", "import", _silo.Save("{\"etag\":1", "2}"));
        await _silo.FailAsync(2, "UTF-16 without a byte order mark", "import", Save(Encoding.Unicode.GetBytes(Entry)));
        await _silo.FailAsync(2, "cut off", "import", Save(Encoding.Unicode.GetBytes($"\uFEFF{Entry}")[..^1]));
        await _silo.FailAsync(2, "not UTF-8", "import", Save(Encoding.Latin1.GetBytes("""{"grain":"page/ü"}""")));

        // A setting of the tool's process finds this.
        using var tool = DataSilo.StartTool(["import", Save(Pack(Encoding.UTF8.GetBytes(Entry))[..^8]), .. _silo.At]);
        Assert.Contains("cut off", await tool.StandardError.ReadToEndAsync(), StringComparison.Ordinal);
        Assert.Equal("||0", await _silo.Grains.GetGrain<IPageGrain>("refused").Read());
    }

    [Fact]
    public async Task A_line_that_is_larger_than_the_memory_is_refused()
    {
        var mebibyte = Pack(Encoding.UTF8.GetBytes(new string('x', 1 << 20)));
        var file = Save([.. Pack("{\"value\":\""u8.ToArray()), .. Enumerable.Repeat(mebibyte, 200).SelectMany(bytes => bytes)]);

        using var tool = DataSilo.StartTool(["import", file, .. _silo.At], heapBytes: 192 << 20);

        Assert.StartsWith("Line 1: It has more than 19 MiB", await tool.StandardError.ReadToEndAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Each_listed_id_names_its_entry()
    {
        GrainId[] grains =
        [
            GrainId.Create("id", "@\e[31m\t\0"), GrainId.Create("id", @"@\u001b\xff\n"), GrainId.Create("@with/slash", "@a/b"),
            new(GrainType.Create("id"), new IdSpan([(byte)'@', (byte)'\\', 0xFF, 0xC3])), GrainId.Create("-id", "@ \"a\" "),
        ];
        foreach (var grain in grains)
            await _silo.Get<IGrainStorage>("plain").WriteStateAsync("@a\nb", grain, new GrainState<List<int>>([7]));

        var rows = (await _silo.SucceedAsync("state", "list", "--prefix", "@")).Trim().Split('\n').Select(row => row.Split('\t')).ToList();

        Assert.Equal(grains.Length, rows.Count);
        var binary = rows.Single(row => row[0].EndsWith(@"\xc3", StringComparison.Ordinal));
        Assert.Contains("[7]", await DataSilo.PipeAsync("", ["state", "get", .. binary[..2], .. _silo.At]), StringComparison.Ordinal);
        foreach (var row in rows)
            await _silo.SucceedAsync("state", "delete", row[0], row[1], "--etag", row[3]);
    }

    private static byte[] Pack(byte[] bytes)
    {
        using var packed = new MemoryStream();
        using (var gzip = new GZipStream(packed, CompressionLevel.Fastest))
            gzip.Write(bytes);
        return packed.ToArray();
    }

    private string Save(byte[] bytes)
    {
        var path = _silo.NewPath();
        File.WriteAllBytes(path, bytes);
        return path;
    }
}
