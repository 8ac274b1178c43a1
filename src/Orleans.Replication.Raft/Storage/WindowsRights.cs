using System.Security.AccessControl;
using System.Security.Principal;

namespace Orleans.Replication.Raft.Storage;

/// <summary>Keeps other users of Windows out of a new data folder. Below the root of a drive, they would inherit access to it.</summary>
internal static class WindowsRights
{
    /// <summary>
    /// Creates a folder that only its creator and the administrators can open. Everything inside inherits that, whoever writes
    /// it. Does nothing if the folder exists, and on other systems.
    /// </summary>
    public static void CreateIfMissing(string path)
    {
        if (!OperatingSystem.IsWindows() || Directory.Exists(path))
            return;
        using var creator = WindowsIdentity.GetCurrent();
        var rights = new DirectorySecurity();
        rights.SetAccessRuleProtection(isProtected: true, preserveInheritance: false);
        foreach (var user in (SecurityIdentifier[])[creator.User!, new(WellKnownSidType.BuiltinAdministratorsSid, domainSid: null)])
        {
            const InheritanceFlags Everything = InheritanceFlags.ContainerInherit | InheritanceFlags.ObjectInherit;
            rights.AddAccessRule(new(user, FileSystemRights.FullControl, Everything, PropagationFlags.None, AccessControlType.Allow));
        }

        // Missing parents would get these rights too.
        var folder = new DirectoryInfo(path);
        folder.Parent?.Create();
        folder.Create(rights);
    }
}
