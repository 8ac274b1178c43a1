using System.Formats.Tar;
using System.IO.Compression;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Releases.Tests.Data;
using Orleans.Replication.Releases.Tests.Kinds;

namespace Orleans.Replication.Releases.Tests;

/// <summary>
/// Merges a stored chain of each format: a backup and its points, between which each kind of data got the digits 1, 2 and 3. The log
/// entries in a point are an archive format, so every later release must still replay them.
/// </summary>
public sealed class StoredPointsTests : IDisposable
{
    private const string Key = "points";

    /// <summary>From format 7 on, a chain also has a batched state, with this number of operations for each digit.</summary>
    private const int BatchedCalls = 20;
    private const int NewestFormat = 7;

    private readonly string _root = Directory.CreateTempSubdirectory("orleans-replication-").FullName;

    public enum Harm
    {
        Missing,
        CutOff,
        Header,
        Content,
        Foreign,
    }

    public static MatrixTheoryData<Harm, int> Harms => new(Enum.GetValues<Harm>(), [1, 2]);

    private string Folder => Path.Combine(_root, "backups");

    private string Merged => Path.Combine(_root, "merged.backup");

    public void Dispose() => Directory.Delete(_root, recursive: true);

    [Theory]
    [InlineData(6, 0)]
    [InlineData(7, 3 * BatchedCalls)]
    [Trait("Takes", "long")]
    public async Task New_silos_restore_the_newest_point_with_every_kind_of_data(int format, int batchedCalls)
    {
        await UnpackAsync(format);
        await Tool.SucceedAsync("points", Folder);
        await Tool.SucceedAsync("verify", Folder);
        await Tool.SucceedAsync("merge", Folder, Merged);

        await using var silo = KindsSilo.Create(options => options.RestoreFrom = Merged);
        await silo.StartAsync();

        foreach (var sample in KindSample.All)
            Assert.Equal("123", await sample.ReadAsync(silo, Key));
        Assert.Equal(batchedCalls, await TallyIn(silo).ReadAsync(tally => tally.Calls));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task The_history_of_every_kind_of_data_has_its_three_values_without_a_silo()
    {
        await UnpackAsync();
        await Tool.SucceedAsync("merge", Folder, Merged);
        var entries = (await Tool.SucceedAsync("state", "list", "--from", Merged, "--prefix", Key)).Trim().Split('\n');
        var scratch = Directory.CreateDirectory(Path.Combine(_root, "scratch")).FullName;

        Assert.Equal(KindSample.All.Count, entries.Length);
        foreach (var entry in entries.Select(line => line.Split('\t')))
        {
            var text = await Tool.SucceedAsync("state", "history", entry[0], "--from", Folder, "--scratch", scratch);
            var changes = Regex.Matches(text, $@"\t{Regex.Escape(entry[2])}\t(.*(\n  .*)*)").Select(match => match.Groups[1].Value);
            Assert.True(changes.Count() == 3 && changes.Distinct().Count() == 3, text);
        }

        Assert.Empty(Directory.GetFileSystemEntries(scratch));
    }

    [Fact]
    public async Task A_history_shows_the_changed_members_to_people_and_whole_values_to_scripts()
    {
        await UnpackAsync();
        string[] history = ["state", "history", $"digits/{Key}", "--from", Folder];

        var text = await Tool.SucceedAsync(history);
        var last = JsonNode.Parse((await Tool.SucceedAsync([.. history, "--json"])).Split('\n').Last(line => line.StartsWith('{')))!;

        Assert.Contains("\ttext\tstorage/plain\t{\"Text\":\"1\"}\n", text, StringComparison.Ordinal);
        Assert.Contains(
            $"{last["time"]}\tchanged after {last["after"]}\ttext\tstorage/plain\t1 difference\n  Text: \"12\" -> \"123\"\n",
            text,
            StringComparison.Ordinal);
        Assert.Equal(
            ["time", "point", "change", "after", "grain", "name", "provider", "etag", "value", "items", "bytes"],
            last.AsObject().Select(field => field.Key));
        Assert.Equal(["$id", "$type", "Text"], last["value"]!.AsObject().Select(member => member.Key));
    }

    [Theory]
    [InlineData("digits/nobody", 1, "has no such entry")]
    [InlineData("DigitsGrain/points", 1, "The nearest known type is 'digits'.")]
    [InlineData("digits/points txt", 1, "The nearest known name is 'text'.")]
    [InlineData("digits", 2, "not a grain id")]
    [InlineData("digits/points --provider mistyped", 2, "There is no provider")]
    [InlineData("digits/points --since 1h --until 2h", 2, "after --until")]
    [InlineData("digits/points --until 36500d", 1, "The oldest one is")]
    [InlineData("digits/points --history other", 1, "has no history")]
    public async Task A_history_that_has_nothing_to_show_gives_the_reason(string arguments, int expected, string message)
    {
        await UnpackAsync();

        var (exitCode, text) = await Tool.RunAsync(["state", "history", "--from", Folder, .. arguments.Split(' ')]);

        Assert.True(exitCode == expected && text.Contains(message, StringComparison.Ordinal), text);
    }

    [Fact]
    public async Task The_stamp_in_the_name_of_a_backup_means_that_backup()
    {
        var name = (await UnpackAsync())[0].Name;

        var text = await Tool.SucceedAsync("merge", Folder, Merged, "--until", name.Split('-')[^2]);

        Assert.Contains($"up to {name}", text, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_time_between_two_points_takes_the_earlier_one_in_any_zone()
    {
        var files = await UnpackAsync();
        var until = (files[^1].Time - TimeSpan.FromSeconds(1)).ToOffset(TimeSpan.FromHours(2));

        var merged = JsonNode.Parse(await Tool.SucceedAsync("merge", Folder, Merged, "--until", $"{until:O}", "--json"))!;

        Assert.Equal(files[^2].Name, (string?)merged["point"]);
        var line = Path.Combine(_root, "digits.jsonl");
        await Tool.SucceedAsync("export", line, "--from", Merged, "--type", "digits");
        Assert.Contains("\"Text\":\"12\"", await File.ReadAllTextAsync(line), StringComparison.Ordinal);
    }

    [Theory]
    [MemberData(nameof(Harms))]
    [Trait("Takes", "medium")]
    public async Task A_harmed_point_stops_the_merge_and_the_named_one_can_be_merged(Harm harm, int fromEnd)
    {
        var files = await UnpackAsync();
        var (path, usable) = (Path.Combine(Folder, files[^fromEnd].Name), files[^(fromEnd + 1)]);
        var bytes = await File.ReadAllBytesAsync(path);
        bytes[harm == Harm.Header ? 30 : bytes.Length - 60] ^= 1;
        await File.WriteAllBytesAsync(path, harm == Harm.CutOff ? bytes[..^1] : bytes);
        if (harm == Harm.Foreign)
            File.Copy(Path.Combine(Folder, files[0].Name), path, overwrite: true);
        if (harm == Harm.Missing)
            File.Delete(path);

        var (exitCode, text) = await Tool.RunAsync("merge", Folder, Merged, "--until", PointFolder.Show(files[^1].Time));

        Assert.True(exitCode is 1 or 3, text);
        Assert.Contains($"The newest usable point is {usable.Name}.", text, StringComparison.Ordinal);
        Assert.Equal([Folder], Directory.GetFileSystemEntries(_root));
        var history = await Tool.RunAsync(
            "state", "history", $"digits/{Key}", "--from", Folder, "--until", PointFolder.Show(files[^1].Time));

        // No file shows that a last point has existed.
        var (code, note) = harm == Harm.Missing && fromEnd == 1 ? (0, "The points end before") : (3, "GAP: ");
        Assert.True(history.ExitCode == code && history.Text.Contains(note, StringComparison.Ordinal), history.Text);
        await Tool.SucceedAsync("merge", Folder, Merged, "--until", text.Trim().Split(' ')[^1]);

        // Nothing shows that the newest point has existed.
        Assert.Equal((harm, fromEnd) is (Harm.Missing, 1) ? 0 : 3, (await Tool.RunAsync("verify", Folder)).ExitCode);
    }

    [Theory]
    [InlineData("2030-01-31T14:02", 2, "its zone")]
    [InlineData("14:02", 2, "its zone")]
    [InlineData("90", 2, "an age")]
    [InlineData("infinite", 2, "an age")]
    [InlineData("9999999d", 2, "an age")]
    [InlineData("36500d", 1, "The oldest one is")]
    [InlineData("20200131T140200Z", 1, "The oldest one is")]
    [InlineData("31.01.2030 14:02Z", 2, "its zone")]
    [InlineData("2020-01-31 14:02 UTC", 1, "The oldest one is")]
    [InlineData("2999-01-31T14:02Z", 1, "The points end before that time")]
    public async Task A_time_without_a_zone_or_without_a_point_is_refused(string until, int expected, string message)
    {
        await UnpackAsync();

        var (exitCode, text) = await Tool.RunAsync("merge", Folder, Merged, "--until", until);

        Assert.True(exitCode == expected && text.Contains(message, StringComparison.Ordinal), text);
    }

    [Fact]
    public async Task A_point_is_no_backup_and_the_refusal_names_the_merge()
    {
        var point = Path.Combine(Folder, (await UnpackAsync())[^1].Name);

        Assert.Contains("intact: recovery point", await Tool.SucceedAsync("verify", point), StringComparison.Ordinal);
        string[][] commands = [["restore", point, "--data", Path.Combine(_root, "data")], ["export", Merged, "--from", point]];
        foreach (var command in commands)
            Assert.Contains("orleans-replication merge", (await Tool.RunAsync(command)).Text, StringComparison.Ordinal);
        await Assert.ThrowsAsync<RaftStorageException>(() => RaftBackup.VerifyAsync(point));
    }

    /// <summary>
    /// Run it for a new format, and store the archive that it leaves beside the test program under that number.
    /// </summary>
    [Fact(Explicit = true)]
    public async Task A_silo_writes_the_chain()
    {
        await using (var silo = KindsSilo.Create(
            options => options.Backups = new() { Folder = Folder, PointEvery = TimeSpan.FromSeconds(5) }))
        {
            await silo.StartAsync();
            foreach (var digit in "123")
            {
                foreach (var sample in KindSample.All)
                    await sample.AddAsync(silo, Key, $"{digit}");
                var state = TallyIn(silo);
                var calls = Enumerable.Range(0, BatchedCalls).Select(_ => state.ApplyAsync(tally => tally.Add()).AsTask());
                Assert.Contains(true, await Task.WhenAll(calls));
                for (var now = DateTimeOffset.UtcNow; !await HasPointAfterAsync(now);)
                    await Task.Delay(50);
            }
        }

        await using var packed = new GZipStream(File.Create(ArchiveOf(NewestFormat)), CompressionLevel.SmallestSize);
        await TarFile.CreateFromDirectoryAsync(Folder, packed, includeBaseDirectory: false);
        Assert.Empty((await PointFolder.ReadAsync(Folder, default)).Damaged);

        async Task<bool> HasPointAfterAsync(DateTimeOffset time) => Directory.Exists(Folder)
            && Directory.GetFiles(Folder, "*.point").Length > 0
            && (await PointFolder.ReadAsync(Folder, default)).Files[^1].Time > time;
    }

    private static string ArchiveOf(int format) => Path.Combine(AppContext.BaseDirectory, "Stored", $"points-{format}.tar.gz");

    private static IReplicatedState<BatchedTally> TallyIn(DataSilo silo) =>
        silo.Get<IReplicationGroup>().GetState(new StateReference<BatchedTally>(GrainId.Create("tally", Key), "calls"));

    private async Task<IReadOnlyList<PointFile>> UnpackAsync(int format = 6)
    {
        await using (var packed = new GZipStream(File.OpenRead(ArchiveOf(format)), CompressionMode.Decompress))
            await TarFile.ExtractToDirectoryAsync(packed, Directory.CreateDirectory(Folder).FullName, overwriteFiles: false);
        return (await PointFolder.ReadAsync(Folder, default)).Files;
    }
}

[GenerateSerializer, Alias("BatchedTally"), BatchedOperations]
public sealed class BatchedTally
{
    [NonSerialized]
    private int _callsOnThisObject;

    [Id(0)]
    public int Calls { get; set; }

    /// <returns>True if the operation follows another one in its batch.</returns>
    [Operation]
    public bool Add()
    {
        Calls++;
        _callsOnThisObject++;
        return _callsOnThisObject > 1;
    }
}
