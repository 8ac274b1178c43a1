using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Raft.Tests.Backups;

public sealed class BackupFileTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("orleans-replication-");

    private string Night => Path.Combine(_folder.FullName, "night");

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task Of_two_runs_with_one_name_the_first_to_end_publishes_its_own_bytes()
    {
        var (mayEndFirst, mayEndSecond) = (new TaskCompletionSource<bool>(), new TaskCompletionSource<bool>());
        var first = WriteAsync(1, mayEndFirst.Task);
        var second = WriteAsync(2, mayEndSecond.Task);

        mayEndFirst.SetResult(true);
        await first;
        mayEndSecond.SetResult(true);

        await Assert.ThrowsAsync<IOException>(() => second);
        Assert.Equal([1], await File.ReadAllBytesAsync(Assert.Single(_folder.GetFiles()).FullName));
    }

    [Fact]
    public async Task A_run_deletes_what_killed_runs_of_the_same_name_have_left()
    {
        foreach (var ending in (string[])[".unfinished", ".0123abcd.unfinished", ".backup.unfinished"])
            await File.WriteAllTextAsync(Night + ending, "left");

        await WriteAsync(1, Task.FromResult(true));

        Assert.Equal(["night", "night.backup.unfinished", "night.unfinished"], _folder.GetFiles().Select(file => file.Name).Order());
    }

    [Fact]
    public async Task A_run_deletes_its_leftover_with_a_leading_dot()
    {
        var hidden = Path.Combine(_folder.FullName, ".night");
        await File.WriteAllTextAsync($"{hidden}.0123abcd.unfinished", "left");

        await BackupFile.WriteAsync(hidden, _ => Task.FromResult(true));

        Assert.Equal(hidden, Assert.Single(_folder.GetFiles()).FullName);
    }

    private Task<bool> WriteAsync(byte content, Task<bool> mayEnd) => BackupFile.WriteAsync(Night, file =>
    {
        file.WriteByte(content);
        return mayEnd;
    });
}
