namespace Orleans.Replication.Raft.Tests.Disk;

/// <summary>The differences between the file systems of the platforms (docs/reference/platforms.md).</summary>
public sealed class FileSystemTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("raft-Zoë 日本-").FullName;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Fact]
    public void Names_that_differ_in_case_are_refused_only_if_they_are_one_folder()
    {
        var (first, second) = (Path.Combine(_folder, "orders"), Path.Combine(_folder, "ORDERS"));
        Directory.CreateDirectory(first);
        Directory.CreateDirectory(second);
        using var held = GroupFolder.TakeLock(first);

        var error = Record.Exception(() => GroupFolder.TakeLock(second).Dispose());

        if (Directory.GetDirectories(_folder).Length == 2)
            Assert.Null(error);
        else
            Assert.Contains("ignores case", error?.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_folder_that_is_listed_in_another_case_is_refused_with_that_name()
    {
        var error = Assert.Throws<RaftStorageException>(() => FolderCase.RequireListed("groups/Orders", ["default", "orders"]));
        Assert.Contains("group 'orders'", error.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(@"C:\data", @"\\?\C:\data")]
    [InlineData(@"\\server\share\data", @"\\?\UNC\server\share\data")]
    [InlineData(@"\\?\C:\data", @"\\?\C:\data")]
    public void Windows_gets_paths_without_a_limit_of_length(string path, string extended) =>
        Assert.Equal(extended, Renames.Extended(path));

    [Fact]
    public void A_rename_replaces_a_file_only_on_request()
    {
        var (source, target) = (Path.Combine(_folder, "a"), Path.Combine(_folder, "b"));
        File.WriteAllText(source, "new");
        File.WriteAllText(target, "old");

        Assert.Throws<IOException>(() => Renames.MoveFile(source, target));
        Renames.MoveFile(source, target, overwrite: true);

        Assert.Equal("new", File.ReadAllText(target));
    }

    [Fact]
    public void A_database_imports_and_is_copied_in_a_folder_whose_name_is_not_ASCII()
    {
        var (database, copy) = (Database.Open(Path.Combine(_folder, "state")), Path.Combine(_folder, "copy"));
        try
        {
            database.Import(Path.Combine(_folder, "import.sst"), [([1], null)]);
            database.Checkpoint(copy);
        }
        finally
        {
            database.TryClose();
        }

        Assert.Single(Directory.GetFiles(copy, "*.sst"));
    }
}
