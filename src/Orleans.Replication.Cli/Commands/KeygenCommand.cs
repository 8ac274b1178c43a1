using System.CommandLine;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cli;

/// <summary>
/// <c>keygen --data DIR</c>: creates the identity of a silo before its first start, so that a script can write the peer list. Prints only the peer id.
/// An existing identity is kept, and its peer id is printed. An invalid identity file is an error, and is not changed.
/// With a new identity, a folder without data also gets the <see cref="FoundingPermit"/>.
/// </summary>
internal sealed class KeygenCommand : Command
{
    /// <summary>The name of the identity file in the data folder of a silo (DESIGN 6).</summary>
    private const string FileName = DataFolder.Key;

    private readonly Option<DirectoryInfo> _data = new("--data")
    {
        Description = "The silo's data folder. It is created if it does not exist.",
        HelpName = "DIR",
        Required = true,
    };

    public KeygenCommand() : base(
        "keygen",
        $"Creates {FileName} in a data folder, unless it exists, and prints the peer id. "
            + "A new key also permits one founding within a day, as 'init' does.")
    {
        Options.Add(_data);
        SetAction(Run);
    }

    private int Run(ParseResult arguments)
    {
        try
        {
            var data = arguments.GetRequiredValue(_data).FullName;
            var key = Path.Combine(data, FileName);
            var isNew = !File.Exists(key);
            WindowsRights.CreateIfMissing(data);
            using var identity = PeerIdentity.LoadOrCreate(key);
            if (isNew)
                new FoundingPermit(data).Give();
            arguments.InvocationConfiguration.Output.WriteLine(identity.PeerId);
            return 0;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or PlatformNotSupportedException)
        {
            arguments.InvocationConfiguration.Error.WriteLine(error.Message);
            return 1;
        }
    }
}
