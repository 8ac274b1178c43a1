using System.Security.AccessControl;
using System.Security.Principal;

namespace Orleans.Replication.Raft.Tests.Disk;

public sealed class ScratchSpaceTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("scratch-");

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public void A_new_space_deletes_only_the_folders_of_ended_processes()
    {
        using var running = new ScratchSpace(_folder.FullName);
        var foreign = _folder.CreateSubdirectory($"{ScratchSpace.Prefix}without-a-lock").FullName;
        var killed = _folder.CreateSubdirectory($"{ScratchSpace.Prefix}killed").FullName;
        File.WriteAllText(Path.Combine(killed, "rows"), "left");
        File.WriteAllText($"{killed}.lock", "");

        new ScratchSpace(_folder.FullName).Dispose();

        HashSet<string> expected = [running.Location, $"{running.Location}.lock", foreign];
        Assert.Equal(expected, Directory.GetFileSystemEntries(_folder.FullName).ToHashSet());
    }

    [Fact]
    public void A_temporary_file_has_no_name_that_a_kill_could_leave()
    {
        Assert.SkipWhen(OperatingSystem.IsWindows(), "Windows itself deletes the file.");
        using var file = ScratchSpace.CreateFile(_folder.FullName);

        file.WriteByte(7);
        file.Position = 0;

        Assert.Equal(7, file.ReadByte());
        Assert.Empty(_folder.GetFileSystemInfos());
    }

    [Fact]
    public void On_Windows_a_new_data_folder_belongs_to_its_creator_and_the_administrators()
    {
        if (!OperatingSystem.IsWindows())
        {
            Assert.Skip("It needs Windows.");
            return;
        }

        var data = new DirectoryInfo(Path.Combine(_folder.FullName, "parent", "data"));
        PrivateFile.CreateDataFolder(data.FullName);

        using var creator = WindowsIdentity.GetCurrent();
        HashSet<string> users = [];
        var inherited = data.CreateSubdirectory("groups").GetAccessControl();
        foreach (AuthorizationRule rule in inherited.GetAccessRules(true, true, typeof(SecurityIdentifier)))
            users.Add(rule.IdentityReference.Value);
        Assert.Equal([creator.User!.Value, new SecurityIdentifier(WellKnownSidType.BuiltinAdministratorsSid, null).Value], users);
        Assert.False(data.Parent!.GetAccessControl().AreAccessRulesProtected);
    }
}
