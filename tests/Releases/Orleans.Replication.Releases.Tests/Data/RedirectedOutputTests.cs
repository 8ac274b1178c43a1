using System.Text;
using System.Text.Json.Nodes;
using Orleans.Replication.Cli;

namespace Orleans.Replication.Releases.Tests.Data;

/// <summary>The output of the tool goes through a shell with any code page, or into a pipe that is closed early.</summary>
public sealed class RedirectedOutputTests
{
    [Theory]
    [InlineData("""{"value":"plain {}"}""")]
    [InlineData("""{"grain":"cart/köln","value":{"Name":"Zoë 日本 😀"}}""")]
    [InlineData("""{"value":"ë \u00EB \uD83D\uDE00 \u2028 \u001f \ud83d \\u00eb \\ë"}""")]
    [InlineData("""{"value":"\u00eb \u4500"}""")]
    public void An_escaped_line_is_ASCII_and_is_restored_to_the_same_bytes(string line)
    {
        var output = new MemoryStream();
        using (var lines = new AsciiLines(output))
        {
            foreach (var next in Encoding.UTF8.GetBytes($"{line}\n{{}}\n"))
                lines.Write([next]);
        }

        var written = output.ToArray();
        Assert.True(Ascii.IsValid(written));
        Assert.EndsWith("}\n{}\n", Encoding.ASCII.GetString(written), StringComparison.Ordinal);
        Assert.Equal(line, Encoding.UTF8.GetString(AsciiJson.Restore(written.AsMemory(..^4)).Span));
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Text_survives_Windows_PowerShell_and_a_closed_pipe_ends_the_command()
    {
        const string Name = "Zoë Müller 日本 😀";
        await using var silo = new DataSilo(shards: 0);
        await silo.StartAsync();
        await silo.Grains.GetGrain<IPageGrain>("köln").Write(Name);
        var before = await silo.LinesAsync("k");

        string[][] commands = [["export", "-"], ["state", "get", "page/köln", "text"], ["state", "list", "--json"]];
        var outputs = await Task.WhenAll(commands.Select(command => DataSilo.PipeAsync("", [.. command, .. silo.At])));
        Assert.All(outputs, output => Assert.True(Ascii.IsValid(output), output));
        Assert.Equal(Name, (string?)JsonNode.Parse(outputs[1])!["value"]!["Text"]);
        var path = silo.NewPath();
        await File.WriteAllTextAsync(path, outputs[0].ReplaceLineEndings("\r\n"), Encoding.Unicode);
        await silo.Grains.GetGrain<IPageGrain>("köln").Write("other");
        await silo.SucceedAsync("import", path, "--overwrite");
        Assert.Equal(before.Select(WithoutETag), (await silo.LinesAsync("k")).Select(WithoutETag));
        Assert.Contains(Name[..10], await File.ReadAllTextAsync(await silo.ExportAsync("k")), StringComparison.Ordinal);

        foreach (var page in Enumerable.Range(0, 4))
            await silo.Grains.GetGrain<IPageGrain>($"{page}").Write(new string('a', 1 << 19));
        using var tool = DataSilo.StartTool(["export", "-", .. silo.At]);
        await tool.StandardOutput.ReadLineAsync();
        tool.StandardOutput.Close();
        await tool.WaitForExitAsync();
        Assert.Equal((0, ""), (tool.ExitCode, await tool.StandardError.ReadToEndAsync()));

        static string WithoutETag(JsonObject line) => string.Join(' ', line.Where(field => field.Key != "etag"));
    }
}
