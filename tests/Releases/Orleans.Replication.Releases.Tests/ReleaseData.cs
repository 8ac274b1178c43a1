using System.Formats.Tar;
using System.Globalization;
using System.IO.Compression;
using Orleans.Replication.Testing.Silos;

namespace Orleans.Replication.Releases.Tests;

/// <summary>A temporary copy of the data that a release has written. The writer's Program.cs describes the folders.</summary>
internal sealed class ReleaseData : IDisposable
{
    private static readonly string Archives = Path.Combine(AppContext.BaseDirectory, "Stored");

    private readonly string _root;
    private readonly int _format;

    public ReleaseData(string release)
    {
        var archive = Path.Combine(Archives, release + ".tar.gz");
        Assert.True(File.Exists(archive), $"Release {release} has no stored data. Run build/add-release.sh {release}.");
        (_root, _format) = (Directory.CreateTempSubdirectory("release-").FullName, Formats[release]);
        using var content = new GZipStream(File.OpenRead(archive), CompressionMode.Decompress);
        TarFile.ExtractToDirectory(content, _root, overwriteFiles: false);
    }

    /// <summary>The data format of each release in build/releases.txt.</summary>
    public static IReadOnlyDictionary<string, int> Formats { get; } = File.ReadLines(Path.Combine(Archives, "releases.txt"))
        .Select(line => line.Split(' ', StringSplitOptions.RemoveEmptyEntries))
        .Where(fields => fields is [[not '#', ..], ..])
        .ToDictionary(fields => fields[0], fields => int.Parse(fields[2], CultureInfo.InvariantCulture));

    /// <summary>Returns a path in the copy.</summary>
    public string this[string name] => Path.Combine(_root, name);

    /// <summary>Restores the backups of all groups, and of the shard set if there is one, on three silos.</summary>
    public async Task RestoreAsync(IEnumerable<string> backups, string target, params string[] options)
    {
        var voters = string.Join(',', Silos.PeerIdsIn(this[target]));
        foreach (var data in Silos.FoldersIn(this[target]))
        {
            foreach (var backup in backups)
                await Tool.SucceedAsync(["restore", backup, "--data", data, "--voters", voters, .. options]);
        }
    }

    /// <summary>Starts three silos, compares every record with what the release returned, and changes every record.</summary>
    /// <param name="folder">The folder with the data folders.</param>
    /// <param name="expectedIn">The folder with the expected records.</param>
    /// <param name="isRestored">True if the data comes from a backup, which leaves out the records about the cluster.</param>
    public async Task CompareAndWriteOnAsync(string folder, string expectedIn, bool isRestored)
    {
        var expected = Records.Load(this[expectedIn]);
        Assert.NotEmpty(expected);
        Assert.DoesNotContain(Records.Missing, expected.Values);
        foreach (var name in expected.Keys.Where(name => isRestored && name.StartsWith(Records.OfCluster, StringComparison.Ordinal)).ToList())
            expected[name] = Records.Missing;

        await using var silos = await Silos.StartAsync(this[folder], _format, FreePorts.Take(Silos.PortCount));
        var found = await Records.ReadAsync(silos);
        AssertNone(expected.Where(old => !IsKept(old, found[old.Key])), found);

        if (folder == "killed" && _format >= 3)
        {
            Assert.Contains("has moved from", await AskAsync(silos, "move", $"storage/{Silos.Moving}"), StringComparison.Ordinal);
            found = await Records.ReadAsync(silos);
            AssertNone(expected.Where(old => !IsKept(old, found[old.Key])), found);
        }

        await WriteOnAsync(silos, expected);
    }

    /// <summary>Imports the export into a new cluster, compares the values, and changes every record.</summary>
    public async Task ImportAndWriteOnAsync()
    {
        // An export has no streams, no tables of the application, and no history, which the large state is read from.
        var expected = Records.Load(this["whole"])
            .Where(record => record.Key is not ("stream" or "own-table" or "other/consensus" or "states/large" or "constant/stream-positions"))
            .Where(record => !record.Key.StartsWith(Records.OfCluster, StringComparison.Ordinal)).ToDictionary();
        await using var silos = await Silos.StartAsync(this["imported"], _format, FreePorts.Take(Silos.PortCount));
        await AskAsync(silos, "import", this["whole/export.jsonl"]);
        var found = await Records.ReadAsync(silos, expected.Keys);
        AssertNone(expected.Where(old => found[old.Key].Value != old.Value.Value || found[old.Key].Version < old.Value.Version), found);
        await WriteOnAsync(silos, expected);
    }

    /// <summary>Runs a command of the tool against the first silo, and requires its success.</summary>
    public async Task<string> AskAsync(Silos silos, params string[] command)
    {
        await File.WriteAllTextAsync(this["token"], Silos.AdminToken);
        return await Tool.SucceedAsync([.. command, "--at", silos.Address, "--token-file", this["token"], "--timeout", "2min"]);
    }

    public void Dispose() => Directory.Delete(_root, recursive: true);

    private static async Task WriteOnAsync(Silos silos, Dictionary<string, Stored> expected)
    {
        await Records.WriteAsync(silos, round: 3, expected.Keys);
        var changed = await Records.ReadAsync(silos, expected.Keys);
        var written = expected.Where(old => !old.Key.StartsWith(Records.Constant, StringComparison.Ordinal));
        AssertNone(written.Where(old => !HasGrown(old.Value, changed[old.Key])), changed);
        AssertNone(written.Where(old => IsKept(old, changed[old.Key])), changed);
        TestContext.Current.TestOutputHelper?.WriteLine($"{expected.Count} records compared and written.");
    }

    private static bool IsKept(KeyValuePair<string, Stored> old, Stored found) =>
        old.Key == Records.Fenced
            ? found.Value == old.Value.Value && found.Version > old.Value.Version
            : found == old.Value;

    private static bool HasGrown(Stored before, Stored after) => after != before && (before.Version == 0 || after.Version > before.Version);

    private static void AssertNone(IEnumerable<KeyValuePair<string, Stored>> wrong, SortedDictionary<string, Stored> found)
    {
        var lines = wrong.Select(old => $"{old.Key}: the release had {old.Value}, now it is {found[old.Key]}").ToList();
        Assert.True(lines.Count == 0, $"{lines.Count} records are wrong:\n{string.Join('\n', lines)}");
    }
}
