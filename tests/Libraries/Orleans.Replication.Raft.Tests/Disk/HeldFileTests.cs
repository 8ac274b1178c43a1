namespace Orleans.Replication.Raft.Tests.Disk;

/// <summary>
/// Another program reads a file for a moment. Only Windows minds that; build/platforms.sh runs these under Wine.
/// </summary>
public sealed class HeldFileTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("held-").FullName;

    private string Inner => Path.Combine(_folder, "inner");

    private string Held => Path.Combine(Inner, "held");

    public void Dispose() => HeldFiles.DeleteFolder(_folder);

    [Theory]
    [InlineData(FileShare.Read)]
    [InlineData(FileShare.ReadWrite | FileShare.Delete)]
    public async Task Each_change_outlasts_a_short_reader(FileShare share)
    {
        await WhileHeldAsync(share, () => DurableFile.WriteText(Held, "new"));
        Assert.Equal("new", await File.ReadAllTextAsync(Held));
        await WhileHeldAsync(share, () => PrivateFile.Create(Held).Dispose());
        Assert.Equal(0, new FileInfo(Held).Length);
        await WhileHeldAsync(share, () => HeldFiles.Delete(Held));
        Assert.False(File.Exists(Held));
        await WhileHeldAsync(share, () => DurableFile.Publish(Held, $"{Held}.backup"));
        Assert.True(File.Exists($"{Held}.backup"));
        await WhileHeldAsync(share, () => DurableFile.RenameFolder(Inner, $"{Inner}.done"));
        Assert.False(Directory.Exists(Inner));
        await WhileHeldAsync(share, () => HeldFiles.DeleteFolder(Inner));
        Assert.False(Directory.Exists(Inner));
    }

    private async Task WhileHeldAsync(FileShare share, Action change)
    {
        Directory.CreateDirectory(Inner);
        await File.WriteAllTextAsync(Held, "old");
        var reader = new FileStream(Held, FileMode.Open, FileAccess.Read, share);
        var changing = Task.Run(change);
        await Task.WhenAny(changing, Task.Delay(300));
        await reader.DisposeAsync();
        await changing;
    }
}
