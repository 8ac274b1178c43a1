namespace Orleans.Replication.Releases.Tests.Data;

/// <summary>The tool's output goes to a program that does not read for a while, such as a pager.</summary>
[Trait("Takes", "long")]
public sealed class SlowReaderTests : IAsyncLifetime
{
    private readonly DataSilo _silo = new(shards: 0);

    public async ValueTask InitializeAsync()
    {
        await _silo.StartAsync();
        await _silo.SucceedAsync("import", _silo.Save(Enumerable.Range(0, 5000).Select(
            i => $$"""{"grain":"page/{{i:D200}}","name":"text","value":{"Text":"{{i}}"} }""")));
    }

    public ValueTask DisposeAsync() => _silo.DisposeAsync();

    [Theory]
    [InlineData("export", "-")]
    [InlineData("state", "list")]
    public async Task The_answer_waits_in_a_file_and_arrives_whole(string command, string argument)
    {
        Assert.SkipWhen(OperatingSystem.IsMacOS(), "It cannot find a file without a name.");
        var expected = Entries(await DataSilo.PipeAsync("", [command, argument, .. _silo.At]));
        var scratch = Directory.CreateDirectory(_silo.NewPath());
        using var limit = new CancellationTokenSource(TimeSpan.FromMinutes(3));
        using var tool = DataSilo.StartTool([command, argument, "--scratch", scratch.FullName, .. _silo.At]);
        using var killing = limit.Token.Register(tool.Kill);

        while (!tool.HasExited && MeasureBacklog(tool.Id, scratch) < 512 << 10)
            await Task.Delay(50, limit.Token);
        var output = await tool.StandardOutput.ReadToEndAsync(limit.Token);

        await tool.WaitForExitAsync(limit.Token);
        Assert.True(tool.ExitCode == 0, await tool.StandardError.ReadToEndAsync(limit.Token));
        Assert.Equal(5000, expected.Count);
        Assert.Equal(expected, Entries(output));
        Assert.Empty(scratch.GetFiles());
    }

    /// <summary>On Linux, the file has no name. Only the descriptors of its process lead to it.</summary>
    private static long MeasureBacklog(int process, DirectoryInfo scratch)
    {
        if (OperatingSystem.IsWindows())
            return scratch.GetFiles().Sum(file => file.Length);
        try
        {
            var descriptor = Directory.GetFileSystemEntries($"/proc/{process}/fd")
                .FirstOrDefault(path => new FileInfo(path).LinkTarget?.StartsWith(scratch.FullName, StringComparison.Ordinal) == true);
            if (descriptor is null)
                return 0;
            using var file = File.OpenHandle(descriptor, share: FileShare.ReadWrite);
            return RandomAccess.GetLength(file);
        }
        catch (IOException)
        {
            // The tool has just closed a file.
            return 0;
        }
    }

    private static List<string> Entries(string output) =>
        [.. output.Split('\n').Where(line => line.Contains("page/", StringComparison.Ordinal))];
}
